/**
 * The caller's side of `import`.
 *
 * Small entities travel whole, many in one call. A large one goes to its owner piece by piece.
 *
 * @module
 */

import { PulsingRuntimeError } from "../../errors.ts";
import { untilAborted } from "../../system/services/waiting.ts";
import { isElsewhere, labelOf, notHere } from "../errors.ts";
import type { KnownHost } from "../ownership/known_hosts.ts";
import type { ImportOptions, ImportResult } from "./management.ts";
import { RecordCodec } from "../storage/record_codec.ts";
import {
  batchBytes,
  type Imported,
  type Outcome,
  type Part,
  sizeOf,
  type Step,
} from "./transfer.ts";
import { ExportReader } from "./export_format.ts";
import type { HostCalls } from "./host_calls.ts";

const BATCH_ENTITIES = 256;

/** One import. */
export class Import {
  readonly #calls: HostCalls;
  readonly #options: ImportOptions;
  readonly #reader: ExportReader;
  readonly #maxBytes: number;
  readonly #counts = { stored: 0, skipped: 0 };
  #batch: Imported[] = [];
  #batchBytes = 0;

  constructor(calls: HostCalls, chunks: AsyncIterator<unknown>, options: ImportOptions) {
    const { refs, limits } = calls.owners.services;
    this.#calls = calls;
    this.#options = options;
    this.#maxBytes = batchBytes(limits);
    this.#reader = new ExportReader(new RecordCodec(refs), async () => {
      const { done, value } = await untilAborted(chunks.next(), calls.signal);
      if (done || value instanceof Uint8Array) return done ? undefined : value as Uint8Array;
      throw new TypeError("Cannot import the entities: expected chunks of bytes");
    });
  }

  async run(): Promise<ImportResult> {
    const head = await this.#reader.read();
    if (head.kind !== "head") throw this.#reader.damaged();
    this.#checkName(head.name);
    try {
      for (let part = await this.#reader.read(); part.kind !== "end";) {
        if (part.kind !== "entity") throw this.#reader.damaged();
        part = await this.#readEntity(
          { key: part.key, record: part.record, items: [] },
          sizeOf(part),
        );
      }
    } finally {
      await this.#flush(); // also what is complete before a damaged place
    }
    return this.#counts;
  }

  #checkName(exported: string): void {
    const { name } = this.#calls.owners;
    if (exported === (this.#options.from ?? name)) return;
    throw new PulsingRuntimeError(
      `Cannot import into "${name}": the export is of "${exported}", name that in "from" if it is meant`,
      { kind: "not-decodable" },
    );
  }

  /** Returns the part after the entity. */
  async #readEntity(entity: Imported, bytes: number): Promise<Part> {
    let part = await this.#reader.read();
    for (; part.kind === "items"; part = await this.#reader.read()) {
      entity.items.push(part);
      if ((bytes += sizeOf(part)) >= this.#maxBytes) return await this.#sendLarge(entity);
    }
    if (part.kind !== "done") return part;
    this.#batch.push(entity);
    this.#batchBytes += bytes;
    const isFull = this.#batchBytes >= this.#maxBytes || this.#batch.length >= BATCH_ENTITIES;
    if (isFull) await this.#flush();
    return await this.#reader.read();
  }

  async #flush(): Promise<void> {
    const [calls, left] = [this.#calls, new Set(this.#batch)];
    this.#batch = [];
    this.#batchBytes = 0;
    while (left.size > 0) {
      await calls.hosts();
      const [[owner, entities] = []] = Map.groupBy(left, ({ key }) => calls.owners.of(key));
      if (owner === undefined || entities === undefined) continue;
      try {
        const request = { entities, replace: this.#options.replace };
        const outcomes = await calls.ask<(Outcome | "elsewhere")[]>(owner, "importMany", request);
        entities.forEach((entity, n) => this.#count(outcomes[n]) && left.delete(entity));
        this.#report();
        if (outcomes.includes("elsewhere")) throw notHere(calls.owners.name, owner.nodeId);
      } catch (error) {
        await calls.pauseAfter(error);
      }
    }
  }

  /** Returns the part after the entity. */
  async #sendLarge(entity: Imported): Promise<Part> {
    await this.#flush();
    const { owner, step: first } = await this.#begin(entity);
    let step = first;
    const send = async (input: unknown) => {
      if (step.cursor === undefined) return; // it is skipped
      step = await this.#calls.ask<typeof step>(owner, "resume", step.cursor, input).catch(
        (error) => {
          throw isElsewhere(error)
            ? interrupted(labelOf(this.#calls.owners.name, entity.key), error)
            : error;
        },
      );
    };
    try {
      let part = await this.#reader.read();
      for (; part.kind === "items"; part = await this.#reader.read()) {
        await send([part]);
        this.#report();
      }
      if (part.kind !== "done") return part;
      await send(undefined);
      this.#count(step.value);
      this.#report();
      return await this.#reader.read();
    } finally {
      await this.#calls.end(owner, step.cursor);
    }
  }

  async #begin(entity: Imported): Promise<{ owner: KnownHost; step: Step<Outcome | undefined> }> {
    for (const calls = this.#calls, request = { entity, replace: this.#options.replace };;) {
      await calls.hosts();
      const owner = calls.owners.of(entity.key);
      try {
        if (owner !== undefined) {
          return { owner, step: await calls.ask(owner, "importOne", request) };
        }
      } catch (error) {
        await calls.pauseAfter(error);
      }
    }
  }

  /** Tells whether the entity is finished. */
  #count(outcome: Outcome | "elsewhere" | undefined): boolean {
    if (outcome === undefined || outcome === "elsewhere") return false;
    this.#counts[outcome]++;
    this.#calls.onProgress();
    return true;
  }

  #report(): void {
    const { stored, skipped } = this.#counts;
    this.#options.onProgress?.({ entities: stored + skipped, bytes: this.#reader.position });
  }
}

function interrupted(actor: string, cause: unknown): PulsingRuntimeError {
  return new PulsingRuntimeError(
    `Cannot import ${actor}: its key has moved or its bytes came too slowly, run the import again`,
    { kind: "not-owner", retryable: true, actor, cause },
  );
}
