/** The list of scenes, and the node on which they are declared. The releases run this file too. */

import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { ActorSystem } from "../../../mod.ts";
import { pul } from "../released/package.ts";
import { isSince } from "./releases.ts";
import type { Scene, Stage, Storage, Writer } from "./scene.ts";

/** A scene in the list. */
export interface Listing {
  /** The oldest release that can write it. */
  readonly since: string;
  /** Its module in `scenes/`, if that has another name than the scene. */
  readonly file?: string;
  /** The nodes that write it. The default is the killed one. */
  readonly writers?: readonly Writer[];
  /**
   * Set if it is slow, and stores nothing that differs between the backends. It is written only to
   * SQLite, and only the long form opens it from a backup.
   */
  readonly isSlow?: true;
  /** Set if exports have all of its data. */
  readonly isExported?: true;
}

const BOTH: readonly Writer[] = ["stopped", "killed"];

/** All scenes by their names, which are frozen in the fixtures. */
export const SCENES: Readonly<Record<string, Listing>> = {
  // It comes first, since it sets the clock forward.
  clocks: { since: "0.8.0", writers: BOTH },
  queue: { since: "0.1.0a", writers: BOTH },
  "hashed queue": { since: "0.1.0a", file: "queue", writers: BOTH },
  jobs: { since: "0.1.0b" },
  accounts: { since: "0.1.0b" },
  shelves: { since: "0.2.0", writers: BOTH, isExported: true },
  orders: { since: "0.2.0", isExported: true },
  "orders at a shutdown": { since: "0.2.0", file: "orders", writers: ["stopped"] },
  families: { since: "0.3.0", writers: BOTH, isExported: true },
  deploys: { since: "0.3.0", writers: BOTH, isExported: true, isSlow: true },
  answers: { since: "0.3.0", isSlow: true },
  "answers at a shutdown": {
    since: "0.3.0",
    file: "answers",
    writers: ["stopped"],
    isSlow: true,
  },
  chats: { since: "0.4.0" },
  summaries: { since: "0.5.0", isSlow: true },
  refusals: { since: "0.6.0", isSlow: true },
  pacing: { since: "0.5.0", writers: BOTH },
  batches: { since: "0.5.0", isSlow: true },
  values: { since: "0.7.0", isExported: true },
  texts: { since: "0.8.0" },
  endings: { since: "0.8.0", writers: BOTH },
  tenants: { since: "0.8.0" },
  reservations: { since: "0.8.0", writers: BOTH, isSlow: true },
  "reservations at a shutdown": {
    since: "0.8.0",
    file: "reservations",
    writers: ["stopped"],
    isSlow: true,
  },
  trials: { since: "0.8.0", isSlow: true },
  deadlines: { since: "0.8.0", isSlow: true },
};

/** The names of the scenes that a release writes to a backend. */
export function scenesOf(version: string, backend: Storage["backend"]): string[] {
  return Object.keys(SCENES).filter((name) => {
    const { since, isSlow } = SCENES[name]!;
    return isSince(version, since) && (backend === "sqlite" || !isSlow);
  });
}

/** What all scenes of a node share. */
export interface Setting extends Pick<Stage, "node" | "storage" | "source"> {
  /** The release that writes the data. */
  readonly version: string;
  /** The folder with the exports, if they are the source. */
  readonly exports?: string;
}

/** A scene on a node, with the calls that it has made there. */
export type Declared = Scene & Pick<Stage, "calls" | "readExport">;

/** A node without an address. */
export class SceneNode implements AsyncDisposable {
  readonly system: ActorSystem;
  readonly #setting: Setting;
  readonly #leaving = Promise.withResolvers<void>();

  constructor(system: ActorSystem, setting: Setting) {
    this.system = system;
    this.#setting = setting;
  }

  static async start(setting: Setting): Promise<SceneNode> {
    const { node, version, storage } = setting;
    const system = await pul.actorSystem({
      logger: pul.silentLogger,
      // The shutdown of a release has to interrupt work that never ends.
      limits: { shutdownTimeoutMs: node === "today" ? 60_000 : 3_000 },
      ...(node === "today" || isSince(version, "0.4.0")) && { storage },
    });
    return new SceneNode(system, setting);
  }

  /** Declares a scene. Its open work may go on at once. */
  async declare(name: string, earlierCalls: readonly string[] = []): Promise<Declared> {
    const { file = name, writers = ["killed"] } = SCENES[name]!;
    const { version, exports = "", ...setting } = this.#setting;
    const stage: Stage = {
      ...setting,
      name,
      system: this.system,
      place: { ...setting.storage, system: this.system },
      calls: [],
      earlierCalls,
      leaving: this.#leaving.promise,
      readExport: (what) => readFile(join(exports, `${name}.${what}`)),
      has: (oldest) => isSince(version, oldest),
    };
    // Only now, since the oldest releases lack the packages that some scenes import.
    const { declare } = await import(`./scenes/${file}.ts`);
    return { ...declare(stage, writers.at(-1)), calls: stage.calls, readExport: stage.readExport };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const shutdown = this.system.shutdown();
    this.#leaving.resolve();
    await shutdown;
  }
}
