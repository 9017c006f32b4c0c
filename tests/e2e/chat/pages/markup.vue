<template>
  <main :data-status="chat.status">
    <article v-for="message in chat.messages" :key="message.id">
      <template v-for="part in message.parts">
        <p v-if="part.type === 'text'">{{ part.text }}</p>
        <button
          v-else-if="part.state === 'approval-requested'"
          @click="chat.addToolApprovalResponse({ id: part.approval.id, approved: true })"
        >Approve</button>
      </template>
    </article>
    <p role="alert">{{ chat.error?.message }}</p>
    <form @submit.prevent="chat.sendMessage({ text: $event.target.text.value })">
      <input name="text" aria-label="Message">
      <button type="button" @click="chat.stop()">Stop</button>
    </form>
  </main>
</template>
