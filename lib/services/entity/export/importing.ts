/**
 * The caller's side of an entity class's `import`. It reads the bytes of an export, and sends each
 * entity to the node that owns its key.
 *
 * Small entities travel whole, many in one call. A large one goes to its owner piece by piece.
 *
 * An export begins with the part `head` and closes with `end`. Between them, each entity has one
 * `entity` part, any number of `items` parts, and `done`. An entity without `done` is ignored: its
 * copy was interrupted, and the export has it again later.
 */

import { PulsingRuntimeError } from "../../../base/errors.ts";
import { isElsewhere } from "../../../base/failed_calls.ts";
import { labelOf, notHere } from "../errors.ts";
import type { KnownHost } from "../ownership/known_hosts.ts";
import type { ImportOptions, ImportResult } from "./entity_management.ts";
import { RecordCodec } from "../storage/record_codec.ts";
import {
  batchBytes,
  type Imported,
  type Outcome,
  type Part,
  sizeOf,
  type Step,
} from "./transfer.ts";
import { ExportReader, nextChunk } from "./export_format.ts";
import type { HostCalls } from "./host_calls.ts";

/** The most small entities in one call. */
const BATCH_ENTITIES = 256;

/** One import. */
export class Import {
  /**
   * `nextOwner` returns one owner with its share of the entities. `pauseAfter` waits before the
   * next try, and throws if the error is not worth repeating or `onProgress` was last called too
   * long ago. `persist` repeats by the same rule. `end` never rejects, and needs no cursor.
   */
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
    const more = () => nextChunk(chunks, calls.signal, "import");
    this.#reader = new ExportReader(new RecordCodec(refs), more);
  }

  async run(): Promise<ImportResult> {
    const head = await this.#reader.read();
    if (head.kind !== "head") throw this.#reader.damaged();
    this.#checkName(head.name);
    try {
      let part = await this.#reader.read();
      while (part.kind !== "end") {
        if (part.kind !== "entity") throw this.#reader.damaged();
        part = await this.#readEntity(
          { key: part.key, record: part.record, items: [] },
          sizeOf(part),
        );
      }
    } finally {
      await this.#flush(); // after damage too: the complete entities before it are stored
    }
    return this.#counts;
  }

  #checkName(exported: string): void {
    const { name } = this.#calls.owners;
    if (exported === (this.#options.from ?? name)) return;
    throw new PulsingRuntimeError(
      `Cannot import into "${name}": the export is of "${exported}", set "from" to that name to import it anyway`,
      { kind: "not-decodable" },
    );
  }

  /** Reads the rest of an entity and queues or sends it. Returns the part after the entity. */
  async #readEntity(entity: Imported, bytes: number): Promise<Part> {
    let part = await this.#reader.read();
    while (part.kind === "items") {
      entity.items.push(part);
      bytes += sizeOf(part);
      if (bytes >= this.#maxBytes) return await this.#sendLarge(entity);
      part = await this.#reader.read();
    }
    if (part.kind !== "done") return part;
    this.#batch.push(entity);
    this.#batchBytes += bytes;
    const isFull = this.#batchBytes >= this.#maxBytes || this.#batch.length >= BATCH_ENTITIES;
    if (isFull) await this.#flush();
    return await this.#reader.read();
  }

  async #flush(): Promise<void> {
    const calls = this.#calls;
    const left = new Set(this.#batch);
    this.#batch = [];
    this.#batchBytes = 0;
    // Entities that were missing before a call whose answer was lost. That call may have stored
    // them, and its repetition then skips them. An id on the request would not tell: if the owner
    // has died, the next one knows only the records.
    const unanswered = new Set<Imported>();
    while (left.size > 0) {
      const [owner, entities] = await calls.nextOwner(left, ({ key }) => key);
      try {
        const request = { entities, replace: this.#options.replace };
        const missing = await this.#missingBefore(owner, entities);
        const outcomes = await calls.ask<(Outcome | "elsewhere")[]>(owner, "importMany", request)
          .catch((error) => {
            for (const entity of missing) unanswered.add(entity);
            throw error;
          });
        for (const [index, entity] of entities.entries()) {
          const isOwn = outcomes[index] === "skipped" && unanswered.has(entity);
          if (this.#count(isOwn ? "stored" : outcomes[index])) left.delete(entity);
        }
        this.#report();
        if (outcomes.includes("elsewhere")) throw notHere(calls.owners.name, owner.nodeId);
      } catch (error) {
        await calls.pauseAfter(error);
      }
    }
  }

  /**
   * The entities that have no record yet. It does not look if none can be skipped, or if the owner
   * is this node, whose answer cannot be lost.
   */
  async #missingBefore(owner: KnownHost, entities: readonly Imported[]): Promise<Imported[]> {
    const calls = this.#calls;
    if (this.#options.replace || owner.nodeId === calls.owners.services.nodeId) return [];
    const lacks = await calls.ask<boolean[]>(owner, "lacksRecords", entities.map(({ key }) => key));
    return entities.filter((_, index) => lacks[index]);
  }

  /**
   * Sends a large entity piece by piece. Returns the part after the entity.
   *
   * Only the first call can be repeated, since later pieces are not kept. The host stores the
   * entity when it gets `undefined`, and discards the pieces if its cursor ends before that.
   */
  async #sendLarge(entity: Imported): Promise<Part> {
    await this.#flush();
    const calls = this.#calls;
    const request = { entity, replace: this.#options.replace };
    const { owner, first } = await calls.persist(async () => {
      const [owner] = await calls.nextOwner([entity], ({ key }) => key);
      return {
        owner,
        first: await calls.ask<Step<Outcome | undefined>>(owner, "importOne", request),
      };
    });
    let step = first;
    const send = async (input: unknown) => {
      if (step.cursor === undefined) return; // the entity is skipped
      step = await calls.ask<typeof step>(owner, "resume", step.cursor, input).catch((error) => {
        throw isElsewhere(error)
          ? interrupted(labelOf(calls.owners.name, entity.key), error)
          : error;
      });
    };
    try {
      let part = await this.#reader.read();
      while (part.kind === "items") {
        await send([part]);
        this.#report();
        part = await this.#reader.read();
      }
      if (part.kind !== "done") return part;
      await send(undefined);
      this.#count(step.value);
      this.#report();
      return await this.#reader.read();
    } finally {
      await calls.end(owner, step.cursor);
    }
  }

  /** Counts an outcome. Returns whether the entity is finished. */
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
