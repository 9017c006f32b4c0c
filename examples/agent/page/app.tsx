/** The page: the user's chats, and the one whose id follows the `#` of the address. */

import { generateId } from "ai";
import { useEffect, useState, useSyncExternalStore } from "react";
import { createRoot } from "react-dom/client";
import * as api from "./api.ts";
import { Conversation } from "./conversation.tsx";

const TIME = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });

function App() {
  const id = useSyncExternalStore(onHashChange, () => location.hash.slice(1));
  const [chats, setChats] = useState<api.ChatRow[]>([]);
  const [error, setError] = useState<Error>();

  useEffect(() => {
    if (id === "") location.replace(`#${generateId()}`);
    setError(undefined);
  }, [id]);

  /** After a failure the list stays as it is. The conversation shows what is wrong. */
  function loadChats() {
    api.listChats().then(setChats, () => {});
  }

  async function rename(chat: api.ChatRow) {
    const title = prompt("Rename this chat", chat.title)?.trim();
    if (!title) return;
    setError(undefined);
    await api.renameChat(chat.id, title);
    loadChats();
  }

  async function remove(chatId: string) {
    if (!confirm("Delete this chat?")) return;
    setError(undefined);
    await api.deleteChat(chatId);
    if (chatId === id) location.replace("#");
    loadChats();
  }

  return (
    <>
      <nav aria-label="Chats">
        <h1>
          Agent <small>{api.user}</small>
        </h1>
        <a className="button" href="#">New chat</a>
        <ul>
          {chats.map((chat) => (
            <li key={chat.id} aria-current={chat.id === id}>
              <a href={`#${chat.id}`}>
                <span>{chat.title ?? "Chat"}</span>
                <small>{TIME.format(chat.updatedAt)}</small>
              </a>
              <button
                type="button"
                className="quiet"
                aria-label="Rename"
                onClick={() => rename(chat).catch(setError)}
              >
                ✎
              </button>
              <button
                type="button"
                className="quiet"
                aria-label="Delete"
                onClick={() => remove(chat.id).catch(setError)}
              >
                ×
              </button>
            </li>
          ))}
        </ul>
      </nav>
      <section>
        {error && <p role="alert">{error.message}</p>}
        {id !== "" && <Conversation key={id} id={id} onChange={loadChats} />}
      </section>
    </>
  );
}

function onHashChange(listener: () => void) {
  addEventListener("hashchange", listener);
  return () => removeEventListener("hashchange", listener);
}

createRoot(document.getElementById("app")!).render(<App />);
