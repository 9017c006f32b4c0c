/** A Ray head that is none, in a process of its own: see `fake_gcs_script.ts`. */

import { type ReadyChild, startScript } from "../tools/other_runtime.ts";

const SCRIPT = new URL("./fake_gcs_script.ts", import.meta.url);

/** How a head misbehaves. */
export type GcsFault =
  | "none"
  /** It takes requests and never answers. */
  | "silent"
  /** It ends its answers before their status. */
  | "no status"
  /** Its answers are shorter than they say. */
  | "cut answer"
  /** It is asked too much. */
  | "unavailable"
  /** It is too old to have a cluster id. */
  | "no cluster id"
  /** Its authentication is off, and it refuses those who show a token, as Ray does since 2.61. */
  | "no tokens";

/** All that a head is and has heard. */
export interface GcsState {
  readonly keys: Readonly<Record<string, string>>;
  /** The keys that were written for the first time, in their order. */
  readonly added: readonly string[];
  /** How many requests have arrived. */
  readonly requests: number;
  readonly clusterId: string;
  readonly fault: GcsFault;
  /** What every request must show; empty when it wants none. */
  readonly token: string;
  /** Connections that are open. */
  readonly connections: number;
}

/** One fake head; disposing of it ends its process. */
export class FakeGcs implements AsyncDisposable {
  /** `host:port`. */
  readonly address: string;
  readonly #child: ReadyChild;
  readonly #control: string;

  /** Use {@link FakeGcs.start}. */
  constructor(child: ReadyChild) {
    this.#child = child;
    const [address = "", control = ""] = child.line.split(" ");
    this.address = address;
    this.#control = `http://${control}/`;
  }

  /** Starts a head, on a port of its own when none is given. */
  static async start(
    state: Partial<GcsState> = {},
    port = 0,
    security: "plain" | "tls" = "plain",
  ): Promise<FakeGcs> {
    const head = new FakeGcs(await startScript("bun", SCRIPT, [String(port), security]));
    await head.change(state);
    return head;
  }

  /** What it has now. */
  state(): Promise<GcsState> {
    return this.change({});
  }

  /** Changes what it has or does. */
  async change(changes: Partial<GcsState>): Promise<GcsState> {
    const body = JSON.stringify(changes);
    return await (await fetch(this.#control, { method: "POST", body })).json();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child[Symbol.asyncDispose]();
  }
}
