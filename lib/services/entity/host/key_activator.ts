/**
 * Queues the calls for one entity on the node that owns its key, and loads the entity from the
 * storage when a call needs it. It outlives the entity's instances: when one ends, the calls that
 * still wait go to the next.
 *
 * Before a call reaches the instance, the activator checks that the storage still has the
 * instance's revision of the record. The check begins after the call has arrived, and one check
 * covers all waiting calls. For example, this node freezes with revision 4 in memory, and another
 * node takes the key and stores revision 5. After the thaw, the check fails and the old instance
 * ends before it runs a call. The calls go to a new instance with the stored state.
 *
 * When the key moves or the class is declared again, the instance finishes its running call and
 * ends. Its streams and read-only calls may go on for a while; see {@link Grace}.
 */

import type { Callee } from "../../../actors/actor/call_observer.ts";
import { breakCycle } from "../../../actors/actor/calls/call_cycles.ts";
import type { Envelope } from "../../../actors/actor/calls/envelope.ts";
import { mailboxFull, type Runnable } from "../../../actors/actor/dispatch.ts";
import { DELETE } from "../../../actors/actor/classes/methods.ts";
import type { CallAddress } from "../call_address.ts";
import { asError, isPulsingError, type PulsingRuntimeError } from "../../../base/errors.ts";
import { isOwnConflict, labelOf, moved, storageFailed, tooManyStreams } from "../errors.ts";
import type { CellActivator, EntityCell } from "../instance/entity_cell.ts";
import { TimerCall } from "../instance/timer_run.ts";
import type { RecordContent } from "../storage/record_codec.ts";
import {
  fence,
  InitialStateCall,
  load,
  loadRevision,
  NO_RECORD,
  revisionToDelete,
  start,
  startsNewRun,
} from "./activation.ts";
import type { EntityHost } from "./entity_host.ts";
import { startInBackground } from "../../hosting/run_outside_call.ts";
import { sleep, type Timer } from "../../../base/platform/clock.ts";
import { type ItemRead, itemsOf } from "../instance/record_writer.ts";
import type { KnownHost } from "../ownership/known_hosts.ts";
import { WATCH_MS, type Watched } from "../protocol.ts";

/**
 * The advice in the warning about a write conflict. One conflict is normal after a freeze or a
 * partition. Repeated ones suggest a second cluster, which only the PostgreSQL backend can detect.
 */
const CONFLICT_REMEDY =
  "if this keeps coming, another cluster uses the same storage: join the two, or give each its own";

const TOO_MANY_STREAMS =
  'a run has too many open streams, so further readers must wait (limit "runningCalls")';

/** How long an instance lives on after its key has moved. */
const GRACE_MS = 30_000;
/** The pause after a new owner has not answered. */
const GRACE_PAUSE_MS = 250;
/**
 * How often a read of list or map items is tried while the new owner keeps writing. After that it
 * fails, and the reader must call the new owner, where writes wait for reads.
 */
const GRACE_READ_TRIES = 8;

/**
 * The activator of one key. It exists while the key has calls or an instance, so an entity that is
 * only in the storage takes no memory.
 *
 * `host.refuse` and `host.turnAway` answer calls as not run, and finish them. After `turnAway`,
 * their senders look for the owner again. Revision 0 means that the key has no record.
 */
export class KeyActivator implements CellActivator, Runnable {
  readonly host: EntityHost;
  readonly key: string;
  /** The dispatcher never repeats a run by itself: each one is asked for with `#schedule`. */
  readonly hasWork = false;
  /** The current instance of the entity; `undefined` while it is not in memory. */
  cell: EntityCell | undefined = undefined;
  #waiting: Envelope[] = [];
  #isScheduled = false;
  /** Whether the activator is waiting for the storage or for an instance to start. */
  #isPending = false;
  /** Whether the instance should end as soon as its running call has ended. */
  #isRetiring = false;
  /** Former instances in their grace period, which have only streams and read-only calls left. */
  #graces: Map<EntityCell, Grace> | undefined = undefined;
  #settled: PromiseWithResolvers<void> | undefined = undefined;

  constructor(host: EntityHost, key: string) {
    this.host = host;
    this.key = key;
  }

  /** Whether the entity is awake and has nothing to do. */
  get isIdle(): boolean {
    const { cell } = this;
    return cell?.state === "running" && cell.inFlight === 0 && this.#waiting.length === 0 &&
      !cell.backgroundWork?.isBusy;
  }

  get idleFactor(): number {
    return this.cell?.backgroundWork?.idleFactor ?? 1;
  }

  get cacheBytes(): number {
    return this.cell?.collections.cache?.bytes ?? 0;
  }

  dropCache(): void {
    this.cell?.collections.dropCache();
  }

  /**
   * Queues a call. If there is no room, it refuses the call itself, and also returns the error. A
   * tell that has resolved for its sender (`isAccepted`) may exceed the mailbox's limit, since
   * nobody would hear of the refusal.
   */
  post(envelope: Envelope, address?: CallAddress): PulsingRuntimeError | undefined {
    const { cell } = this;
    const { limits, nodeId, observer } = this.host.services.node;
    observer?.held(cell ?? this.#sleeping, envelope);
    const length = this.#waiting.length + (cell?.mailboxLength ?? 0);
    const error = length >= limits.mailboxCapacity + limits.mailboxWaiters && !address?.isAccepted
      ? mailboxFull({ label: this.#label, nodeId }, "wait")
      : this.#refuseStream(envelope, length);
    if (error !== undefined) {
      this.host.refuse(envelope, error);
      return error;
    }
    // `isSequential`: the instance is starting or runs a call, which may be waiting for this one.
    const mayWait = cell?.isSequential &&
      !(cell.state === "running" && cell.reads?.takes(envelope));
    if (envelope.wantsReply && mayWait) breakCycle(envelope, cell);
    this.#waiting.push(envelope);
    this.#schedule();
    return undefined;
  }

  /** Whether a call is read-only, and the instance can answer it beside its running call. */
  canPass(envelope: Envelope): boolean {
    const { cell } = this;
    if (cell?.state !== "running" || !cell.isSequential) return false;
    return cell.reads?.takes(envelope) === true && this.host.skipsMove(this.key, envelope);
  }

  /**
   * Starts or ends an instance, or delivers the waiting calls. The dispatcher calls it some time
   * after `#schedule`, never from within.
   */
  runMessages(): number {
    const { cell, host } = this;
    this.#isScheduled = false;
    if (this.#isPending) return 0;
    if (cell === undefined) {
      if (this.#waiting.length === 0) host.remove(this);
      else this.#await(host.services.node.observer?.apart(() => this.#wake()) ?? this.#wake());
    } else if (this.#isRetiring) this.#endWhenDone(cell);
    else if (cell.state === "running" && this.#waiting.length > 0) this.#confirm(cell);
    if (this.#settled !== undefined && !this.#isPending && !this.#isRetiring) {
      this.#settled.resolve();
      this.#settled = undefined;
    }
    return 1;
  }

  /** Resolves when a wake or a retirement that is in progress has ended. */
  settled(): Promise<void> {
    this.#schedule();
    this.#settled ??= Promise.withResolvers();
    return this.#settled.promise;
  }

  /** Gives up the key. Waiting calls are refused, and the running one may finish. */
  retire(): void {
    this.renew();
    this.host.turnAway(this.#takeAll());
  }

  /**
   * Ends the instance after its running call, as when the class is declared again or the key is
   * imported. Waiting calls go to a new one.
   */
  renew(): void {
    this.requeue(this.cell?.takeQueued() ?? []);
    this.#isRetiring = this.cell !== undefined;
    this.cell?.onMoved();
    this.#schedule();
  }

  /** Ends an idle instance. */
  sleep(): void {
    this.cell?.sleep();
  }

  /** Runs once a second. */
  onTick(): void {
    this.cell?.entity.tick();
    if (this.#isRetiring || this.#waiting.length > 0) this.#schedule();
  }

  /** Whether the instance has readers, but no call is about to check that it was not replaced. */
  get needsCheck(): boolean {
    const { cell } = this;
    if (this.#isRetiring || this.#isPending || this.#waiting.length > 0) return false;
    return cell?.state === "running" && readersOf(cell) > 0;
  }

  /**
   * Ends such an instance if it was replaced. `mark` is the storage's `writeMark`: if the last
   * check had the same, nobody else has written since.
   */
  check(mark: string | undefined): void {
    if (this.cell !== undefined && this.needsCheck) this.#confirm(this.cell, mark);
  }

  requeue(envelopes: readonly Envelope[]): void {
    if (envelopes.length > 0) this.#waiting = [...envelopes, ...this.#waiting];
  }

  turnAway(envelopes: readonly Envelope[], error: PulsingRuntimeError): void {
    this.host.turnAway([...envelopes, ...this.#takeAll()], error);
  }

  onCreated(cell: EntityCell): void {
    this.cell = cell;
  }

  onStored(content: RecordContent, revision: number): void {
    this.host.onStored(this, content, revision);
  }

  onDeleted(): void {
    this.host.onDeleted(this.key);
  }

  /** Called once when an instance's write or check has failed. The instance stops by itself. */
  onFailure(error: Error): void {
    // The record may have changed: the failed write may be stored after all, or another host's.
    this.host.watchers.readAgain(this.key);
    const isConflict = isPulsingError(error, "not-owner");
    if (isConflict) this.host.onConflict(this.cell?.writer.revision);
    const isReplaced = isConflict && !this.cell?.writer.hasLostWrites;
    if (isReplaced && this.host.definition.isWorkflow) return; // no call and no step fails
    const fields = { actor: this.#label, error, ...(isReplaced && { remedy: CONFLICT_REMEDY }) };
    this.host.warn("an entity has ended because it cannot store", fields);
  }

  /** Called whenever a call or stream may have ended, also for an instance in its grace period. */
  onProgress(cell: EntityCell): void {
    if (cell !== this.cell) {
      if (cell.inFlight === 0) void cell.stop(this.#stopReason);
    } else if (this.#isRetiring) this.#schedule();
    else {
      this.host.awake.touch(this);
      if (this.#waiting.length > 0 && !this.#isPending) this.#schedule();
    }
  }

  /** Called when an instance has ended, and earlier too if it begins a grace period. */
  onEnd(cell: EntityCell): void {
    this.#graces?.get(cell)?.end();
    this.#graces?.delete(cell);
    if (cell !== this.cell) return;
    this.cell = undefined;
    this.#isRetiring = false;
    this.host.awake.delete(this);
    this.#schedule();
  }

  /**
   * Refuses a stream of a workflow run that could take the last place of `runningCalls`. No call
   * could then reach the run, not even the one that its readers wait for. Its handle tries again.
   */
  #refuseStream({ method = "" }: Envelope, queued: number): PulsingRuntimeError | undefined {
    const { definition: { methods, isWorkflow }, services: { node } } = this.host;
    if (!isWorkflow || methods.get(method)?.form !== "stream") return undefined;
    const others = queued + (this.cell?.runner.openStreams ?? 0);
    if (others === 0 || others + 1 < node.limits.runningCalls) return undefined;
    this.host.warn(TOO_MANY_STREAMS, { actor: this.#label });
    return tooManyStreams(this.#label);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.host.services.node.dispatcher.schedule(this);
  }

  /** @param work Does not reject. */
  #await(work: Promise<void>): void {
    this.#isPending = true;
    void work.then(() => {
      this.#isPending = false;
      this.#schedule();
    });
  }

  /**
   * Loads the entity, starts an instance, and delivers the waiting calls. It first waits until the
   * key's former owner has released it (`handover.ts`). Meanwhile, read-only calls are sent back to
   * that owner.
   *
   * Calls that still wait when it returns cause another run, which starts over.
   */
  async #wake(): Promise<void> {
    const { host, key } = this;
    try {
      const sendBack = () => {
        this.#waiting = this.#waiting.filter((one) => !host.sendBack(key, one));
      };
      if (!await host.handover.untilFree(key, sendBack)) return host.turnAway(this.#takeAll());
      const first = this.#waiting[0];
      const last = this.#waiting.at(-1);
      if (first === undefined) return;
      if (this.#takeFence()) await fence(host, key);
      if (isBareCall(first)) {
        const revision = first.method === DELETE ? await revisionToDelete(host, key) : 0;
        // `undefined`: the entity has to wake, since its instance may refuse the delete.
        if (revision !== undefined) return await this.#runBare(first, revision);
      }
      // If a new id has a record after all, the storage refuses the instance's first write.
      const isNew = startsNewRun(host, first) && host.trustsNewIds;
      const loaded = isNew ? NO_RECORD : await load(host, key);
      if (!host.owners.isOwn(key) || !host.handover.isFree(key)) return;
      if (!isNew && loaded.revision === 0 && this.#dropTimerCalls()) return;
      // `start` calls `onCreated` before any user code runs, and throws what that code throws.
      const cell = await start(this, loaded);
      if (cell !== this.cell || cell.state !== "running") throw cell.stoppedError();
      host.onAwake(this);
      // If the load was skipped, the calls after the first still need the check of the revision.
      this.#deliver(cell, isNew ? first : last);
    } catch (thrown) {
      const error = asError(thrown);
      const mayRetry = isOwnConflict(error, this.#label) || host.services.node.isClosed;
      if (mayRetry) return host.turnAway(this.#takeAll());
      host.warn("an entity cannot wake", { actor: this.#label, error });
      // A waiting delete must still run: it is the way to remove an entity that cannot wake.
      // A delete at index 0 is the call that has just failed, and would fail forever.
      const deletes = this.#waiting.findIndex(({ method }, at) => at > 0 && method === DELETE);
      const kept = deletes < 0 ? [] : this.#waiting.splice(deletes);
      this.#failAll(error);
      this.requeue(kept);
    }
  }

  /**
   * Whether to raise the stored revision before the load, so that the next write of an instance in
   * another cluster fails.
   *
   * Say that another cluster executes a workflow run and writes it all the time. A call from here
   * loses the race for the write, and its sender repeats it. The repeated call would lose again, so
   * the other cluster is interrupted for it, once. For any other call, such as a reader, that would
   * be wasted.
   */
  #takeFence(): boolean {
    const { keysToFence } = this.host;
    const lost = keysToFence.get(this.key);
    if (lost === undefined || !this.#waiting.some(({ method }) => method === lost)) return false;
    keysToFence.delete(this.key);
    return true;
  }

  /**
   * Drops the waiting timer calls of a deleted entity, whose `onStart` might bring it back.
   *
   * @returns Whether there were any.
   */
  #dropTimerCalls(): boolean {
    const calls = this.#takeAll();
    for (const call of calls) {
      if (call instanceof TimerCall) {
        call.succeed(undefined);
        call.done();
      } else this.#waiting.push(call);
    }
    return this.#waiting.length < calls.length;
  }

  /**
   * Runs a call on an instance without state or hooks, so that interceptors and traces still see
   * it.
   */
  async #runBare(call: Envelope, revision: number): Promise<void> {
    const { host, key } = this;
    if (!host.owners.isOwn(key) || !host.handover.isFree(key)) return;
    const cell = await start(this, { revision, content: undefined }, "bare");
    this.#deliver(cell, call);
    this.#isRetiring = cell === this.cell;
  }

  /**
   * Checks that the instance was not replaced, and then delivers the calls that wait now.
   *
   * A conflict or a failed write ends the instance. A failed read fails only the waiting calls.
   */
  #confirm(cell: EntityCell, mark?: string): void {
    if (!this.#isRetiring && isRacing(cell)) return; // `onProgress` tries again
    const last = this.#waiting.at(-1);
    if (last !== undefined && this.#areAllSelfChecking) return this.#deliver(cell, last);
    const failed = (error: unknown) => {
      if (!cell.writer.isOpen) return; // the next instance gets the calls
      this.host.noteError(error);
      this.#failAll(asError(error));
    };
    try {
      // The check follows the pending writes. It returns `undefined` if it has passed at once.
      const confirmed = cell.writer.confirm(mark);
      if (confirmed === undefined) this.#deliver(cell, last);
      else this.#await(confirmed.then(() => this.#deliver(cell, last), failed));
    } catch (error) {
      failed(error);
    }
  }

  /**
   * Delivers the waiting calls up to and including `last`, or none if that no longer waits. Later
   * ones have arrived after the check began, and need another.
   */
  #deliver(cell: EntityCell, last: Envelope | undefined): void {
    if (last === undefined || cell.state !== "running") return;
    const covered = last === this.#waiting.at(-1)
      ? this.#takeAll()
      : this.#waiting.splice(0, this.#waiting.indexOf(last) + 1);
    if (this.#isRetiring) return this.#deliverReads(cell, covered);
    for (const envelope of covered) cell.deliver(envelope);
    this.host.awake.touch(this);
  }

  /** Delivers only the read-only calls. The others wait for the next instance. */
  #deliverReads(cell: EntityCell, covered: readonly Envelope[]): void {
    const reads = new Set(covered.filter((one) => this.canPass(one)));
    this.requeue(covered.filter((one) => !reads.has(one)));
    for (const envelope of reads) cell.deliver(envelope);
  }

  /**
   * Ends a retiring instance once its running call has ended. Its streams and read-only calls get a
   * grace period, so they do not delay the next instance.
   */
  #endWhenDone(cell: EntityCell): void {
    if (this.#waiting.some((one) => this.canPass(one))) return this.#confirm(cell);
    const readers = readersOf(cell);
    // `inFlight` counts all unfinished messages. `onProgress` or `onEnd` causes the next attempt.
    if (cell.state !== "running" || cell.inFlight > readers || cell.isSequential) return;
    if (cell.backgroundWork?.isBusy) {
      // The last call began this work after the move. It might wait for the next owner.
      if (cell.hasMoved) cell.onMoved();
      return;
    }
    const stop = () => {
      void cell.stop(this.#stopReason);
    };
    if (readers === 0) return stop();
    cell.writer.close();
    this.onEnd(cell);
    const grace = new Grace(this.host, cell, stop);
    cell.beginGrace(grace);
    this.#graces ??= new Map();
    this.#graces.set(cell, grace);
  }

  /**
   * Fails the waiting calls. Only after an error of the storage do they count as refused, since no
   * user code ran.
   */
  #failAll(error: Error): void {
    const isOfStorage = isPulsingError(error) && error.retryable && /^storage-/.test(error.kind);
    for (const envelope of this.#takeAll()) {
      envelope.observed?.failed(error);
      if (isOfStorage) this.host.refuse(envelope, error);
      else envelope.fail(error);
      envelope.done(); // `refuse` has called it and `failed` too, which does no harm
    }
  }

  #takeAll(): readonly Envelope[] {
    const all = this.#waiting;
    this.#waiting = [];
    return all;
  }

  /**
   * Whether the revision is checked before any of the waiting calls is answered, so that they need
   * no check now; see `EntityDefinition.selfChecking` and `BackgroundWork.answersAfterWrite`.
   */
  get #areAllSelfChecking(): boolean {
    const { selfChecking } = this.host.definition;
    // Only a write that is under way checks as soon as a check would.
    const work = this.cell?.writer.isSettled ? undefined : this.cell?.backgroundWork;
    return selfChecking !== undefined &&
      this.#waiting.every(({ method }) =>
        selfChecking.has(method) || work?.answersAfterWrite?.(method)
      );
  }

  get #stopReason(): "shutdown" | "stopped" {
    return this.host.services.node.isDraining ? "shutdown" : "stopped";
  }

  /** Stands in for the instance in telemetry while the entity is not in memory. */
  get #sleeping(): Callee {
    const { services: { node }, definition: { name: className } } = this.host;
    return {
      node,
      nodeId: node.nodeId,
      className,
      label: this.#label,
      path: undefined,
      actorId: "",
    };
  }

  get #label(): string {
    return labelOf(this.host.definition.name, this.key);
  }
}

/** Whether a call needs neither the stored state nor the hooks. */
function isBareCall(envelope: Envelope): boolean {
  return envelope.method === DELETE || envelope instanceof InitialStateCall;
}

/**
 * Whether an instance has running calls while another cluster keeps writing its record.
 *
 * The check of the revision is then put off. It would end the instance's reads and delay its write,
 * so calls that overlap would never get an answer.
 */
function isRacing({ runner, backgroundWork }: EntityCell): boolean {
  return runner.runningCalls > runner.openStreams && backgroundWork?.isLeasedByReplica === true;
}

function readersOf({ runner, reads }: EntityCell): number {
  return runner.openStreams + (reads?.running ?? 0);
}

/**
 * The time, at most `GRACE_MS`, in which the streams and read-only calls of a retired instance go
 * on.
 *
 * The old instance can no longer store. It watches the new owner as a reader of `$changes` does, so
 * that its code still sees the stored state.
 */
class Grace {
  readonly #host: EntityHost;
  readonly #cell: EntityCell;
  readonly #stop: () => void;
  readonly #timer: Timer;
  readonly #ended = new AbortController();
  /** The revision that the instance shows. */
  #revision: number;

  /** @param stop Ends the instance. */
  constructor(host: EntityHost, cell: EntityCell, stop: () => void) {
    this.#host = host;
    this.#cell = cell;
    this.#stop = stop;
    this.#revision = cell.writer.revision;
    this.#timer = host.services.clock.setTimer(stop, GRACE_MS);
    startInBackground(() => this.#follow());
  }

  /**
   * Reads the items that the new owner has stored.
   *
   * The new owner does not wait for this read, so it is retried if a write came in between. With
   * the backend `"memory"` it fails, because the items have moved with their key.
   */
  async read<R>(read: ItemRead<R>): Promise<R> {
    const { storage, mover } = this.#host;
    const { key, label } = this.#cell;
    for (let left = GRACE_READ_TRIES; left > 0 && mover === undefined; left--) {
      if (!await this.#reload()) break;
      const revision = this.#revision;
      const [outcome] = await Promise.allSettled([read(itemsOf(storage, key, revision))]);
      if (await loadRevision(this.#host, key) !== revision) continue;
      if (outcome.status === "fulfilled") return outcome.value;
      throw storageFailed("load", label, outcome.reason);
    }
    throw moved("read the collections of", label);
  }

  /** Called when the instance has ended. */
  end(): void {
    this.#timer.cancel();
    this.#ended.abort();
  }

  async #follow(): Promise<void> {
    const { owners, services: { clock } } = this.#host;
    const { signal } = this.#ended;
    let seen = this.#revision;
    while (!signal.aborted) {
      const owner = owners.of(this.#cell.key);
      const next = await (owner && this.#watch(owner, seen))?.catch(() => undefined);
      if (next !== undefined) seen = next;
      else await sleep(clock, GRACE_PAUSE_MS, signal).catch(() => {}); // the grace has ended
    }
  }

  async #watch({ target, version }: KnownHost, seen: number): Promise<number> {
    const { mover, definition } = this.#host;
    const { key, body } = this.#cell;
    // The owner answers after `WATCH_MS` at the latest, without a state if nothing has changed.
    const options = { timeoutMs: 2 * WATCH_MS, signal: this.#ended.signal };
    const answer = await target.ask("watch", [key, seen], options);
    const { revision, state } = answer as Watched; // see `HostActor`
    if (state === undefined) return revision;
    // `mover` is set only for the backend `"memory"`, whose record is no longer on this node. There
    // the state comes from the answer, and revision 0 means that the key was deleted.
    if (mover === undefined) await this.#reload();
    else if (revision === 0) this.#stop();
    else if (version === definition.version) body?.state.show({ ...body.state.stored, state });
    return revision;
  }

  /**
   * Loads the stored state into the instance.
   *
   * @returns `false` if the key was deleted, or migrated to a version that this code does not know.
   */
  async #reload(): Promise<boolean> {
    const before = this.#revision;
    const { revision, content } = await load(this.#host, this.#cell.key);
    if (content === undefined) {
      if (before > 0) this.#stop();
      return before === 0;
    }
    if (content.version !== this.#host.definition.version) return false;
    if (revision > this.#revision) this.#cell.body?.state.show(content);
    this.#revision = Math.max(revision, this.#revision);
    return true;
  }
}
