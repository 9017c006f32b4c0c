/**
 * The entity of one run: it answers calls, writes the journal, and sees to it that the run goes on.
 *
 * One stored timer brings a run back. For a run that waits, it is the next time of a sleep or a
 * timeout. For one that works it is a lease, which the instance keeps moving ahead. It comes due
 * only if the instance is gone, and then wakes the run on the node that has its key.
 *
 * @module
 */

import { Envelope } from "../../actor/calls/envelope.ts";
import { TraceChain } from "../../actor/calls/trace_chain.ts";
import { currentEnvelope, outsideCalls } from "../../actor/current_call.ts";
import type { EntityKey } from "../../actor/entity_context.ts";
import type { StoredList } from "../../entity/stored_collections.ts";
import {
  attachSideWork,
  type EntityInstance,
  type SideWork,
} from "../../entity/workflow_support.ts";
import { checkArgument, list, nonEmptyText } from "../../options.ts";
import { SHUTDOWN_SHARE } from "../../service/retry_policy.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import { endsWithin, type Timer } from "../../world/clock.ts";
import type { LogFields } from "../../world/logger.ts";
import { randomId } from "../../world/random.ts";
import type { OutputEvent, RunState, RunStatus, WorkflowDefinition } from "../workflow_types.ts";
import {
  cancelled,
  leftNode,
  MAX_EVENT_TEXT,
  MAX_EVENTS,
  tooLongEventText,
  tooManyEvents,
  wrongState,
} from "./errors.ts";
import { Execution } from "./execution.ts";
import { History } from "./history.ts";
import { Journal } from "./journal.ts";
import { type JournalRecord, type StoredOutput, withoutValues } from "./journal_records.ts";
import type { Outcome } from "./run_end.ts";
import type { RunHome } from "./run_home.ts";
import type { Step } from "./step.ts";
import { WARNINGS } from "./warnings.ts";

/** A run continues at most this long after its node has died, if its key has a new owner by then. */
const LEASE_MS = 4_000;
const RENEW_MS = 1_500;
/** How long steps may go on when their key moves. Calls to the run wait meanwhile. */
const MOVE_MS = 2_000;
/** The name of the stored timer, and of its method. */
const TIMER = "wake";
/** The latest time that a `Date` can have. */
const LAST_DATE = 8.64e15;

/** The `state` of the entity: what can be known about a run without waking it. */
export interface RunSummary {
  state: RunState;
  startedAt?: number;
  endedAt?: number | undefined;
}

/** The stored fields of the entity. */
interface RunFields {
  readonly state: RunSummary;
  readonly journal: StoredList<JournalRecord>;
  readonly emitted: StoredList<StoredOutput>;
}

/** Made in `onStart`. It reads the journal and runs the workflow only when there is a reason to. */
export class RunKeeper implements RunHome, SideWork {
  readonly services: ServiceHost;
  readonly definition: WorkflowDefinition;
  readonly id: EntityKey;
  readonly label: string;
  readonly #entity: EntityInstance;
  readonly #fields: RunFields;
  #journal: Journal | undefined = undefined;
  #execution: Execution | undefined = undefined;
  /** What `status` has read so far. */
  #stored: History | undefined = undefined;
  /** The time of the stored timer, if this instance has set it. */
  #wakeAt: number | undefined = undefined;
  #renewal: Timer | undefined = undefined;
  #leaving: Promise<void> | undefined = undefined;
  #hasLeft = false;

  constructor(fields: RunFields, definition: WorkflowDefinition) {
    const entity = attachSideWork(this);
    this.#entity = entity;
    this.#fields = fields;
    this.definition = definition;
    this.services = entity.services;
    this.id = entity.key;
    this.label = `run ${JSON.stringify(entity.key)} of workflow "${definition.name}"`;
    this.#hasLeft = entity.hasMoved || this.services.draining.aborted;
  }

  get isBusy(): boolean {
    return !this.#hasLeft && (this.#leaving !== undefined || this.#execution?.isActive === true);
  }

  start(args: unknown[]): boolean {
    const { state } = this.#fields;
    if (state.state !== "not-started") return false;
    const { random, clock } = this.services;
    const journal = new Journal(this.#entity.codec, clock);
    journal.add({
      kind: "start",
      uid: randomId(random),
      args: journal.encode(checkArgument("args", args, list), `the arguments of ${this.label}`),
      user: currentEnvelope()?.userJson,
      traceparent: this.services.observer()?.traceparent,
    });
    state.startedAt = clock.wallTime();
    const workflow = this.definition.name;
    this.services.observer()?.countRun({ kind: "run", workflow, state: "started", durationMs: 0 });
    this.#goOn(journal);
    return true;
  }

  async send(name: string, value: unknown, id: string | undefined): Promise<void> {
    const journal = await this.#load("send to");
    const { eventIds, end, inboxSize, inbox } = journal.history;
    if (id !== undefined && eventIds.has(id)) return;
    if (end !== undefined) {
      throw wrongState("send to", this.label, `it has ended as "${end.state}"`);
    }
    // Events of other names must not lock out the one that would let the run go on.
    const isAwaited = () => !inbox.has(name) && journal.history.waitingFor.includes(name);
    if (inboxSize >= MAX_EVENTS && !isAwaited()) throw tooManyEvents(this.label);
    checkArgument("name", name, nonEmptyText);
    if (Math.max(name.length, id?.length ?? 0) > MAX_EVENT_TEXT) throw tooLongEventText(this.label);
    journal.add({ kind: "event", name, value: journal.encode(value, `event "${name}"`), id });
    this.#goOn(journal);
  }

  async cancel(): Promise<void> {
    if (hasEnded(this.#fields.state)) return;
    const journal = await this.#load("cancel");
    if (journal.history.cancel !== undefined || journal.history.end !== undefined) return;
    journal.add({ kind: "cancel" });
    this.#goOn(journal);
  }

  async retry(): Promise<void> {
    const { state } = this.#fields.state;
    if (state !== "failed") throw wrongState("retry", this.label, `it is "${state}", not "failed"`);
    const journal = await this.#load("retry");
    const { culprit } = journal.history.end ?? {};
    const later = journal.history.begunAfter(culprit);
    if (later !== undefined) {
      const why =
        `step "${later}" has begun after "${culprit}" failed and may have undone earlier steps`;
      throw wrongState("retry", this.label, `${why}, start a new run`);
    }
    journal.add({ kind: "retry" });
    this.#goOn(journal);
  }

  /** The method of the timer. */
  async wake(): Promise<void> {
    const { state } = this.#fields;
    this.#wakeAt = undefined;
    if (!hasEnded(state)) return this.#goOn(await this.#load("wake"));
    const expiresAt = (state.endedAt ?? 0) + this.definition.keepMs; // the option may have changed
    if (expiresAt <= this.services.clock.wallTime()) this.#entity.delete();
    else this.#setTimer(expiresAt);
  }

  async status(lastSteps: number = Infinity): Promise<RunStatus> {
    const { journal, emitted } = this.#fields;
    this.#stored ??= new History();
    const history = this.#stored;
    // The summary and the lengths are read before any await, so they belong to one write.
    const { state, startedAt, endedAt } = this.#fields.state;
    const { length } = journal;
    const outputLength = emitted.length;
    await catchUp(history, journal, length, withoutValues);
    const entries = [...history.entries.values()];
    const shown = entries.slice(Math.max(0, entries.length - lastSteps));
    return {
      state,
      steps: shown.map((entry) => history.describe(entry)),
      stepCount: entries.length,
      waitingFor: history.waitingFor,
      ...(history.inboxSize > 0 && { untaken: [...history.inbox.keys()] }),
      outputLength,
      ...(startedAt !== undefined && { startedAt }),
      ...(endedAt !== undefined && { endedAt }),
      ...(history.end?.error && { error: history.end.error.message }),
    };
  }

  async *output(from: number): AsyncGenerator<OutputEvent> {
    let index = from;
    for await (const event of this.#follow("read the output of", from)) {
      const { step } = event;
      if (event.kind === "retry") yield { kind: "retry", index, step };
      else yield { kind: "item", index, step, value: this.#decode(event.value) };
      index++;
    }
  }

  async result(): Promise<Outcome> {
    for (;;) {
      await this.#follow("await", Infinity).next();
      const last = await this.#fields.journal.at(-1);
      if (last?.kind !== "end") continue; // `retry` has come between
      return last.error
        ? { error: this.#decode(last.error.bytes) }
        : { value: this.#decode(last.value) };
    }
  }

  /** Lets the running steps finish for a while, and leaves the run to the next instance. */
  finish(): Promise<void> | undefined {
    if (!this.isBusy) {
      this.stop();
      return undefined;
    }
    this.#leaving ??= outsideCalls(() => this.#leave());
    return this.#leaving;
  }

  stop(): void {
    this.#hasLeft = true;
    this.#renewal?.cancel();
    this.#execution?.stop(() => leftNode(this.label));
    this.#execution = undefined;
  }

  envelopeFor({ history: { start } }: Journal, step?: Step): Envelope {
    const envelope = new Envelope(step?.id, step);
    this.#entity.adopt(envelope);
    if (start?.user !== undefined) envelope.chain = new TraceChain(undefined, start.user);
    if (step !== undefined) envelope.allowCancel();
    return envelope;
  }

  warn(message: string, fields?: LogFields): void {
    this.#entity.warn(message, fields);
  }

  async write(): Promise<boolean> {
    const journal = this.#journal;
    if (journal === undefined) return true;
    try {
      await this.#entity.turn(this.envelopeFor(journal), () => this.#store());
      return true;
    } catch (error) {
      this.stop();
      if (!this.#entity.canStore) return false; // the entity has logged why
      this.warn("a run cannot be stored", { error });
      this.#entity.fail();
      return false;
    }
  }

  async #leave(): Promise<void> {
    const { clock, limits, draining } = this.services;
    const execution = this.#execution as Execution; // it is busy
    const graceMs = draining.aborted ? SHUTDOWN_SHARE * limits.shutdownTimeoutMs : MOVE_MS;
    const drained = execution.drain();
    if (!await endsWithin(clock, drained, graceMs)) execution.interrupt(leftNode(this.label));
    await drained;
    this.stop();
    await this.write();
  }

  /** The journal, with all that is stored. */
  async #load(verb: string): Promise<Journal> {
    if (this.#journal !== undefined) return this.#journal;
    this.#checkStarted(verb);
    const journal = new Journal(this.#entity.codec, this.services.clock);
    await catchUp(journal.history, this.#fields.journal, this.#fields.journal.length);
    return journal;
  }

  /** Lets the run act on what the running call has added to the journal, and stores that. */
  #goOn(journal: Journal): void {
    this.#journal = journal;
    if (!this.#hasLeft && journal.history.end === undefined) {
      this.#execution ??= new Execution(this, journal);
      this.#execution.wake();
    }
    this.#store();
  }

  /** Runs in a turn of the entity, and puts all that is new into its write. */
  #store(): void {
    const { state, journal: records, emitted } = this.#fields;
    const journal = this.#journal;
    if (journal === undefined) return;
    for (const record of journal.records.splice(0)) records.push(record);
    for (const event of journal.output.splice(0)) emitted.push(event);
    const { end } = journal.history;
    state.state = end?.state ?? (this.#execution?.isWaiting ? "waiting" : "running");
    if (state.endedAt !== end?.at) state.endedAt = end?.at;
    if (end !== undefined) {
      this.#journal = undefined;
      this.#execution = undefined;
    }
    this.#setTimer(end === undefined ? this.#nextWake() : end.at + this.definition.keepMs);
    if (this.#execution?.isActive) return this.#renewLater();
    this.#renewal?.cancel();
    this.#renewal = undefined;
  }

  /**
   * When the stored timer should wake the run next.
   *
   * The result differs from the time of a timer that is running now, since the entity removes that one.
   */
  #nextWake(): number {
    const execution = this.#execution;
    const now = this.services.clock.wallTime();
    if (execution === undefined) return now + 1;
    if (!execution.isActive) return execution.dueAt;
    const leftMs = (this.#wakeAt ?? 0) - now;
    const isFresh = leftMs > LEASE_MS - RENEW_MS / 2 && leftMs <= LEASE_MS;
    const lease = now + (isFresh ? leftMs : LEASE_MS);
    return execution.dueAt > now ? Math.min(lease, execution.dueAt) : lease;
  }

  #setTimer(at: number): void {
    if (at === this.#wakeAt) return;
    this.#entity.setTimer(TIMER, at > LAST_DATE ? undefined : at);
    this.#wakeAt = at;
  }

  #renewLater(): void {
    const renew = () => {
      const execution = this.#execution;
      this.#renewal = undefined;
      if (execution?.awaitsOutside && this.#journal?.history.cancel === "asked") {
        return execution.abandon(cancelled(this.label));
      }
      if (execution?.awaitsOutside) this.warn(WARNINGS.awaitOutside);
      if (execution?.isActive) execution.wake();
    };
    this.#renewal ??= outsideCalls(() => this.services.clock.setTimer(renew, RENEW_MS));
  }

  /** The stored output from an index on, until the run has ended. */
  #follow(verb: string, from: number): AsyncIterator<StoredOutput> & AsyncIterable<StoredOutput> {
    this.#checkStarted(verb);
    return this.#entity.followUntil(this.#fields.emitted, from, () => hasEnded(this.#fields.state));
  }

  #checkStarted(verb: string): void {
    if (this.#fields.state.state !== "not-started") return;
    throw wrongState(
      verb,
      this.label,
      "it has not been started or was deleted, await start() first",
    );
  }

  #decode(bytes: Uint8Array | undefined): unknown {
    return bytes && this.#entity.codec.decode(bytes.slice());
  }
}

function hasEnded({ state }: RunSummary): boolean {
  return state === "done" || state === "failed" || state === "cancelled";
}

/** Applies the records that a history lacks. Several callers may do so at once. */
async function catchUp(
  history: History,
  journal: StoredList<JournalRecord>,
  length: number,
  convert = (record: JournalRecord) => record,
) {
  while (history.length < length) {
    const from = history.length;
    const page = await journal.slice(from, Math.min(length, from + 1_024));
    if (page.length === 0) return; // the run was deleted after its key had moved
    for (const record of page.slice(history.length - from)) history.apply(convert(record));
  }
}
