/**
 * Tells a conversation when the run that it waits for has ended, waits for the user, or is paused.
 *
 * A watcher belongs to its node, so it goes on while its conversation sleeps or after that has
 * moved. If the node is lost, the conversation's timer starts another one.
 *
 * @module
 */

import { hasEnded, runEvents } from "../../client/chat/run_events.ts";
import { startInBackground } from "../../service/run_outside_call.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import { isPausedAndCancelled, waitsForUser } from "./answer_run.ts";
import type { ChatParts } from "./conversation.ts";
import { retryInterrupted, runSource, systemOf } from "./node_calls.ts";

interface Watcher {
  readonly parts: ChatParts;
  readonly key: readonly string[];
  readonly answerId: string;
  readonly ending: AbortController;
}

/** Each node has one. It has at most one watcher for each chat, which ends with its run. */
export class RunWatchers {
  readonly #services: ServiceHost;
  readonly #watchers = new Map<string, Watcher>();

  constructor(services: ServiceHost) {
    this.#services = services;
  }

  /** Sets the answer whose run is watched for a chat, or none. */
  watch(parts: ChatParts, key: readonly string[], answerId: string | undefined): void {
    const name = JSON.stringify([parts.runs.name, ...key]);
    const current = this.#watchers.get(name);
    if (current?.answerId === answerId) return;
    current?.ending.abort();
    this.#watchers.delete(name);
    if (answerId === undefined) return;
    const watcher = { parts, key, answerId, ending: new AbortController() };
    const forget = () => {
      if (this.#watchers.get(name) === watcher) this.#watchers.delete(name);
    };
    this.#watchers.set(name, watcher);
    startInBackground(() => this.#tell(watcher, forget).catch(forget)); // the timer takes over
  }

  async #tell({ parts, key, answerId, ending }: Watcher, forget: () => void): Promise<void> {
    const services = this.#services;
    const signal = AbortSignal.any([ending.signal, parts.disposed, services.draining]);
    const run = parts.runs.at([...key, answerId], systemOf(services));
    const conversation = parts.conversations.at(key, systemOf(services));
    const source = runSource(services, run, { signal, mayWait: () => true });
    for await (const event of runEvents(source, Infinity)) {
      if (event.kind !== "progress") continue;
      const { progress } = event;
      const isOver = hasEnded(progress);
      if (!isOver && !waitsForUser(progress) && !isPausedAndCancelled(progress)) continue;
      if (isOver) forget(); // a retry may reopen the run, which then needs a new watcher
      const seen = { answerId, state: progress.state };
      await retryInterrupted(services, () => conversation.advance(seen));
    }
  }
}
