/** One chat. `openChat` keeps it in step with the server, and `useChat` renders it. */

import { Chat, useChat } from "@ai-sdk/react";
import { type ChatPageState, openChat } from "@pulsing/core/client";
import { useEffect, useMemo, useState } from "react";
import * as api from "./api.ts";
import { Composer } from "./composer.tsx";
import { Answer, Question } from "./message.tsx";

const SUGGESTIONS = ["count", "email bob hello", "time", "remember The key is under the mat"];

export function Conversation({ id, onChange }: { id: string; onChange(): void }) {
  const [state, onState] = useState<Partial<ChatPageState>>({});
  const opened = useMemo(() =>
    openChat((init) => new Chat(init), {
      id,
      headers: api.headers,
      onState,
      onToolCall({ toolCall: { toolName: tool, toolCallId } }) {
        if (tool === "localTime") opened.addToolOutput({ tool, toolCallId, output: Date() });
      },
    }), [id]);
  useEffect(opened.connect, [opened]);
  const chat = useChat({ chat: opened });

  const { messages, status } = chat;
  const { isLoaded, isOffline, isPaused, hasEarlier, error } = state;
  const isBusy = status === "submitted" || status === "streaming";
  const isEmpty = messages.length === 0;
  useEffect(() => onChange(), [status, isOffline]);

  return (
    <>
      <main data-status={isLoaded ? status : "loading"} aria-busy={isBusy && !isPaused}>
        {isLoaded && isEmpty && <Welcome onPick={(text) => chat.sendMessage({ text })} />}
        <div>
          {hasEarlier && <button type="button" onClick={opened.loadEarlier}>Show earlier</button>}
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
                  isPaused={isPaused}
                  onDecide={chat.addToolApprovalResponse}
                />
              )
          )}
          {error && <p role="alert">{error.message}</p>}
          {!isEmpty && !isBusy && (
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
      {isOffline && <p role="status">Reconnecting…</p>}
      {isPaused && <p role="status">This answer is paused until the server is updated.</p>}
      <Composer isBusy={isBusy} onSend={chat.sendMessage} onStop={chat.stop} />
    </>
  );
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
