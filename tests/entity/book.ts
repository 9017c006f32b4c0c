/** A {@link Box} with collections, and with methods that tests declare as read-only. */

import * as pul from "../../mod.ts";
import type { TestClusterOptions } from "../../lib/testing/mod.ts";
import { Box, code, Rig } from "./rig.ts";

export class Book extends Box {
  pages = pul.storedList<unknown>();
  notes = pul.storedMap<unknown>();

  look(body: number): Promise<unknown> {
    return this.run(body);
  }

  async *follow(from: number): AsyncGenerator<unknown> {
    yield* this.pages.follow(from);
  }
}

/** Starts nodes that host `Book`, or a subclass. */
export function startBooks(
  size: number,
  options: pul.EntityOptions<Box["state"]> = {},
  cls: typeof Box = Book,
  init: TestClusterOptions = {},
): Promise<Rig> {
  return Rig.start(size, { readOnly: ["look", "follow"], ...options }, cls, init);
}

/** The proxy that a node has, with functions in place of the numbers of `code`. */
export function bookAt(rig: Rig, key: string, index = 0) {
  const proxy = rig.at(key, index) as unknown as pul.EntityProxy<Book>;
  const numberOf = (body: (self: Book) => unknown) => code(body as (self: Box) => unknown);
  return {
    proxy,
    /** Runs as an ordinary call. */
    run: (body: (self: Book) => unknown) => proxy.run(numberOf(body)),
    /** Runs as a read-only call. */
    look: (body: (self: Book) => unknown) => proxy.look(numberOf(body)),
    /** Runs every 100 ms in a stream. */
    stream: (body: (self: Book) => unknown) => proxy.stream(numberOf(body)),
  };
}

/** All that an entity has. */
export async function contents(self: Book): Promise<unknown> {
  const notes = await Array.fromAsync(self.notes.entries());
  return { items: self.state.items, pages: await self.pages.slice(), notes };
}

export const EMPTY = { items: [], pages: [], notes: [] };

export function fill(self: Book): void {
  self.add("item"), self.pages.push("a", "b"), self.notes.set("k", "v");
}

export const FILLED = { items: ["item"], pages: ["a", "b"], notes: [["k", "v"]] };
