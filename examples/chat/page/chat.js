// The conversation.

import { chat } from "./api.js";
import { suggest } from "./suggestions.js";
import { showWriter } from "./workers.js";

const input = document.querySelector("textarea");
const button = document.querySelector("#send");
const list = document.querySelector("#messages");

/** The questions that were answered completely, with their answers. */
let conversation = [];
/** Stops the answer that is being written. */
let running;

async function ask(content) {
  if (running || content.trim() === "") return;
  running = new AbortController();
  input.value = "";
  button.textContent = "Stop";
  addMessage("user", content);
  const article = addMessage("assistant", "");
  article.ariaBusy = "true";
  try {
    const messages = [...conversation, { role: "user", content }];
    conversation = [...messages, { role: "assistant", content: await write(article, messages) }];
  } catch (error) {
    const { aborted } = running.signal;
    article.classList.toggle("failed", !aborted);
    const note = article.querySelector("small");
    note.append(note.textContent && " · ", aborted ? "stopped" : error.message);
  } finally {
    article.ariaBusy = "false";
    button.textContent = "Send";
    running = undefined;
    showWriter(undefined);
  }
}

/** Streams an answer into its element, and returns its text. */
async function write(article, messages) {
  const [text, note] = article.children;
  let answer = "";
  for await (const { choices: [choice], usage } of chat(messages, running.signal)) {
    answer += choice?.delta.content ?? "";
    text.replaceChildren(...formatted(answer));
    if (choice?.delta.worker) showWriter(note.textContent = choice.delta.worker);
    if (choice?.finish_reason === "length") note.append(" · reached the token limit");
    if (usage) note.append(` · ${usage.completion_tokens} tokens`);
  }
  return answer;
}

/** Shows Markdown's **bold**, which models use a lot. No text is ever parsed as HTML. */
function formatted(text) {
  const bold = (textContent) => Object.assign(document.createElement("b"), { textContent });
  return text.split(/\*\*(\S.*?)\*\*/).map((part, index) => index % 2 ? bold(part) : part);
}

function addMessage(role, content) {
  const article = document.querySelector("#message").content.firstElementChild.cloneNode(true);
  article.className = role;
  article.querySelector("p").textContent = content;
  list.append(article);
  list.parentElement.scrollTop = 0;
  return article;
}

input.form.addEventListener("submit", (event) => {
  event.preventDefault();
  if (running) running.abort();
  else ask(input.value);
});
input.addEventListener("keydown", (event) => {
  if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
  event.preventDefault();
  ask(input.value);
});
document.querySelector("#new-chat").addEventListener("click", () => {
  running?.abort();
  conversation = [];
  list.replaceChildren();
  input.focus();
});
document.querySelector("#base-url").textContent = new URL("v1", location.href);
suggest(input, ask);
