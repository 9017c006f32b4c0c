// The side panel: the workers, their buttons and their models.

const list = document.querySelector("#workers");
const template = document.querySelector("#worker").content.firstElementChild;

let workers = [];
let writer;

/** Highlights the worker that writes the current answer. */
export function showWriter(name) {
  writer = name;
  workers.forEach(showWorker);
}

function showWorker({ name, state, pid }, index) {
  const item = list.children[index] ?? list.appendChild(template.cloneNode(true));
  item.className = state === "ready" && name === writer ? "writing" : state;
  item.querySelector("b").textContent = name;
  item.querySelector("small").textContent = item.className;
  item.title = pid ? `process ${pid}` : "";
  const [label, method] = state === "down" ? ["Start", "PUT"] : ["Kill", "DELETE"];
  Object.assign(item.querySelector("button"), {
    textContent: label,
    ariaLabel: `${label} ${name}`,
    disabled: state === "starting",
    onclick: () => fetch(`workers/${name}`, { method }).then(refresh, refresh),
  });
}

function showNotice(textContent) {
  Object.assign(document.querySelector("#notice"), { textContent, hidden: textContent === "" });
}

async function refresh() {
  try {
    workers = await (await fetch("workers")).json();
  } catch {
    return showNotice("The router does not answer.");
  }
  workers.forEach(showWorker);
  const ready = workers.find(({ state }) => state === "ready");
  if (ready === undefined) return showNotice("No worker is ready.");
  const short = (model) => model.split("/").findLast(Boolean);
  document.querySelector("#chat-model").textContent = short(ready.chat) ?? "sample tokens";
  document.querySelector("#embedding-model").textContent = short(ready.embedder) ?? "letter pairs";
  showNotice(ready.chat ? "" : "No language model is loaded: the answers are sample tokens.");
}

async function poll() {
  await refresh();
  setTimeout(poll, 1_000);
}

poll();
