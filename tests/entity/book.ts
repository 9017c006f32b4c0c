/** A {@link Box} with collections, and with methods that tests declare as read-only. */

import * as pul from "../../mod.ts";
import type { TestClusterOptions } from "../../lib/testing/mod.ts";
import { Box, code, Rig } from "./rig.ts";

export class Book extends Box {
  pages: pul.StoredList<unknown> = pul.storedList<unknown>();
  notes: pul.StoredMap<unknown> = pul.storedMap<unknown>();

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

/** A proxy that takes functions in place of the numbers of `code`. */
export interface BookProxy {
  readonly proxy: pul.EntityProxy<Book>;
  /** Runs as an ordinary call. */
  run(body: (self: Book) => unknown): Promise<unknown>;
  /** Runs as a read-only call. */
  look(body: (self: Book) => unknown): Promise<unknown>;
  /** Runs every 100 ms in a stream. */
  stream(body: (self: Book) => unknown): ReturnType<pul.EntityProxy<Book>["stream"]>;
}

/** The proxy that a node has. */
export function bookAt(rig: Rig, key: string, index = 0): BookProxy {
  const proxy = rig.at(key, index) as unknown as pul.EntityProxy<Book>;
  const numberOf = (body: (self: Book) => unknown) => code(body as (self: Box) => unknown);
  return {
    proxy,
    run: (body) => proxy.run(numberOf(body)),
    look: (body) => proxy.look(numberOf(body)),
    stream: (body) => proxy.stream(numberOf(body)),
  };
}

/** All that an entity has. */
export type Contents = Record<"items" | "pages" | "notes", unknown[]>;

export async function contents(self: Book): Promise<Contents> {
  const notes = await Array.fromAsync(self.notes.entries());
  return { items: self.state.items, pages: await self.pages.slice(), notes };
}

export const EMPTY: Contents = { items: [], pages: [], notes: [] };

export function fill(self: Book): void {
  self.add("item"), self.pages.push("a", "b"), self.notes.set("k", "v");
}

export const FILLED: Contents = { items: ["item"], pages: ["a", "b"], notes: [["k", "v"]] };
