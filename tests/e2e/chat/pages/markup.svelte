<main data-status={chat.status}>
  {#each chat.messages as message (message.id)}
    <article>
      {#each message.parts as part}
        {#if part.type === "text"}
          <p>{part.text}</p>
        {:else if part.state === "approval-requested"}
          <button
            onclick={() => chat.addToolApprovalResponse({ id: part.approval.id, approved: true })}
          >Approve</button>
        {/if}
      {/each}
    </article>
  {/each}
  <p role="alert">{chat.error?.message}</p>
  <form
    onsubmit={(event) => {
      event.preventDefault();
      chat.sendMessage({ text: event.target.text.value });
    }}
  >
    <input name="text" aria-label="Message">
    <button type="button" onclick={() => chat.stop()}>Stop</button>
  </form>
</main>
