/**
 * The entity of one run: it answers the calls, and loads the journal for those that change the run.
 *
 * @module
 */

import type { Envelope } from "../../actor/calls/envelope.ts";
import { currentEnvelope } from "../../actor/current_call.ts";
import { attachSideWork, type SideWork } from "../../entity/workflow_support.ts";
import { isPulsingError } from "../../errors.ts";
import { checkArgument, list, nonEmptyText } from "../../options.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import { randomId } from "../../world/random.ts";
import { NodeAttempts } from "../attempt/node_attempts.ts";
import type { AttemptId, Receipt, Report } from "../attempt/reports.ts";
import {
  type ChildCommand,
  type ChildEnd,
  type ChildId,
  childKey,
  type CommandAnswer,
  type ParentLink,
} from "../children/child_commands.ts";
import {
  cancelled,
  deleted,
  ended,
  hasUnsent,
  hostsTooOld,
  MAX_EVENT_TEXT,
  MAX_EVENTS,
  MAX_INBOX_BYTES,
  mayBeUndone,
  needsUpgrade,
  tooLongEventText,
  tooManyEvents,
  wrongState,
} from "../errors.ts";
import type { Outcome } from "../execution/run_end.ts";
import { isCancel } from "../journal/child_table.ts";
import { type Entry, History } from "../journal/history.ts";
import { Journal } from "../journal/journal.ts";
import {
  type JournalRecord,
  type StoredOutput,
  withoutValues,
} from "../journal/journal_records.ts";
import { keyOfRun } from "../limits/concurrency.ts";
import type { RunTicket, StoredRunSlot } from "../limits/tickets.ts";
import { type RunEnvironment, runEnvironment } from "../run_environment.ts";
import type { OutputEvent, RunStatus, StepStatus, WorkflowDefinition } from "../workflow_types.ts";
import { LoadedRun, type RunOwner } from "./loaded_run.ts";
import { obey } from "./obeying.ts";
import { hasEnded, type RunFields, TIMER } from "./run_fields.ts";
import { withValues } from "./status_values.ts";

/** A larger result is read from the storage each time, so that awake runs stay small. */
const MAX_KEPT_END_BYTES = 4_096;

/** Whether `cancel` or `retry` was called with `force`. */
type ForceMode = "usual" | "forced";

/** What the first record has from the caller or the parent. */
type Start = Pick<JournalRecord & { kind: "start" }, "args" | "user" | "traceparent">;

/** Made in `onStart`. It reads the journal and runs the workflow only when there is a reason to. */
export class RunKeeper implements RunOwner, SideWork {
  readonly env: RunEnvironment;
  readonly fields: RunFields;
  readonly readers: Set<Envelope> = new Set();
  #run: LoadedRun | undefined = undefined;
  /** The last record of a run that has ended here, if it is small. It saves `result` a read. */
  #end: { readonly record: JournalRecord; readonly length: number } | undefined = undefined;
  /** What `status` has read so far. */
  #stored: History | undefined = undefined;
  #isMoving = false;
  /** Ends the last wait of {@link unlessMoving}. */
  #onMove: (() => void) | undefined = undefined;

  constructor(fields: RunFields, definition: WorkflowDefinition) {
    const entity = attachSideWork(this);
    this.env = runEnvironment(entity, definition);
    this.fields = fields;
    entity.beforeHostEnds(finisherOf(entity.services, definition.name));
  }

  get isBusy(): boolean {
    return this.#run?.isBusy === true || this.#keepsKey;
  }

  get idleFactor(): number {
    return this.#run?.relations?.children.idleFactor ?? 1;
  }

  start(args: unknown[]): boolean {
    if (this.fields.state.state !== "not-started") return false;
    const { services, values, label } = this.env;
    const start = {
      args: values.encode(checkArgument("args", args, list), `the arguments of ${label}`),
      user: currentEnvelope()?.userJson,
      traceparent: services.observer()?.traceparent,
    };
    this.#create(start, this.#firstSlot(() => args)).begin();
    return true;
  }

  /** The command of a parent. */
  obey(command: ChildCommand): Promise<CommandAnswer> {
    return obey(this, command);
  }

  /** In a call: resolves with an answer, or with `undefined` as soon as the key begins to move. */
  unlessMoving<T>(answer: Promise<T>): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      this.#onMove = () => resolve(undefined);
      if (this.#isMoving) this.#onMove();
      answer.then(resolve, reject);
    });
  }

  /** A child that is cancelled before its start is stored too, so that no late command starts it. */
  startChild(command: ChildCommand & Start, link: ParentLink): CommandAnswer {
    const { state } = this.fields;
    const { values, label } = this.env;
    let slot: StoredRunSlot | undefined;
    try {
      if (this.env.entity.hasOlderHosts) throw hostsTooOld("start a child of", this.env.workflow);
      values.checkSize(command.args, `the arguments of ${label}`);
      if (!isCancel(command.wish)) slot = this.#firstSlot(() => values.decode(command.args));
    } catch (error) {
      return { refusal: values.encodeError(error) };
    }
    state.parent = command.parent;
    state.link = link;
    const run = this.#create(command, slot);
    if (isCancel(command.wish)) {
      run.journal.add({ kind: "cancel" });
      run.end({ outcome: { error: cancelled(label) } });
      run.resume();
    } else run.begin();
    return "accepted";
  }

  /** Lets the run report to a new round of its parent. */
  async relink(link: ParentLink): Promise<void> {
    const run = await this.#load("continue");
    run.relations?.parent?.follow(link);
    this.#keep(run).resume();
  }

  /** When the run was cancelled; `undefined` if it was not, or is not open. */
  async openCancelledAt(): Promise<number | undefined> {
    const { state } = this.fields;
    if (state.state === "not-started" || hasEnded(state)) return undefined;
    return (await this.#load("continue")).journal.history.cancelled?.at;
  }

  /** Tells a child for each command whether it still holds. */
  async confirmOrders(
    commands: readonly (ChildId & Pick<ChildCommand, "wish">)[],
  ): Promise<boolean[]> {
    const isStarted = this.fields.state.state !== "not-started";
    const children = isStarted ? (await this.#load("ask")).relations?.children : undefined;
    return commands.map((command) => children?.confirms(command) === true);
  }

  /** A run that has ended ignores its children. After a retry it asks them again. */
  async takeChildEnds(ends: readonly ChildEnd[]): Promise<void> {
    const { state } = this.fields;
    if (state.state === "not-started" || hasEnded(state)) return;
    const run = await this.#load("report to");
    for (const end of ends) run.relations?.children.takeEnd(end);
    this.#keep(run).resume();
  }

  /** Takes a slot, and returns whether the run has that ticket. If not, the limiter takes it back. */
  async grant({ uid, number }: RunTicket): Promise<boolean> {
    const { slot } = this.fields.state;
    if (slot?.number !== number || slot.phase === "free") return false;
    const run = await this.#load("continue");
    if (run.journal.history.start?.uid !== uid) return false;
    if (slot.phase === "held") return true;
    const isFirst = run.awaitsFirstSlot;
    run.relations?.slot?.accept(number);
    if (isFirst && run.journal.history.end === undefined) this.#keep(run).begin();
    else this.#keep(run).resume();
    return true;
  }

  async send(name: string, value: unknown, id: string | undefined): Promise<void> {
    const run = await this.#load("send to");
    const { history } = run.journal;
    if (id !== undefined && history.eventIds.has(id)) return;
    if (history.end !== undefined) {
      throw wrongState("send to", this.env.label, `it has ended as "${history.end.state}"`);
    }
    // Events of other names must not lock out the one that would let the run go on.
    const isAwaited = () => !history.inbox.has(name) && history.waitingFor.includes(name);
    if (history.inboxSize >= MAX_EVENTS && !isAwaited()) throw tooManyEvents(this.env.label);
    checkArgument("name", name, nonEmptyText);
    if (Math.max(name.length, id?.length ?? 0) > MAX_EVENT_TEXT) {
      throw tooLongEventText(this.env.label);
    }
    const bytes = this.env.values.encode(value, `event "${name}"`);
    if (history.inboxBytes + bytes.length > MAX_INBOX_BYTES && !isAwaited()) {
      throw tooManyEvents(this.env.label, "1 GiB of");
    }
    run.journal.add({ kind: "event", name, value: bytes, id });
    this.#keep(run).resume();
  }

  async cancel(mode: ForceMode): Promise<void> {
    if (hasEnded(this.fields.state)) return;
    const run = await this.#load("cancel");
    const { cancel, end } = run.journal.history;
    if (end !== undefined || (cancel !== undefined && mode === "usual")) return;
    if (cancel === undefined) run.journal.add({ kind: "cancel" });
    const outcome = { error: cancelled(this.env.label) };
    if (mode === "forced") run.end({ outcome, isForced: true });
    else if (run.awaitsFirstSlot) run.end({ outcome }); // it has nothing to clean up
    this.#keep(run).resume();
  }

  /** @param link Given if the parent asks for it. */
  async retry(mode: ForceMode, link?: ParentLink): Promise<void> {
    const { label, entity } = this.env;
    const { state } = this.fields.state;
    if (state !== "failed") throw wrongState("retry", label, `it is "${state}", not "failed"`);
    if (mode === "forced" && entity.hasOlderHosts) throw needsUpgrade("retry", label);
    this.#run?.unload(); // it has dropped the values of its steps
    const run = await this.#load("retry");
    const { journal } = run;
    const { culprit = "" } = journal.history.end ?? {};
    const later = journal.history.stepsBegunAfter(culprit);
    if (mode === "forced") {
      entity.useLatestVersion(); // version 0.2.0 would take forgotten steps for done
      for (const step of later) journal.add({ kind: "forgotten", step });
      journal.add({ kind: "retry", isForced: true });
    } else {
      const [first] = later;
      if (first) throw mayBeUndone(label, `step "${first}" has begun after "${culprit}" failed`);
      journal.add({ kind: "retry" });
    }
    if (link !== undefined) run.relations?.parent?.follow(link);
    this.#keep(run).resume();
  }

  /** The method of the timer. */
  async wake(): Promise<void> {
    const { state } = this.fields;
    const hasWork = !hasEnded(state) || state.hasUnsent;
    if (hasWork) return this.#keep(await this.#load("wake")).onTimer();
    const expiresAt = (state.endedAt ?? 0) + this.env.definition.keepMs; // the option may have changed
    if (expiresAt <= this.env.services.clock.wallTime()) this.env.entity.delete();
    else this.env.entity.setTimer(TIMER, expiresAt);
  }

  /** Takes the output and the outcome of an attempt that another instance began. */
  async report(report: Report): Promise<Receipt> {
    const { state } = this.fields;
    if (state.state === "not-started") return { kind: "over", reason: deleted(this.env.label) };
    if (hasEnded(state)) {
      const reasonFor = state.state === "cancelled" ? cancelled : ended;
      return { kind: "over", reason: reasonFor(this.env.label) };
    }
    const run = this.#keep(await this.#load("report to"));
    const receipt = await run.attempts.take(report);
    run.resume();
    return receipt;
  }

  async watchAttempt(id: AttemptId): Promise<void> {
    const { signal } = currentEnvelope() as Envelope; // a stream of the entity runs
    await this.#run?.attempts.watch(id, signal);
  }

  async status(lastSteps: number | undefined, detail?: "values"): Promise<RunStatus> {
    this.#stored ??= new History();
    const history = this.#stored;
    // The summary and the lengths are read before any await, so they belong to one write.
    const { state, startedAt, endedAt, parent } = this.fields.state;
    const outputLength = this.fields.emitted.length;
    await this.#catchUp(history, withoutValues);
    const entries = [...history.entries.values()];
    const shown = entries.slice(Math.max(0, entries.length - (lastSteps ?? Infinity)));
    const status: RunStatus = {
      state,
      steps: shown.map((entry) => this.#describe(history, entry)),
      stepCount: entries.length,
      waitingFor: history.waitingFor,
      ...(history.inboxSize > 0 && { untaken: [...history.inbox.keys()] }),
      outputLength,
      ...(parent !== undefined && { parent }),
      ...(startedAt !== undefined && { startedAt }),
      ...(history.cancelled !== undefined && { cancelledAt: history.cancelled.at }),
      ...(endedAt !== undefined && { endedAt }),
      ...(history.end?.culprit !== undefined && { failedStep: history.end.culprit }),
      ...(history.end?.error && { error: history.end.error.message }),
    };
    return detail === "values"
      ? await withValues(status, history, { fields: this.fields, values: this.env.values })
      : status;
  }

  async *output(from: number): AsyncGenerator<OutputEvent> {
    let index = from;
    for await (const event of this.#follow("read the output of", from)) {
      const { step } = event;
      if (event.kind === "retry") yield { kind: "retry", index, step };
      else if (event.kind === "child") {
        yield { ...event, index, id: childKey(this.env.entity.key, step) };
      } else yield { kind: "item", index, step, value: this.env.values.decode(event.value) };
      index++;
    }
  }

  async result(): Promise<Outcome> {
    for (;;) {
      await this.#follow("await", Infinity).next();
      const { journal } = this.fields;
      const last = this.#end?.length === journal.length ? this.#end.record : await journal.at(-1);
      if (last?.kind !== "end") continue; // `retry` has come between
      if (last.error === undefined) return { value: this.env.values.decode(last.value) };
      return { error: this.env.values.decode(last.error.bytes), fields: last.error.fields };
    }
  }

  finish(): Promise<void> | undefined {
    this.#isMoving = true;
    this.#onMove?.();
    if (!this.#keepsKey) return this.#run?.finish();
    return this.env.services.service(NodeAttempts).whenRunClosed(this.env.label).then(() =>
      this.finish()
    );
  }

  /** A run that others depend on is ended first, and deleted only when they have been told. */
  beforeDelete(): Promise<void> | undefined {
    return this.env.entity.hasLatestVersion ? this.#endBeforeDelete() : undefined;
  }

  stop(): void {
    if (this.env.entity.isDeleted) this.#run?.attempts.abortAll(() => deleted(this.env.label));
    this.#run?.stop();
  }

  unload(): void {
    const { end: record, length = 0 } = this.#run?.journal.history ?? {};
    const bytes = record?.value ?? record?.error?.bytes;
    const isSmall = bytes !== undefined && bytes.length <= MAX_KEPT_END_BYTES;
    this.#end = record && isSmall ? { record, length } : undefined;
    this.#run = undefined;
  }

  /** A last host that is leaving serves a run for as long as it has attempts of that run. */
  get #keepsKey(): boolean {
    return this.env.entity.isLastHost &&
      this.env.services.service(NodeAttempts).hasRun(this.env.label);
  }

  #create({ args, user, traceparent }: Start, slot: StoredRunSlot | undefined): LoadedRun {
    const { fields: { state } } = this;
    const { services, workflow } = this.env;
    const journal = new Journal(services.clock, 0);
    journal.add({ kind: "start", uid: randomId(services.random), args, user, traceparent });
    state.startedAt = services.clock.wallTime();
    if (slot !== undefined) state.slot = slot;
    services.observer()?.countRun({ kind: "run", workflow, state: "started", durationMs: 0 });
    return this.#keep(new LoadedRun(this.env, journal, this));
  }

  /** The first ticket of a run; `undefined` if the workflow has no limits. */
  #firstSlot(readArgs: () => unknown): StoredRunSlot | undefined {
    const { entity, label, definition: { concurrency } } = this.env;
    if (concurrency === undefined) return undefined;
    if (entity.hasOlderHosts) throw hostsTooOld("limit the runs of", this.env.workflow);
    const args = readArgs() as unknown[]; // `start` or the parent has checked it
    const key = keyOfRun(concurrency, { id: entity.key, args, label });
    const since = this.env.services.clock.wallTime();
    return { key, number: 1, since, phase: "queued", isTold: false };
  }

  async #endBeforeDelete(): Promise<void> {
    const { label } = this.env;
    if (!hasEnded(this.fields.state)) {
      const run = await this.#load("delete").catch((error) => {
        if (isPulsingError(error) && error.retryable) throw error;
      });
      if (run?.relations === undefined) return; // nobody depends on it, or its journal is damaged
      run.attempts.abortAll(() => deleted(label));
      if (run.journal.history.end === undefined) {
        run.journal.add({ kind: "cancel" });
        run.end({ outcome: { error: cancelled(label) } });
      }
      this.#keep(run).resume();
    }
    if (!this.fields.state.hasUnsent) return;
    await this.env.entity.save();
    throw hasUnsent(label);
  }

  #describe(history: History, entry: Entry): StepStatus {
    const status = history.describe(entry);
    const child = entry.kind === "child" ? history.children?.get(entry.step) : undefined;
    if (child === undefined) return status;
    return { ...status, workflow: child.workflow, id: childKey(this.env.entity.key, entry.step) };
  }

  /** The run, with all that is stored. A call that changes it has to {@link #keep} it. */
  async #load(verb: string): Promise<LoadedRun> {
    if (this.#run !== undefined) return this.#run;
    this.#checkStarted(verb);
    const journal = new Journal(this.env.services.clock, this.fields.emitted.length);
    await this.#catchUp(journal.history, (record) => record);
    return new LoadedRun(this.env, journal, this);
  }

  #keep(run: LoadedRun): LoadedRun {
    this.#run = run;
    return run;
  }

  /** Applies the records that a history lacks. Several callers may do so at once. */
  async #catchUp(
    history: History,
    convert: (record: JournalRecord) => JournalRecord,
  ): Promise<void> {
    const { journal } = this.fields;
    let from = history.length;
    for await (const page of this.env.entity.pages(journal, from, journal.length)) {
      for (const record of page.slice(history.length - from)) history.apply(convert(record));
      from += page.length;
    }
  }

  /** The stored output from an index on, until the run has ended. */
  async *#follow(verb: string, from: number): AsyncGenerator<StoredOutput> {
    this.#checkStarted(verb);
    const { fields } = this;
    const { entity } = this.env;
    const reader = currentEnvelope() as Envelope; // a stream of the entity runs
    this.readers.add(reader);
    try {
      yield* entity.followUntil(fields.emitted, from, () => hasEnded(fields.state));
    } finally {
      this.readers.delete(reader);
    }
  }

  #checkStarted(verb: string): void {
    if (this.fields.state.state !== "not-started") return;
    const why = "it has not been started or was deleted, await start() first";
    throw wrongState(verb, this.env.label, why);
  }
}

/** Made apart from any keeper, since the host keeps it for longer. */
function finisherOf(services: ServiceHost, workflow: string): () => Promise<void> {
  return () => services.service(NodeAttempts).finish(workflow);
}
