/** The chat page: the AI SDK's `useChat`, with the runs of the workflow as its transport. */

import { useChat } from "@ai-sdk/react";
import { chatTransport, connect } from "@pulsing/core/client";
import * as ai from "ai";
import type { SubmitEvent } from "react";
import { createRoot } from "react-dom/client";
import type { Answer, Conversation } from "./server.ts";

const user = new URLSearchParams(location.search).get("user") ?? "guest";
const cluster = await connect("/", {
  token: user,
  reconnectMs: Infinity,
  onState: (state) => document.body.dataset.connection = state,
});
const history = await cluster.entity<typeof Conversation>("Conversation").at(user).recent();
const transport = chatTransport(cluster.workflow<typeof Answer>("answer"), { messages: history });

function Chat() {
  const { messages, sendMessage, addToolApprovalResponse, stop, status, error } = useChat({
    id: user,
    messages: history,
    transport,
    resume: true,
    sendAutomaticallyWhen: ai.lastAssistantMessageIsCompleteWithApprovalResponses,
  });
  const isBusy = status === "submitted" || status === "streaming";

  function onSubmit(event: SubmitEvent<HTMLFormElement>) {
    event.preventDefault();
    if (isBusy) return;
    const form = event.currentTarget;
    // The SDK reads the files later, so it gets a list that the reset does not empty.
    const photos = new DataTransfer();
    for (const file of form.photo.files) photos.items.add(file);
    sendMessage({ text: form.text.value, files: photos.files });
    form.reset();
  }

  function show(part: ai.UIMessage["parts"][number], key: number) {
    if (part.type === "text") return <p key={key}>{part.text}</p>;
    if (part.type === "file") return <img key={key} src={part.url} alt="A photo" />;
    if (!ai.isToolUIPart(part)) return null;
    const decide = (approved: boolean) => () =>
      addToolApprovalResponse({ id: part.approval!.id, approved });
    return (
      <aside key={key} data-state={part.state}>
        <code>{ai.getToolName(part)} {JSON.stringify(part.input)}</code>
        {part.state === "output-denied" && <em>Denied</em>}
        {part.state === "approval-requested" && (
          <div>
            <button type="button" onClick={decide(true)}>Approve</button>
            <button type="button" onClick={decide(false)}>Deny</button>
          </div>
        )}
      </aside>
    );
  }

  return (
    <>
      <main data-status={status}>
        <div>
          {messages.map(({ id, role, parts }) => (
            <article key={id} className={role}>{parts.map(show)}</article>
          ))}
          {error && <p role="alert">{error.message}</p>}
        </div>
      </main>
      <form onSubmit={onSubmit}>
        <input name="text" aria-label="Message" autoComplete="off" autoFocus required />
        <input name="photo" aria-label="Photo" type="file" accept="image/*" />
        {isBusy && <button type="button" onClick={stop}>Stop</button>}
        {!isBusy && <button type="submit">Send</button>}
      </form>
    </>
  );
}

createRoot(document.getElementById("chat")!).render(<Chat />);
