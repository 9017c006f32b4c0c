/**
 * An app that keeps a given value in every kind of place. Today and the releases run this file.
 *
 * @module
 */

import type {
  ActorProxy,
  ActorSystem,
  Entity,
  InitOptions,
  StoredList,
  StoredMap,
  Workflows,
} from "../../../mod.ts";
import { eventually } from "../../harness.ts";
import { pul, startSystem } from "./package.ts";

/** Where an entity has the value. Each is also the key of an entity that has it only there. */
export const ENTITY_PLACES = ["state", "list", "map", "timer"] as const;
/** Where a run has the value. Each is also the id of a run that has it only there. */
export const RUN_PLACES = ["arguments", "event", "step", "item", "child", "error"] as const;

type EntityPlace = typeof ENTITY_PLACES[number];
type RunPlace = typeof RUN_PLACES[number];

/** The result of a call, or the kind and message of its error. */
export type Outcome = { readonly value?: unknown; readonly kind?: string; readonly text?: string };

export async function outcomeOf(act: () => unknown): Promise<Outcome> {
  try {
    return { value: await act() };
  } catch (error) {
    return pul.isPulsingError(error)
      ? { kind: error.kind, text: error.message }
      : { text: `${error}` };
  }
}

/** An entity that counts its changes, so that one that is stored in part would show. */
export class Shelf {
  state: { changes: number; kept: unknown[] } = { changes: 0, kept: [] };
  list: StoredList<unknown> = pul.storedList();
  map: StoredMap<unknown> = pul.storedMap();

  async keep(place: EntityPlace, value: unknown): Promise<void> {
    this.state.changes++;
    if (place === "state") this.ring(value);
    if (place === "list") this.list.push(value);
    if (place === "map") this.map.set("a", value);
    if (place === "timer") await pul.context().schedule<Shelf>("a", { at: new Date() }).ring(value);
  }
  ring(value: unknown): void {
    this.state.kept.push(value);
  }
  async read(): Promise<{ changes: number; kept: unknown[] }> {
    const { changes, kept } = this.state;
    const entries = await Array.fromAsync(this.map.entries());
    const items = [...await this.list.slice(), ...entries.map(([, value]) => value)];
    return { changes, kept: [...kept, ...items] };
  }
}

/** An actor that notes what it gets, and calls other actors. */
export class Listener {
  readonly #heard: unknown[] = [];

  hear(value: unknown): void {
    this.#heard.push(value);
  }
  async hearAll(values: AsyncIterable<unknown>): Promise<void> {
    for await (const value of values) this.hear(value);
  }
  heard(): unknown[] {
    return this.#heard.splice(0);
  }
  /** Calls a method and hears its answer, the items of its stream, or the details of its error. */
  async ask(actor: ActorProxy<object>, method: string): Promise<string | undefined> {
    try {
      const answer = await actor.$any()[method]!();
      if (answer instanceof pul.ReplyStream) await this.hearAll(answer);
      else this.hear(answer);
      return undefined;
    } catch (error) {
      if (error instanceof pul.PulsingBusinessError) this.hear([error.code, error.details]);
      return pul.isPulsingError(error) ? error.kind : `${error}`;
    }
  }
}

/** The declarations of the app on one system. */
export interface App {
  readonly shelves: Entity<typeof Shelf>;
  /** A run gets the value in the place that is its id, and returns it after the event "go". */
  readonly runs: Workflows<[unknown?], unknown>;
}

/** @param value What steps and children produce. */
export function declareApp(system: ActorSystem, value: unknown): App {
  const maker = pul.workflow("maker", () => value, { system });
  const runs = pul.workflow("keeper", async (run, given?: unknown) => {
    const refuse = () => Promise.reject(new pul.PulsingBusinessError(402, "no", value));
    const ways: Record<RunPlace, () => unknown> = {
      arguments: () => given,
      event: () => run.waitFor("value"),
      step: () => run.step("make", () => value),
      item: () => run.step("make", ({ emit }) => emit(value)),
      child: () => run.child("make", maker),
      error: () => run.step("make", refuse).catch(({ details }) => details),
    };
    const kept = await ways[run.id as RunPlace]();
    await run.waitFor("go");
    return kept;
  }, { system });
  return { shelves: pul.entity(Shelf, { system }), runs };
}

/** What tests let the node do. */
export interface InstancesHost {
  readonly system: ActorSystem;
  /** Declares the app. */
  serve(): void;
  /** Changes the entity of a key. */
  useEntity(key: string): Promise<Outcome>;
  /** Lets a run end. */
  useRun(id: string): Promise<Outcome>;
  /** Reads twice from a queue, and commits. */
  readRecords(queue: string): Promise<Outcome[]>;
  /** Works on a queue until it has only one dead letter left, and returns the jobs that have run. */
  work(queue: string): Promise<unknown[]>;
  /** Passes the messages of a topic to the node's `Listener`. */
  subscribe(topic: string): Promise<void>;
  heard(): Promise<unknown[]>;
  backUp(): Promise<Outcome>;
  leave(): Promise<void>;
}

/** What `startNode` calls. */
export async function start(
  options: InitOptions,
  role: "member" | "visitor" = "member",
): Promise<InstancesHost> {
  const system = role === "member"
    ? await startSystem(options)
    : await pul.actorSystem({ ...options, logger: pul.silentLogger });
  const listener = await system.spawnClass(Listener, role === "member" ? { name: "listener" } : {});
  let app: App;
  return {
    system,
    serve() {
      app = declareApp(system, "made by the release");
    },
    useEntity: (key) => outcomeOf(() => app.shelves.at(key).keep("state", "added")),
    useRun: (id) => outcomeOf(() => app.runs.at(id).send("go", true)),
    async readRecords(queue) {
      await using reader = await system.queue.read(queue, { group: "readers" });
      const outcomes = [await outcomeOf(() => reader.get()), await outcomeOf(() => reader.get())];
      await reader.commit();
      return outcomes;
    },
    async work(queue) {
      const done: unknown[] = [];
      await using _worker = await system.queue.work(queue, (job) => void done.push(job), {
        attempts: 1,
      });
      await eventually(async () => {
        const { dead, lag } = (await system.queue.stats(queue)).groups["workers"] ?? {};
        return dead === 1 && lag === 0;
      });
      return done;
    },
    async subscribe(topic) {
      const reader = await system.topic.read(topic);
      reader.onMessage((message) => listener.hear(message));
      await reader.start();
    },
    heard: () => listener.heard(),
    backUp: () => outcomeOf(async () => void await Array.fromAsync(system.backup())),
    leave: () => system.shutdown(),
  };
}
