/**
 * Each workflow run is an entity, and `RunKeeper` answers the calls that change it: `start`,
 * `send`, `cancel` and `retry`, the stored timer, and the messages from its parent, its children,
 * its running steps and its limits. `RunReader` answers the calls for its status and output.
 *
 * An entity that wakes does not load its journal. `#change` loads the journal, and keeps the run in
 * memory if the call has changed it. `loaded_run.ts` says when the run is then replayed, stored and
 * unloaded.
 *
 * A _slot_ is the permission to work under `concurrency`, and a _ticket_ is a request for one. A
 * _permit_ bounds how many runs a node loads at once. The _lease_ is the stored heartbeat of a
 * working run. It is _foreign_ if a _replica_ holds it, a process that uses the same storage from
 * outside of this cluster.
 *
 * To its entity the keeper is `SideWork`: work that goes on between calls, and that must be handed
 * over when another node becomes the run's owner. A _wish_ is the state in which a parent wants this
 * run as its child.
 *
 * @module
 */

import type { Envelope } from "../../../actors/actor/calls/envelope.ts";
import { currentEnvelope } from "../../../actors/actor/current_call.ts";
import { NEW_RUN } from "../../entity/key.ts";
import { attachSideWork, type SideWork } from "../../entity/workflow_support.ts";
import { isPulsingError } from "../../../base/errors.ts";
import { checkArgument, list, oneOf } from "../../../base/options.ts";
import type { ServiceHost } from "../../../actors/system/services/service_host.ts";
import { randomId } from "../../../base/platform/random.ts";
import { needsRelease } from "../../../base/releases.ts";
import { NodeAttempts } from "../attempt/node_attempts.ts";
import type { AttemptId, Receipt, Report } from "../attempt/reports.ts";
import {
  type ChildCommand,
  type ChildEnd,
  type ChildId,
  childIdOf,
  type CommandAnswer,
  decideCommand,
  type ParentLink,
  repeatsDeletedChild,
} from "../children/child_commands.ts";
import {
  cancelled,
  childIsGone,
  childNeedsUpgrade,
  deleted,
  ended,
  hasUnsent,
  idIsTaken,
  wrongState,
} from "../errors.ts";
import { isCancel } from "../journal/child_table.ts";
import { Journal } from "../journal/journal.ts";
import type { JournalRecord } from "../journal/journal_records.ts";
import { keyOfRun } from "../limits/concurrency.ts";
import type { RunTicket, StoredRunSlot } from "../limits/tickets.ts";
import { callInBatch } from "../messages/run_calls.ts";
import type { CallAnswer, StepCall } from "../rates/rate_messages.ts";
import { takeCall } from "../rates/step_turn.ts";
import { type RunEnvironment, runEnvironment } from "../run_environment.ts";
import type { WorkflowDefinition } from "../workflow_types.ts";
import { foreignLease, type StoredLease } from "./lease.ts";
import { LoadPermits, type LoadReason, type ReturnPermit } from "./load_permits.ts";
import { LoadedRun } from "./loaded_run.ts";
import {
  acceptSlot,
  addEvent,
  cancelRun,
  type Change,
  followParent,
  type ForceMode,
  RESUME,
  UNCHANGED,
} from "./run_changes.ts";
import { type ConditionalChange, meetsCondition } from "./run_condition.ts";
import {
  checkStarted,
  firstIndexOf,
  hasEnded,
  isOpen,
  pauseOf,
  type RunFields,
  TIMER,
} from "./run_fields.ts";
import { RunReader } from "./run_reader.ts";
import { obstacleToRetryFrom, retryRun, retryRunFrom } from "./run_retries.ts";

/** The fields of a run's first record that come from its caller, parent or schedule. */
type Start = Pick<
  JournalRecord & { kind: "start" },
  "args" | "user" | "traceparent" | "plannedAt" | "callId"
>;

/** Identifies a call of `start` in all its tries. */
export interface StartCall {
  readonly id: string;
  /** The time of the first try, in milliseconds since 1970. */
  readonly at: number;
}

/** Serves one run in one instance of its entity, from `onStart` until `onStop`. */
export class RunKeeper implements SideWork {
  readonly reader: RunReader;
  readonly env: RunEnvironment;
  readonly fields: RunFields;
  /**
   * The stored lease at the time when the entity woke. The key slot reads `isForeign` during calls,
   * and a read of the state there would count as a late change.
   */
  readonly #leaseAtWake: StoredLease | undefined;
  /** The run in memory, from the first call that changes it until it is unloaded. */
  #run: LoadedRun | undefined = undefined;
  /** Gives back the permit with which the run was loaded. */
  #returnPermit: ReturnPermit | undefined = undefined;
  #isMoving = false;
  /** Ends the last wait of `#unlessMoving`. */
  #onMove: (() => void) | undefined = undefined;

  constructor(fields: RunFields, definition: WorkflowDefinition) {
    const entity = attachSideWork(this);
    this.env = runEnvironment(entity, definition);
    this.fields = fields;
    this.#leaseAtWake = fields.state.lease;
    this.reader = new RunReader(this.env, fields);
    entity.beforeHostEnds(finisherOf(entity.services, definition.name));
  }

  get isBusy(): boolean {
    return this.#run?.isBusy === true || this.#isLastHostWithAttempts;
  }

  get idleFactor(): number {
    return this.#run?.relations?.children.idleFactor ?? 1;
  }

  get isForeign(): boolean {
    return foreignLease(this.env.services, this.#leaseAtWake) !== "none";
  }

  get mayFence(): boolean {
    return this.#foreignLease === "fresh";
  }

  /**
   * Starts the run. Returns `false` if it has been started before.
   *
   * @param mark `NEW_RUN` if the call comes from `startNew`, whose caller has just made up the id.
   */
  start(args: unknown[], mark: unknown, origin: Pick<Start, "plannedAt" | "callId">): boolean {
    if (this.fields.state.state !== "not-started") return false;
    const { services, values, label } = this.env;
    const start = {
      args: values.encode(checkArgument("args", args, list), `the arguments of ${label}`),
      user: currentEnvelope()?.userJson,
      traceparent: services.observer()?.traceparent,
      ...origin,
    };
    const run = this.#create(start, this.#firstSlot(() => args));
    if (mark === NEW_RUN) run.beginWithAttempts();
    else run.begin();
    return true;
  }

  /**
   * Repeats a `start` whose answer was lost. Returns whether that call has started the run, now or
   * in an earlier try.
   *
   * Returns `undefined` if nobody can tell: the run may have ended and expired since the first try,
   * or its start has no call id, as when a host of 0.5.0 has stored it.
   */
  async startAgain(args: unknown[], { id, at }: StartCall): Promise<boolean | undefined> {
    const { state, journal } = this.fields;
    if (state.state === "not-started") {
      const mayHaveExpired = at + this.env.definition.keepMs <= this.env.services.clock.wallTime();
      return mayHaveExpired ? undefined : this.start(args, undefined, { callId: id });
    }
    const first = await journal.at(firstIndexOf(state));
    return first?.kind === "start" && first.callId !== undefined ? first.callId === id : undefined;
  }

  /**
   * Carries out the command of a parent, in the entity that has the child's id.
   *
   * This call waits for the parent, but no call of a parent ever waits for a child. The wait ends
   * when the key moves, since the next owner may be waiting for that key.
   */
  async obey(command: ChildCommand): Promise<CommandAnswer> {
    const { values, label } = this.env;
    const { link } = this.fields.state;
    const isKnown = link?.uid === command.uid && link.round === command.round;
    if (!isKnown) {
      // A command without arguments is for a child that has started, so that child is gone by now.
      // Usually it has reported its end before, and the parent ignores this refusal.
      if (command.args === undefined) return { refusal: values.encodeError(cancelled(label)) };
      const answer = await this.#becomeChild({ ...command, args: command.args });
      if (answer !== "accepted") return answer;
    } else if (isCancel(command.wish) && hasEnded(this.fields.state)) {
      // Report the child's end again. The parent lacks it, since a failed parent ignores such
      // reports.
      await this.#change("continue", (run) => followParent(run, { ...link, isReported: false }));
    }
    if (isCancel(command.wish)) await this.cancel(command.wish === "cancel" ? "usual" : "forced");
    return "accepted";
  }

  /**
   * Answers, for each command that a child has received from this run, whether it is still valid.
   */
  async confirmOrders(
    commands: readonly (ChildId & Pick<ChildCommand, "wish">)[],
  ): Promise<boolean[]> {
    const isStarted = this.fields.state.state !== "not-started";
    const children = isStarted ? (await this.#load("ask")).relations?.children : undefined;
    return commands.map((command) => children?.confirms(command) === true);
  }

  /**
   * Records the ends of children. A run that has ended ignores them, and asks again after a retry.
   */
  takeChildEnds(ends: readonly ChildEnd[]): Promise<void> {
    if (!isOpen(this.fields.state)) return Promise.resolve();
    return this.#changeAfterRenewal("report to", (run) => {
      for (const end of ends) run.relations?.children.takeEnd(end);
      return RESUME;
    }, "child-end");
  }

  /**
   * Accepts the limiter's grant of a slot, and returns whether the ticket is the run's current
   * ticket. If it is not, the limiter frees the slot.
   *
   * This call skips the entity's usual check that its state is current. Returning a refusal as a
   * promise makes the entity check that afterwards.
   */
  grant(ticket: RunTicket): boolean | Promise<boolean> {
    const { slot } = this.fields.state;
    if (slot?.number !== ticket.number || slot.phase === "free") return Promise.resolve(false);
    // A repeated grant must not interrupt another cluster. A later audit compares the `uid`.
    if (slot.phase === "held" && this.#foreignLease !== "none") return true;
    return this.#changeNow("continue", (run) => {
      const hasTicket = run.journal.history.start?.uid === ticket.uid;
      if (!hasTicket || slot.phase === "held") return { ...UNCHANGED, answer: hasTicket };
      return acceptSlot(run, ticket);
    });
  }

  /** Wakes the steps that are queued at a rate limit, because their turn has come. */
  callSteps(calls: readonly StepCall[]): Promise<CallAnswer[]> {
    if (!isOpen(this.fields.state)) return Promise.resolve(calls.map(() => "gone"));
    return this.#change("continue", (run) => {
      const answer = calls.map((call) => takeCall(run, call, this.#foreignLease !== "none"));
      const next = answer.includes("coming") ? "resume" : undefined;
      if (!this.env.entity.isHeld) return { next, answer };
      // During a hold, a step gives up its turn so that other workflows can use the rate limit. It
      // asks again as soon as the hold is lifted.
      return { next, answer: answer.map((one) => one === "coming" ? "gone" : one) };
    });
  }

  send(name: string, value: unknown, id: string | undefined): Promise<void> {
    return this.#changeAfterRenewal("send to", (run) => addEvent(run, { name, value, id }));
  }

  cancel(mode: ForceMode): Promise<void> {
    if (hasEnded(this.fields.state)) return Promise.resolve();
    return this.#change("cancel", (run) => cancelRun(run, mode));
  }

  /** Reopens a failed run, or tries a paused one again. */
  retry(mode: ForceMode): Promise<void> {
    const { state, hasContinued } = this.fields.state;
    if (state === "failed") return this.#reopen(mode, undefined);
    if (pauseOf(this.fields.state) !== undefined) {
      const next = mode === "forced" ? "tryByForce" : "tryAgain";
      return this.#change("retry", () => ({ next, answer: undefined }));
    }
    if (hasContinued) return Promise.resolve(); // the run's own timer has beaten the caller
    return Promise.reject(wrongState("retry", this.env.label, `it is "${state}", not "failed"`));
  }

  /** Reopens a failed or done run at one of its steps, for `retry({ from })`. */
  retryFrom(step: string, mode: ForceMode): Promise<void> {
    const obstacle = obstacleToRetryFrom(this.env, this.fields.state);
    if (obstacle) return Promise.reject(wrongState("retry", this.env.label, obstacle));
    this.#run?.unload(); // reload the results of steps, which were dropped from memory
    return this.#change("retry", (run) => retryRunFrom(run, step, mode));
  }

  /** Checks a condition and changes the run in one turn. Returns whether the condition was met. */
  async changeIf({ verb, force, condition }: ConditionalChange): Promise<boolean> {
    checkArgument("verb", verb, oneOf("retry", "cancel", "delete"));
    if (!meetsCondition(this.fields.state, condition)) return false;
    if (verb === "delete") {
      await this.beforeDelete();
      this.env.entity.delete();
    } else await this[verb](force ? "forced" : "usual");
    return true;
  }

  /**
   * Handles the stored timer: resumes a run that is open or has messages, or deletes it after
   * `keepMs`.
   */
  wake(): Promise<void> {
    const { state } = this.fields;
    const { definition, services, entity } = this.env;
    const hasWork = !hasEnded(state) || state.hasUnsent;
    if (hasWork) return this.#change("wake", () => ({ next: "onTimer", answer: undefined }));
    const expiresAt = (state.endedAt ?? 0) + definition.keepMs; // the option may have changed
    if (expiresAt <= services.clock.wallTime()) entity.delete();
    else entity.setTimer(TIMER, expiresAt);
    return Promise.resolve();
  }

  /** Clears the crashes in the lease of a node that is alive; see `interrupted_replay.ts`. */
  clearReplays(nodeId: string): void {
    const { state } = this.fields;
    if (this.#run !== undefined) return; // a loaded run stores its own lease
    if (state.lease?.nodeId === nodeId) state.lease = { ...state.lease, replays: 0 };
  }

  /**
   * Records the output and the outcome of a step's attempt that an earlier instance of the entity
   * began, as before the run moved.
   */
  report(report: Report): Promise<Receipt> {
    const { state } = this.fields;
    const take = (run: LoadedRun) => ({ ...RESUME, answer: run.attempts.take(report) });
    if (isOpen(state)) return this.#changeNow("report to", take);
    const endedAs = state.state === "cancelled" ? cancelled : ended;
    const reasonFor = hasEnded(state) ? endedAs : deleted;
    return Promise.resolve({ kind: "over", reason: reasonFor(this.env.label) });
  }

  async watchAttempt(id: AttemptId): Promise<void> {
    const { signal } = currentEnvelope() as Envelope; // a stream of the entity runs
    await this.#run?.attempts.watch(id, signal);
  }

  onHoldLifted(): void {
    this.#run?.onHoldLifted();
  }

  finish(): Promise<void> | undefined {
    this.#isMoving = true;
    this.#onMove?.();
    if (!this.#isLastHostWithAttempts) return this.#run?.finish();
    const { services, label } = this.env;
    return services.service(NodeAttempts).whenRunClosed(label).then(() => this.finish());
  }

  /**
   * Ends a run that has a parent, children or a slot, and refuses the delete until the run's
   * messages to them are delivered.
   */
  beforeDelete(): Promise<void> | undefined {
    return this.env.entity.hasRaisedVersion ? this.#endBeforeDelete() : undefined;
  }

  stop(): void {
    if (this.env.entity.isDeleted) this.#run?.attempts.abortAll(() => deleted(this.env.label));
    this.#run?.stop();
    this.#onMove?.();
    this.#returnPermit?.();
  }

  get #foreignLease() {
    return foreignLease(this.env.services, this.fields.state.lease);
  }

  /**
   * Whether this node is leaving, but keeps the run because no other host can take it and its steps
   * are still running here.
   */
  get #isLastHostWithAttempts(): boolean {
    const { entity, services, label } = this.env;
    return entity.isLastHost && services.service(NodeAttempts).hasRun(label);
  }

  /**
   * Like `#changeNow`, but first waits for a permit, unless the run is in memory or was working.
   */
  #change<Answer>(
    verb: string,
    change: (run: LoadedRun) => Change<Answer>,
    reason: LoadReason = "usual",
  ): Promise<Answer> {
    const changeNow = () => this.#changeNow(verb, change);
    const needsPermit = this.#run === undefined && this.fields.state.lease === undefined;
    return needsPermit ? this.#withPermit(reason, changeNow) : changeNow();
  }

  /**
   * Waits for a load permit, and then runs code that loads the run. A run that stays in memory
   * holds the permit until it calls `LoadedRunOptions.onSettled` or is unloaded.
   */
  async #withPermit<Answer>(reason: LoadReason, load: () => Promise<Answer>): Promise<Answer> {
    const { services, workflow } = this.env;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#returnPermit = services.service(LoadPermits).request(workflow, reason, resolve);
    try {
      await this.#unlessMoving(promise);
      return await load();
    } finally {
      if (this.#run === undefined) this.#returnPermit();
    }
  }

  /**
   * Loads the run, changes it, keeps it in memory, and lets it continue, which also stores the
   * change. A run that was loaded for this call is dropped if `change` throws or changes nothing.
   *
   * Grants and reports of attempts need no permit, so that a backlog does not delay running work.
   *
   * @param verb Completes "Cannot … run", for a run that has not started.
   */
  async #changeNow<Answer>(
    verb: string,
    change: (run: LoadedRun) => Change<Answer>,
  ): Promise<Answer> {
    const run = await this.#load(verb);
    const { next, answer } = change(run);
    if (next === undefined) return answer;
    this.#run = run;
    const settled = answer instanceof Promise ? await answer : answer;
    const continuing = run[next]();
    if (continuing !== undefined) await continuing;
    return settled;
  }

  /**
   * Like `#change`, but postpones the call while another replica's lease is about to end, so that
   * many calls cannot keep that replica from renewing it.
   */
  #changeAfterRenewal(
    verb: string,
    change: (run: LoadedRun) => Change,
    reason?: LoadReason,
  ): Promise<void> {
    if (this.#foreignLease === "late") return this.env.entity.postponeCall();
    return this.#change(verb, change, reason);
  }

  /** Returns the run in memory, or else loads a temporary copy. Use `#change` to change the run. */
  async #load(verb: string): Promise<LoadedRun> {
    if (this.#run !== undefined) return this.#run;
    checkStarted(this.fields.state, { verb, label: this.env.label });
    const { state, emitted } = this.fields;
    const journal = new Journal(this.env.services.clock, emitted.length, firstIndexOf(state));
    await this.reader.catchUp(journal.history, (record) => record);
    return this.#loadedRun(journal);
  }

  #loadedRun(journal: Journal): LoadedRun {
    const { env, fields, reader } = this;
    const onSettled = () => this.#returnPermit?.();
    const onUnload = () => {
      onSettled();
      this.#run = undefined;
    };
    return new LoadedRun(env, { journal, fields, reader, onSettled, onUnload });
  }

  /** Loads an ended run anew, and replays it. `link` is given if its parent requests the retry. */
  #reopen(mode: ForceMode, link: ParentLink | undefined): Promise<void> {
    const { label, entity } = this.env;
    if (mode === "forced" && !entity.hosts.allHave("0.3.0")) {
      return Promise.reject(needsRelease("0.3.0", `retry ${label} with "force"`));
    }
    this.#run?.unload(); // reload the results of steps, which were dropped from memory
    return this.#change("retry", (run) => {
      const change = retryRun(run, mode);
      return link === undefined ? change : followParent(run, link);
    });
  }

  /** Creates the run in memory, with a journal that has only the start record. */
  #create(start: Start, slot: StoredRunSlot | undefined): LoadedRun {
    const { args, user, traceparent, plannedAt, callId } = start;
    const { state } = this.fields;
    const { services, workflow, definition: { version } } = this.env;
    const journal = new Journal(services.clock, 0);
    const uid = randomId(services.random);
    const optional = {
      ...(version && { version }),
      ...(plannedAt !== undefined && { plannedAt }),
      ...(callId && { callId }),
    };
    journal.add({ kind: "start", uid, args, user, traceparent, ...optional });
    journal.hasNewFormat = plannedAt !== undefined;
    state.startedAt = services.clock.wallTime();
    if (slot !== undefined) state.slot = slot;
    services.observer()?.countRun({ kind: "run", workflow, state: "started", durationMs: 0 });
    this.#run = this.#loadedRun(journal);
    return this.#run;
  }

  /** The first ticket of a run; `undefined` if the workflow has no limits. */
  #firstSlot(readArgs: () => unknown): StoredRunSlot | undefined {
    const { entity, label, definition: { concurrency } } = this.env;
    if (concurrency === undefined) return undefined;
    if (!entity.hosts.allHave("0.3.0")) {
      throw needsRelease("0.3.0", `limit the runs of workflow "${this.env.workflow}"`);
    }
    const args = readArgs() as unknown[]; // `start` or the parent has checked it
    const key = keyOfRun(concurrency, { id: entity.key, args, label });
    const since = this.env.services.clock.wallTime();
    return { key, number: 1, since, phase: "queued", isTold: false };
  }

  /** Ends a run as cancelled without running its code, keeps it in memory, and stores it. */
  #cancelAtOnce(run: LoadedRun): void {
    if (run.journal.history.end === undefined) {
      run.journal.add({ kind: "cancel" });
      run.end({ outcome: { error: cancelled(this.env.label) } });
    }
    this.#run = run;
    run.resume();
  }

  async #endBeforeDelete(): Promise<void> {
    const { label } = this.env;
    if (!hasEnded(this.fields.state)) {
      // Unlike `#change`, a delete has to go on if the journal cannot be loaded.
      const run = await this.#load("delete").catch((error) => {
        if (isPulsingError(error) && error.retryable) throw error;
      });
      if (run?.relations === undefined) return; // nobody depends on it, or its journal is damaged
      run.attempts.abortAll(() => deleted(label));
      this.#cancelAtOnce(run);
    }
    if (!this.fields.state.hasUnsent) return;
    await this.env.entity.save();
    throw hasUnsent(label);
  }

  /**
   * Asks the parent whether a new command is still valid, and then does what `decideCommand` says.
   */
  async #becomeChild(command: ChildCommand & Start): Promise<CommandAnswer> {
    const { services, values, entity, label } = this.env;
    const argument = { ...childIdOf(command), wish: command.wish };
    const question = { to: command.parent, method: "confirmOrders", argument };
    const isConfirmed = await this.#unlessMoving(callInBatch<boolean>(services, question));
    if (!isConfirmed) return "later";
    const { state } = this.fields;
    const cancelledAt = await this.#openCancelledAt();
    const canContinue = state.state === "cancelled" && await this.#canTakeCancelBack();
    const decision = decideCommand(command, {
      state: state.state,
      link: state.link,
      hasEnded: hasEnded(state),
      canContinue,
      hasUnsent: state.hasUnsent === true,
      cancelledForMs: cancelledAt === undefined
        ? undefined
        : services.clock.wallTime() - cancelledAt,
    });
    const link = { ...childIdOf(command), isReported: false };
    switch (decision) {
      case "start":
        return this.#startChild(command, link);
      case "adopt":
        await this.#change("continue", (run) => followParent(run, link));
        return "accepted";
      case "retry":
        try {
          await this.#reopen(command.wish === "forceRun" ? "forced" : "usual", link);
          return "accepted";
        } catch (error) {
          if (!isPulsingError(error, "wrong-state")) throw error;
          return { refusal: values.encodeError(error) };
        }
      case "replace":
        // After the delete, the next copy of this command would take the child for an expired one.
        if (command.earlier !== undefined) return "replaceable";
        entity.delete();
        return "later";
      case "evict":
        await this.cancel("usual");
        return "later";
      case "wait":
        return "later";
      case "refuse":
        return { refusal: values.encodeError(idIsTaken(label)) };
      default:
        return decision satisfies never;
    }
  }

  /** Starts a child. Even a cancelled child is stored, so that no late command starts it. */
  #startChild(command: ChildCommand & Start, link: ParentLink): CommandAnswer {
    const { state } = this.fields;
    const { values, label, services, definition: { keepMs } } = this.env;
    const now = services.clock.wallTime();
    if (repeatsDeletedChild(command, { now, keepMs })) {
      return { refusal: values.encodeError(childIsGone(label, command.step)), isGone: true };
    }
    let slot: StoredRunSlot | undefined;
    try {
      if (!this.env.entity.hosts.allHave("0.3.0")) throw childNeedsUpgrade(this.env.workflow);
      values.checkSize(command.args, `the arguments of ${label}`);
      if (!isCancel(command.wish)) slot = this.#firstSlot(() => values.decode(command.args));
    } catch (error) {
      return { refusal: values.encodeError(error) };
    }
    state.parent = command.parent;
    state.link = link;
    const run = this.#create(command, slot);
    if (isCancel(command.wish)) this.#cancelAtOnce(run);
    else run.beginWithAttempts();
    return "accepted";
  }

  /**
   * Whether a cancelled child may go on. That needs journal format 2, since a host of 0.3.0 would
   * still treat the child as cancelled.
   */
  async #canTakeCancelBack(): Promise<boolean> {
    if (!this.env.entity.hosts.allHave("0.4.0")) return false;
    return (await this.#load("continue")).journal.history.canTakeCancelBack;
  }

  /** When the run was cancelled; `undefined` if it was not, or is not open. */
  async #openCancelledAt(): Promise<number | undefined> {
    if (!isOpen(this.fields.state)) return undefined;
    return (await this.#load("continue")).journal.history.cancelled?.at;
  }

  /** Resolves with an answer, or with `undefined` as soon as the run's key begins to move. */
  #unlessMoving<T>(answer: Promise<T>): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      this.#onMove = () => resolve(undefined);
      if (this.#isMoving) this.#onMove();
      answer.then(resolve, reject);
    });
  }
}

/**
 * Makes the function that a leaving host awaits. The function is made outside of the class, so that
 * it holds no reference to a `RunKeeper`.
 */
function finisherOf(services: ServiceHost, workflow: string): () => Promise<void> {
  return () => services.service(NodeAttempts).finish(workflow);
}
