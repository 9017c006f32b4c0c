/**
 * The script that the dashboard runs in the browser. It is a string, because the package has no
 * build step and no assets.
 *
 * The server renders all views. The script only fetches them, and changes the nodes that differ, so
 * that focus, selection and scroll positions stay.
 *
 * @module
 */

export const SCRIPT: string = String.raw`
const POLL_MS = 1000, TYPING_MS = 250, TIMEOUT_MS = 15000, MAX_ITEMS = 500, MAX_ITEM_LENGTH = 100000;
const OUTCOME_MS = 8000;
const content = document.getElementById("content");
const offline = document.getElementById("offline");
const login = document.getElementById("login");
const outcome = document.getElementById("outcome");
const choice = document.getElementById("choice");
const root = document.documentElement;
const clock = new Intl.DateTimeFormat([], { timeStyle: "medium", hourCycle: "h23" });
const calendar = new Intl.DateTimeFormat([], { dateStyle: "short", timeStyle: "short" });
let version = "", isPaused = false, timer, loading, calling, fading;

/** One token is typed in for "identify". The other comes from the URL of a page on its own port. */
function headers() {
  const typed = sessionStorage.pulsingToken, linked = localStorage.pulsingPortToken;
  return { ...typed && { authorization: "Bearer " + typed }, ...linked && { "pulsing-token": linked } };
}

/** Keeps the token for all tabs, and out of the address bar, from where links are copied. */
function takeToken() {
  const [, token] = /^#token=(\w+)$/.exec(location.hash) ?? [];
  if (!token) return;
  localStorage.pulsingPortToken = token;
  history.replaceState(null, "", location.pathname + location.search);
}

function urlOf(query) {
  return "?" + new URLSearchParams(query);
}

async function post(query, body, signal) {
  const response = await fetch(urlOf(query), { method: "POST", body, headers: headers(), signal });
  if (!response.ok) throw await failureOf(response);
  return response;
}

async function failureOf(response) {
  const body = await response.json().catch(() => undefined);
  return new Error(body?.error?.message ?? "status " + response.status);
}

function schedule(delayMs, extra) {
  loading?.abort();
  clearTimeout(timer);
  timer = setTimeout(load, delayMs, extra);
}

async function load(extra) {
  const { signal } = loading = new AbortController();
  const place = Object.fromEntries(new URLSearchParams(location.search));
  try {
    const response = await fetch(urlOf({ ...place, ...extra, known: version }), {
      headers: headers(),
      signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
    });
    login.hidden = response.status !== 401;
    if (!login.hidden) return askForToken();
    const refusal = response.status === 403 ? (await failureOf(response)).message : "";
    if (!response.ok && !refusal) throw await failureOf(response);
    if (response.status === 200) show(await response.json());
    offline.textContent = refusal;
  } catch (error) {
    if (signal.aborted) return;
    offline.textContent = "The server of this page does not answer: " + error.message;
  }
  if (!isPaused && !document.hidden) timer = setTimeout(load, POLL_MS);
}

function askForToken() {
  show({ version: "", html: "" });
  offline.textContent = "";
  if (sessionStorage.pulsingToken) login.querySelector("p").textContent = "The token was refused.";
  login.elements.token.select();
}

function show(answer) {
  const template = Object.assign(document.createElement("template"), { innerHTML: answer.html });
  for (const time of template.content.querySelectorAll("time")) {
    const at = new Date(Number(time.dataset.at));
    time.textContent = isNaN(at) ? "" : (Math.abs(at - Date.now()) < 43e6 ? clock : calendar).format(at);
  }
  const chosen = content.querySelector("select")?.selectedOptions[0];
  const select = chosen?.parentNode;
  for (const fold of template.content.querySelectorAll("details")) {
    fold.open = document.getElementById(fold.id)?.open ?? fold.open;
  }
  morph(content, template.content);
  if (select?.isConnected) keepChoice(select, chosen);
  fillTimes(":not(:focus)");
  version = answer.version;
  const trouble = content.querySelector(".states .bad") ?? content.querySelector(".states .warn");
  document.title = trouble ? trouble.textContent + " | Pulsing" : "Pulsing";
}

/** The URL has times as milliseconds, and their inputs show them in the viewer's zone. */
function fillTimes(selector = "") {
  for (const input of content.querySelectorAll("[type=datetime-local]" + selector)) {
    const at = new Date(Number(new URLSearchParams(location.search).get(input.name) || NaN));
    input.valueAsNumber = 6e4 * (Math.floor(at / 6e4) - at.getTimezoneOffset());
  }
}

/** A call must not go to another node because the list has changed. */
function keepChoice(select, { value, text }) {
  if (!select.namedItem(value)) select.add(new Option(text.replace(/( \(gone\))?$/, " (gone)"), value));
  if (select.value !== value) select.value = value;
}

/**
 * An element with an id is reused only for the same id, wherever it has moved. An output belongs to
 * this script.
 */
function morph(parent, wanted) {
  const children = [...wanted.childNodes];
  for (const [at, next] of children.entries()) {
    let old = parent.childNodes[at];
    if (old && next.id && old.id !== next.id) {
      const same = [...parent.childNodes].slice(at).find(({ id }) => id === next.id);
      old = parent.insertBefore(same ?? next, old);
    }
    if (!old) parent.append(next);
    else if (old.nodeName !== next.nodeName || old.id !== next.id) old.replaceWith(next);
    else if (old.nodeName === "OUTPUT" || old.isEqualNode(next)) continue;
    else if (old.nodeType === Node.TEXT_NODE) old.data = next.data;
    else {
      for (const name of old.getAttributeNames()) if (!next.hasAttribute(name)) old.removeAttribute(name);
      for (const { name, value } of next.attributes) {
        if (old.getAttribute(name) !== value) old.setAttribute(name, value);
      }
      morph(old, next);
    }
  }
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

function arrive() {
  takeToken(); // a link that differs only in its token does not load the page anew
  calling?.abort();
  const place = new URLSearchParams(location.search);
  for (const input of content.querySelectorAll("[type=search]")) input.value = place.get(input.name);
  fillTimes();
  schedule(0);
}

async function* linesOf(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = "", next; !(next = await reader.read()).done;) {
    const lines = (rest + next.value).split("\n");
    rest = lines.pop();
    yield* lines.map((line) => JSON.parse(line));
  }
}

function print(output, className, text) {
  const textContent = text.length > MAX_ITEM_LENGTH ?
    text.slice(0, MAX_ITEM_LENGTH) + "\n... and " + (text.length - MAX_ITEM_LENGTH) + " more characters" : text;
  output.append(Object.assign(document.createElement("pre"), { className, textContent }));
}

/** Adds a field to the JSON of an object. Its text stays as typed, so the server sees every digit. */
function withTyped(json, name, text, advice) {
  try {
    JSON.parse(text);
  } catch {
    throw new Error(advice);
  }
  return json.slice(0, -1) + ',"' + name + '":' + text + "}";
}

async function call(form) {
  calling?.abort();
  const own = calling = new AbortController();
  const output = Object.assign(document.createElement("output"), { ariaBusy: "true" });
  form.querySelector("output").replaceWith(output);
  const { args, ...fields } = Object.fromEntries(new FormData(form));
  const begunAt = performance.now();
  try {
    const advice = 'Write the arguments as JSON values with commas between them: "tea", 2';
    const body = withTyped(JSON.stringify(fields), "args", "[" + args + "]", advice);
    for await (const { value, error } of linesOf(await post({}, body, own.signal))) {
      if (error) throw new Error(error.message + " (" + (error.code ?? error.kind) + ")");
      if (output.childElementCount === MAX_ITEMS) throw new Error("Stopped after " + MAX_ITEMS + " items");
      print(output, "", JSON.stringify(value, null, 2));
    }
    print(output, "dim", "Done in " + Math.round(performance.now() - begunAt) + " ms");
  } catch (error) {
    if (own.signal.aborted) print(output, "dim", "Cancelled");
    else print(output, "bad", error.message);
  }
  own.abort();
  output.ariaBusy = "false";
}

function tell(className, textContent) {
  clearTimeout(fading);
  Object.assign(outcome, { className, textContent });
  if (className === "good") fading = setTimeout(tell, OUTCOME_MS, "", "");
}

function send({ dataset, elements }) {
  try {
    const advice = 'Write the value as JSON: true, "tea" or {"count": 2}';
    actions.steer({ dataset: { order: withTyped(dataset.order, "value", elements.value.value, advice) } });
  } catch (error) {
    tell("bad", error.message);
  }
}

function choose(form) {
  const { names, ...order } = JSON.parse(form.dataset.order);
  for (const [at, option] of new FormData(form)) (order[option] ??= []).push(names[at]);
  choice.close();
  actions.steer({ dataset: { order: JSON.stringify(order) } });
}

const actions = {
  async steer({ dataset: { order, question } }) {
    if (outcome.className === "dim" || question && !confirm(question)) return; // one at a time
    tell("dim", "Working...");
    try {
      const { done = "", form = "" } = await (await post({ steer: "" }, order)).json();
      tell("good", done);
      choice.innerHTML = form;
      if (form) choice.showModal();
    } catch (error) {
      tell("bad", error.message);
    }
    schedule(0);
  },
  close: () => choice.close(),
  refresh: () => schedule(0, { fresh: "" }),
  cancel: () => calling?.abort(),
  pause(button) {
    isPaused = button.classList.toggle("primary");
    button.textContent = isPaused ? "Resume" : "Pause";
    schedule(0);
    if (isPaused) clearTimeout(timer);
  },
  theme() {
    const usual = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
    const other = (root.dataset.theme || usual) === "dark" ? "light" : "dark";
    root.dataset.theme = localStorage.pulsingTheme = other === usual ? "" : other;
  },
};

addEventListener("click", (event) => {
  if (outcome.className === "bad") tell("", "");
  actions[event.target.dataset?.action]?.(event.target);
  const href = event.target.closest("a")?.getAttribute("href");
  if (!href || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  const [from, to] = [location.search, href].map((query) => new URLSearchParams(query))
    .map((place) => ["view", "after", "step", place.get("view") === "workflows" && "key"].map((name) => place.get(name)).join());
  history.pushState(null, "", href);
  if (from !== to) scrollTo(0, 0);
  arrive();
});
addEventListener("input", ({ target }) => {
  const isTime = target.type === "datetime-local";
  if (target.type !== "search" && !isTime) return;
  const place = new URLSearchParams(location.search);
  place.set(target.name, isTime ? Date.parse(target.value) || "" : target.value);
  place.delete("after");
  history.replaceState(null, "", "?" + place);
  schedule(TYPING_MS);
});
addEventListener("submit", (event) => {
  event.preventDefault();
  if (event.target.matches(".send")) return send(event.target);
  if (choice.contains(event.target)) return choose(event.target);
  if (event.target !== login) return call(event.target);
  sessionStorage.pulsingToken = login.elements.token.value.trim();
  schedule(0);
});
addEventListener("popstate", arrive);
addEventListener("visibilitychange", () => document.hidden || isPaused || schedule(0));
root.dataset.theme = localStorage.pulsingTheme ?? "";
takeToken();
schedule(0);
`;
