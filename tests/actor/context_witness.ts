/** Work that a method can start or return, and that notes which context it has. */

import * as pul from "../../mod.ts";

type Note = () => void;

/** Resolves when the caller has given up. */
function cancelled(): Promise<unknown> {
  const { signal } = pul.context();
  return new Promise((resolve) => signal.addEventListener("abort", resolve));
}

/** Is still working on its second item when the consumer leaves. */
async function* busy(note: Note): AsyncGenerator<number> {
  const left = cancelled();
  try {
    yield 1;
    await left;
    yield 2;
  } finally {
    note();
  }
}

/** Each way calls `note` once, after the method has returned. */
const WAYS = {
  "then": (note) => Promise.resolve().then(note),
  "microtask behind a plain value": (note) => queueMicrotask(note),
  "timer behind a plain value": (note) => void setTimeout(note),
  "thenable": (note) => ({ then: (resolve: Note) => (note(), resolve()) }),
  "promise of a thenable": async (note) => {
    await undefined;
    return { then: (resolve: Note) => (note(), resolve()) };
  },
  "promise in a generator": function* (note) {
    void Promise.resolve().then(note);
    yield 1;
  },
  "finally of a generator": function* (note) {
    try {
      for (;;) yield 1;
    } finally {
      queueMicrotask(note);
    }
  },
  "finally of a busy generator": busy,
  "finally of a busy generator within another": async function* (note) {
    for await (const item of busy(note)) yield item;
  },
  "opening of a promised iterable": (note) =>
    Promise.resolve({ [Symbol.asyncIterator]: () => (note(), busy(() => {})) }),
  "next of an iterator": (note) => {
    const next = () => Promise.resolve().then(() => (note(), { done: true }));
    return { [Symbol.asyncIterator]: () => ({ next }) };
  },
  "cancel of a web stream": (note) =>
    new ReadableStream({ pull: (controller) => controller.enqueue(1), cancel: note }),
} satisfies Record<string, (note: Note) => unknown>;

type Way = keyof typeof WAYS;

/** What {@link witness} finds if every way has the context of its own call. */
export const EVERY_CONTEXT: readonly string[] = Object.keys(WAYS).map((way) => `${way}: ${way}`);

/** Has one ordinary method, which returns a plain value for `"notes"`. */
export class Witness {
  readonly #notes: string[] = [];

  work(way: string): unknown {
    if (way === "notes") return [...this.#notes];
    return WAYS[way as Way](() => void this.#notes.push(`${way}: ${header()}`));
  }
}

pul.remote(Witness, { module: import.meta.url });

function header(): string | undefined {
  try {
    return pul.context().headers.way;
  } catch {
    return "no context";
  }
}

/** Tries every way after a call that has returned a plain value, and returns the notes. */
export async function witness(
  ask: (way: string, options?: pul.CallOptions) => PromiseLike<unknown>,
  until: (condition: () => Promise<boolean>) => Promise<unknown>,
): Promise<unknown> {
  const notes = async () => await ask("notes") as string[];
  for (const way of Object.keys(WAYS)) {
    const before = (await notes()).length;
    const answer = await ask(way, { headers: { way } });
    if (answer instanceof pul.ReplyStream) {
      await answer.next();
      void answer.next();
      await answer.cancel();
    }
    await until(async () => (await notes()).length > before);
  }
  return await notes();
}
