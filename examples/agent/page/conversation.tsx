/** One chat, with the AI SDK's `useChat`. */

import { useChat } from "@ai-sdk/react";
import * as ai from "ai";
import { useEffect, useState } from "react";
import * as api from "./api.ts";
import { Composer } from "./composer.tsx";
import { Answer, Question } from "./message.tsx";

const SUGGESTIONS = ["count", "email bob hello", "time", "remember The key is under the mat"];

interface Props {
  id: string;
  stored: ai.UIMessage[];
  onChange(messages: ai.UIMessage[]): void;
  onError(error: Error): void;
}

export function Conversation({ id, stored, onChange, onError }: Props) {
  const [overtakenAt, setOvertakenAt] = useState(0);
  const chat = useChat({
    id,
    messages: stored,
    transport: api.transport,
    resume: true,
    sendAutomaticallyWhen: (state) =>
      ai.lastAssistantMessageIsCompleteWithApprovalResponses(state) ||
      ai.lastAssistantMessageIsCompleteWithToolCalls(state),
    onToolCall({ toolCall: { toolName: tool, toolCallId } }) {
      if (tool !== "localTime") return;
      chat.addToolOutput({ tool, toolCallId, output: new Date().toString() });
    },
    // A stream has one answer. Another tab may have sent a message that is answered next.
    onFinish({ message, messages }) {
      if (messages.slice(0, -1).some(({ id }) => id === message.id)) setOvertakenAt(Date.now());
    },
  });
  const { messages, status, error } = chat;
  const [earlier, setEarlier] = useState<ai.UIMessage[]>([]);
  const isCutOff = error instanceof TypeError; // as `fetch` reports a lost connection
  const isBusy = status === "submitted" || status === "streaming" || isCutOff;

  useEffect(() => onChange(messages), [status]);

  // `useChat` does not reconnect by itself. The answer may have ended while no node was in reach.
  useEffect(() => {
    if (!isCutOff && overtakenAt === 0) return;
    let isOpen = true;
    api.loadMessages(id).then((newest) => {
      if (!isOpen) return;
      chat.setMessages((shown) => withSaved(shown, newest));
      chat.resumeStream();
      setOvertakenAt(0);
    }, onError);
    return () => {
      isOpen = false;
    };
  }, [error, overtakenAt]);

  // The server sends a long chat in pages. Only the next page tells whether there is one.
  const oldestId = messages[0]?.id;
  useEffect(() => {
    if (stored.length > 0) api.loadMessages(id, oldestId).then(setEarlier, onError);
  }, [oldestId]);

  function showEarlier() {
    chat.setMessages((shown) => [...earlier, ...shown]);
    setEarlier([]);
  }

  return (
    <>
      <main data-status={status} aria-busy={isBusy}>
        {messages.length === 0 && <Welcome onPick={(text) => chat.sendMessage({ text })} />}
        <div>
          {earlier.length > 0 && <button type="button" onClick={showEarlier}>Show earlier</button>}
          {messages.map((message) =>
            message.role === "user"
              ? (
                <Question
                  key={message.id}
                  message={message}
                  isBusy={isBusy}
                  onEdit={chat.sendMessage}
                />
              )
              : (
                <Answer
                  key={message.id}
                  message={message}
                  isLast={message === messages.at(-1)}
                  isBusy={isBusy}
                  onDecide={chat.addToolApprovalResponse}
                />
              )
          )}
          {error && !isCutOff && <p role="alert">{error.message}</p>}
          {messages.length > 0 && !isBusy && (
            <button
              type="button"
              className="quiet"
              onClick={() => chat.regenerate()}
            >
              Answer again
            </button>
          )}
        </div>
      </main>
      <Composer
        isBusy={isBusy}
        onSend={chat.sendMessage}
        onStop={() => api.stopAnswer(id).catch(onError)}
      />
    </>
  );
}

/** Replaces messages with their saved form. An answer that is still running has no parts there. */
function withSaved(shown: ai.UIMessage[], saved: ai.UIMessage[]) {
  const all = [...shown, ...saved.filter(({ parts }) => parts.length > 0)];
  return [...new Map(all.map((message) => [message.id, message])).values()];
}

function Welcome({ onPick }: { onPick(text: string): void }) {
  return (
    <header>
      <h2>Try to lose an answer</h2>
      <p>While it streams, reload the page, or kill the server and start it again.</p>
      {SUGGESTIONS.map((text) => (
        <button key={text} type="button" onClick={() => onPick(text)}>{text}</button>
      ))}
    </header>
  );
}
