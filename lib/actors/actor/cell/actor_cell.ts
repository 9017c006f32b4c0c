/**
 * The cell of an actor of this node: its identity, its mailbox and its state. A message enters the
 * actor here.
 *
 * ```text
 * askNow, tellNow ──► envelope ─┐
 *             a link's envelope ┴─► post ──► Mailbox ──► Dispatcher ──► runMessages ──► ActorRunner
 * ```
 *
 * Each message that is posted is either refused or leaves the mailbox once, in order. Messages
 * leave only while the state is `"running"`, and the dispatcher's queue has the cell at most once.
 * A payload passes by reference, unless the node copies all messages, or the user's object is in
 * another thread or process.
 *
 * `ActorLifecycle` decides on starts, restarts and stops, and changes the state through `run`,
 * `enter` and `end`. Only an actor without hooks, relations or a restart policy is started and
 * stopped here, which is cheaper.
 */

import type { ActorId, ActorPath, NodeId } from "../../../base/address.ts";
import { machineOf, type Timer } from "../../../base/platform/clock.ts";
import { asActorError, PulsingRuntimeError } from "../../../base/errors.ts";
import type { ActorHooks } from "../actor_interfaces.ts";
import { ActorRef, type ActorTarget } from "../actor_ref.ts";
import { breakCycle, unlessTellCycle, type Wait } from "../calls/call_cycles.ts";
import {
  type CallOptions,
  checkCallOptions,
  NO_CALL_OPTIONS,
  withCallOptions,
} from "../calls/call_options.ts";
import { Envelope, LocalAsk, nest } from "../calls/envelope.ts";
import type { OnRefused } from "../calls/refusal.ts";
import { ACCEPTED, refusedTell, WaitingTell } from "../calls/tell_promise.ts";
import type { Terminated, TerminationReason, Watcher } from "../termination_notice.ts";
import { GatedTarget, Mailbox, mailboxFull, type Runnable } from "../dispatch.ts";
import { currentEnvelope, isAwaitedByShutdown, outerCall } from "../current_call.ts";
import { type Metadata, metadataOf } from "../metadata.ts";
import { FLUSH } from "../classes/methods.ts";
import type { EndMode } from "../stop_options.ts";
import { runOwned } from "../stray_rejections.ts";
import type { ActorBody } from "./actor_body.ts";
import { ActorLifecycle, type CellState } from "./actor_lifecycle.ts";
import { ActorRunner } from "./actor_runner.ts";
import type { ArgumentCopier, CellNode, CellOptions, Clone } from "./cell_node.ts";
import { refuse, refuseAll } from "./call_failure.ts";
import { actorStopped } from "./stopped_target.ts";
import type { EntityScope } from "../entity_context.ts";
import { rejectSoon } from "../../../base/platform/microtask.ts";
import { parseTraceparent, TraceChain } from "../calls/trace_chain.ts";
import { mayRepeatStream, usedStreamError } from "../sent_streams.ts";
import {
  askThrough,
  type InterceptedMessage,
  type Interceptors,
  tellThrough,
} from "../calls/interceptors.ts";
import { captureValues } from "../../../base/platform/async_scope.ts";

/** One actor of this node. */
export class ActorCell extends GatedTarget implements ActorTarget, Runnable, Watcher {
  readonly node: CellNode;
  readonly actorId: ActorId;
  readonly path: ActorPath | undefined;
  readonly className: string | undefined;
  /** When it was spawned, in whole milliseconds on the node's clock. */
  readonly spawnedAt: number;
  /**
   * Creates the user's object. Kept only if the actor can restart, since it retains the
   * constructor's arguments.
   */
  #makeBody: (() => ActorBody) | undefined;
  #startSignal: AbortSignal | undefined;
  readonly #copier: ArgumentCopier | undefined;
  readonly #mailbox: Mailbox;
  #runner: ActorRunner;
  #state: CellState = "starting";
  /** Whether the actor is in the dispatcher's queue of actors with work. */
  #isScheduled = false;
  // Created on first use, which keeps spawning cheap.
  #lifecycle: ActorLifecycle | undefined = undefined;
  #ref: ActorRef | undefined = undefined;

  /** @param makeBody Creates the user's object; called for the start and for each restart. */
  constructor(node: CellNode, actorId: ActorId, makeBody: () => ActorBody, options: CellOptions) {
    super();
    this.node = node;
    this.actorId = actorId;
    this.path = options.path;
    this.className = options.className;
    this.spawnedAt = node.roughTime;
    this.#makeBody = makeBody;
    this.#startSignal = options.signal;
    this.#copier = options.copier;
    const capacity = options.mailboxCapacity ?? node.limits.mailboxCapacity;
    this.#mailbox = new Mailbox(capacity, node.limits.mailboxWaiters, options.mailboxOverflow);
    this.#runner = new ActorRunner(this);
    if (options.supervision !== undefined || options.parent !== undefined) {
      this.#lifecycle = new ActorLifecycle(this, options.supervision, options.parent);
    }
    // Only in a simulated cluster, which records the calls to each actor.
    machineOf(node.clock)?.adoptTarget(this);
  }

  get nodeId(): NodeId {
    return this.node.nodeId;
  }

  get address(): string | undefined {
    return this.node.address;
  }

  /** The name for errors and logs: the path, or the id of an anonymous actor. */
  get label(): string {
    return this.path ?? this.actorId;
  }

  /** A reference to this actor. */
  get ref(): ActorRef {
    this.#ref ??= new ActorRef(this);
    return this.#ref;
  }

  /** `undefined` unless the actor is an entity, whose cell is a subclass. */
  get entity(): EntityScope | undefined {
    return undefined;
  }

  get state(): CellState {
    return this.#state;
  }

  /** Runs the user's code; a restart replaces it. */
  get runner(): ActorRunner {
    return this.#runner;
  }

  /** The hooks of the user's object; `undefined` while there is none. */
  get hooks(): ActorHooks | undefined {
    return this.#runner.hooks;
  }

  /** Restarts, children and watches. */
  get lifecycle(): ActorLifecycle {
    this.#lifecycle ??= new ActorLifecycle(this, undefined, undefined);
    return this.#lifecycle;
  }

  /** How often the actor has been restarted. */
  get restartCount(): number {
    return this.#lifecycle?.restartCount ?? 0;
  }

  /** {@link ActorCell.restartCount} plus the restarts of its instance within a worker. */
  get totalRestarts(): number {
    return this.#lifecycle?.totalRestarts ?? 0;
  }

  /** Messages that wait, including those whose senders wait for a place in the mailbox. */
  get mailboxLength(): number {
    return this.#mailbox.length;
  }

  /** The messages in the mailbox, in their order. */
  get queued(): readonly Envelope[] {
    return this.#mailbox.peek();
  }

  /** The message that is handled next. */
  get nextQueued(): Envelope | undefined {
    return this.#mailbox.first;
  }

  /** Messages that are not finished: waiting ones, running ones, and calls with an open stream. */
  get inFlight(): number {
    return this.#mailbox.length + this.#runner.runningCalls;
  }

  /** Copies a message; `undefined` if messages pass by reference. */
  get clone(): Clone | undefined {
    return this.#copier === undefined ? this.node.clone : this.#copier.copy;
  }

  /** The payload of a message to this actor, as a value. */
  payloadOf({ payload }: Envelope): unknown {
    return this.#copier === undefined ? payload : this.#copier.open(payload);
  }

  /** Whether the sender of the next message has to wait for a place in the mailbox. */
  get mustWait(): boolean {
    return this.#mailbox.isFull && this.#mailbox.overflow === "wait";
  }

  /** Whether the next message waits until the current one is answered. */
  get isSequential(): boolean {
    return this.#isInStart || this.#runner.isSequential;
  }

  /**
   * Whether the option `concurrency: "interleaved"` would let the actor handle other messages while
   * one waits. The error for a call cycle then suggests it.
   */
  get canInterleave(): boolean {
    return !this.#isInStart && this.className !== undefined;
  }

  /** The handlers that wait for the start or the stop of the actor. */
  get waits(): readonly Wait[] | undefined {
    return this.#lifecycle?.waits;
  }

  /**
   * Whether an ask would have to wait for the running call with this `Envelope.serial`.
   */
  isHandling(serial: number): boolean {
    // If `onStart` asks its own actor, the actor waits for itself.
    return this.#runner.isRunning(serial) || this.#isInStart && this.#runner.isHook(serial);
  }

  /** Whether the actor is running the call or hook with this serial. */
  isWorkingOn(serial: number): boolean {
    return this.#runner.isRunning(serial) || this.#runner.isHook(serial);
  }

  get watcherId(): string {
    return this.actorId;
  }

  /**
   * Returns the facts from the `metadata` hook; a promise when the hook is async.
   *
   * @throws {PulsingActorError} The hook threw, or returned something other than strings by name.
   */
  metadata(): Metadata | Promise<Metadata> {
    return metadataOf(this.hooks, this.label);
  }

  /**
   * Sends an ask to this actor. The inherited `ask` calls this, but first holds back the message of
   * an entity until its changes are stored.
   */
  askNow(
    method: string | undefined,
    payload: unknown,
    given?: CallOptions,
    onRefused?: OnRefused,
  ): Promise<unknown> {
    const { interceptors, withTimeout } = this.node;
    const options = withTimeout === undefined ? given : withTimeout(this, given);
    if (interceptors === undefined) {
      return askLocally(this, method, payload, options, onRefused);
    }
    return askIntercepted(this, interceptors, { method, payload, options }, onRefused);
  }

  tellNow(
    method: string | undefined,
    payload: unknown,
    options?: CallOptions,
    onRefused?: OnRefused,
  ): Promise<void> {
    const { interceptors, refusesTells } = this.node;
    // Late in a shutdown, tells from outside of all calls must not keep the mailbox from emptying.
    if (refusesTells && this.#mayHaveBacklog && !isAwaitedByShutdown()) {
      return refusedTell(shutsDown(this), onRefused);
    }
    if (interceptors === undefined) return tellLocally(this, method, payload, options, onRefused);
    return tellIntercepted(this, interceptors, { method, payload, options }, onRefused);
  }

  /**
   * If the tell still waits for a place, has `refuseAll` log its loss, and returns `true`.
   * `sendTell` calls it right after the tell, which is then the last one in the mailbox.
   */
  adoptTell(sent: Promise<void>): boolean {
    const { last } = this.#mailbox;
    if (!(last instanceof WaitingTell) || last.taken !== sent) return false;
    last.logByMailbox();
    return true;
  }

  logLostTell(method: string | undefined, error: unknown): void {
    this.node.lostTells.add({ actor: this.label, method, error });
  }

  /** Sends the actor a message after a delay, unless it has stopped or restarted by then. */
  tellLater(delayMs: number, method: string, args: unknown[]): Timer {
    if (this.#state === "stopped") return NO_TIMER; // code of a stopped actor may still run
    // Start a new trace. Otherwise an actor that repeats its work this way would export one endless
    // trace.
    const tell = () => {
      this.tell(method, args).catch((error) => this.logLostTell(method, error));
    };
    return this.#runner.delay(delayMs, () => this.#apart(tell, `delayed ${method}`));
  }

  watch(watcher: Watcher): void {
    if (this.#state !== "stopped") return this.lifecycle.watches.addWatcher(watcher);
    const notice = this.#notice;
    queueMicrotask(() => watcher.terminated(notice));
  }

  unwatch(watcher: Watcher): void {
    this.#lifecycle?.watches.removeWatcher(watcher);
  }

  /**
   * Handles the notice that a watched actor has ended. `onTerminated` runs before other messages.
   */
  terminated(notice: Terminated): void {
    if (!this.#lifecycle?.watches.deleteWatched(notice.id)) return;
    this.#runner.addSignal(notice);
    this.wake();
  }

  /**
   * Puts a message in the mailbox.
   *
   * It never runs the handler itself. A refused message has already been answered through `refuse`,
   * which may call its fallback. The caller logs the loss of a tell that is refused here.
   *
   * @returns The error with which the message was refused; `undefined` when the mailbox took it.
   */
  post(envelope: Envelope): PulsingRuntimeError | undefined {
    // `FLUSH` only proves to its sender that the earlier messages have arrived.
    if (envelope.method === FLUSH) return answerFlush(envelope);
    if (this.#state === "stopping" || this.#state === "stopped" || this.#lifecycle?.draining) {
      return refuse(this, envelope, this.stoppedError());
    }
    this.node.observer?.arrived(this, envelope);
    // Like the getter `isSequential`, which every message would have to enter.
    const isSequential = this.#state !== "running" || this.#runner.isSequential;
    // A cycle is broken in a later turn, by cancelling the ask. `#handle` then skips it.
    if (isSequential && envelope.wantsReply) breakCycle(envelope, this);
    if (this.#copier !== undefined && envelope.wantsReply) {
      this.#runner.breakCycleInWorker(envelope);
    }
    if (!this.#mailbox.push(envelope)) {
      const { overflow } = this.#mailbox;
      const oldest = overflow === "drop-oldest" ? this.#mailbox.shift() : undefined;
      const error = mailboxFull(this, overflow);
      if (oldest === undefined) return refuse(this, envelope, error);
      if (oldest.isAccepted) this.logLostTell(oldest.method, error);
      // The place must stay free for the `push`. The fallback of `oldest` runs at once, but a
      // reference to a name resends only if the actor is gone.
      refuse(this, oldest, error);
      this.#mailbox.push(envelope);
    }
    if (!this.#isScheduled && this.#state === "running") this.#schedule();
    return undefined;
  }

  /** Empties the mailbox. The caller becomes responsible for answering the messages. */
  takeQueued(): readonly Envelope[] {
    return this.#mailbox.drain();
  }

  /**
   * Whether the actor can handle a message now. Reading it also sets `#isScheduled`: the dispatcher
   * keeps the actor in its queue exactly if this is true.
   */
  get hasWork(): boolean {
    const hasMessages = this.#mailbox.length > 0 || this.#runner.hasSignal;
    const isReady = hasMessages && this.#state === "running" && !this.#runner.isBusy;
    this.#isScheduled = isReady;
    return isReady;
  }

  /**
   * Handles up to `budget` messages, and returns their number. Only the dispatcher calls it, and
   * reads `hasWork` afterwards. A handler may stop or restart the actor synchronously, so the loop
   * reads the state and the runner anew each time.
   */
  runMessages(budget: number): number {
    const { isResting } = this.node.loop; // read once, since the loop may handle many tells
    let handled = 0;
    while (handled < budget && this.#state === "running" && !this.#runner.isBusy) {
      // A signal is the notice that a watched actor has ended. It goes before all messages.
      const signal = this.#runner.nextSignal();
      const envelope = signal ?? this.#mailbox.shift();
      if (envelope === undefined) break;
      handled++;
      if (signal !== undefined) this.#handleSignal(signal);
      else if (isResting) this.#handle(envelope);
      else {
        this.handle(envelope);
        if (this.node.dispatcher.isOutOfTime) break;
      }
    }
    this.node.counters.messages += handled;
    this.#lifecycle?.draining?.check();
    return handled;
  }

  /**
   * Runs a message that has left the mailbox. It is timed to detect a blocked event loop, unless
   * the {@link LoopWatch} is resting to save clock readings.
   */
  handle(envelope: Envelope): void {
    const { loop } = this.node;
    if (loop.isResting) this.#handle(envelope);
    else loop.time(envelope, this.#handle.bind(this, envelope), envelope.from);
  }

  #handle(envelope: Envelope): void {
    if (envelope.isCancelled) skip(envelope);
    else if (envelope.observed === undefined) this.#runner.handle(envelope);
    else envelope.observed.handle(this);
  }

  /**
   * Asks the dispatcher to run the actor if it can handle messages. Called whenever that may have
   * changed.
   */
  wake(): void {
    if (!this.#isScheduled && this.#state === "running" && this.hasWork) this.#schedule();
    this.#lifecycle?.draining?.check();
  }

  /**
   * Waits for the calls and streams that are running.
   *
   * @returns Resolves when they may have ended, so call this method again to check. `undefined` if
   *   nothing is running and no message is about to be handled.
   */
  whenIdle(): Promise<void> | undefined {
    if (this.#runner.runningCalls > 0) return this.#runner.whenIdle();
    if (this.#mailbox.length === 0) return undefined;
    if (this.#state === "restarting") return this.#lifecycle?.restarted;
    if (this.#state !== "running") return undefined;
    return new Promise((resolve) => this.node.clock.defer(resolve));
  }

  /**
   * Starts the actor: runs the constructor and `onStart`, then handles messages.
   *
   * Called once. Without a lifecycle, a constructor's error is thrown synchronously. With a restart
   * policy, a failed start resolves, and the actor restarts in the background.
   *
   * @throws What the constructor or `onStart` threw, as an actor error; the actor is stopped then.
   */
  start(): Promise<void> {
    const signal = this.#startSignal;
    this.#startSignal = undefined;
    if (this.#lifecycle !== undefined) return this.#lifecycle.start(signal);
    try {
      this.instantiate();
    } catch (thrown) {
      const error = asActorError(thrown, this.path);
      this.node.failureListeners.reportActor(this, error);
      this.end();
      throw error;
    }
    if (this.#state === "stopped") { // by the constructor that has just returned
      this.#runner.end();
      return SETTLED;
    }
    if (typeof this.hooks?.onStart === "function") return this.lifecycle.start(signal);
    this.run();
    return SETTLED;
  }

  /** Stops an actor whose start takes too long; `start` rejects as for a stopped actor. */
  abandonStart(): void {
    this.#lifecycle?.abandonStart();
    this.#logFailure(this.stop());
  }

  /** Stops the actor on its own request; with the restart policy `"always"` it restarts instead. */
  stopItself(): void {
    this.#logFailure(this.lifecycle.stopItself()); // not awaited: it waits for the current call
  }

  /**
   * Stops the actor: running calls may finish, queued messages are refused, `onStop` runs.
   *
   * Idempotent. Calls that run longer than `limits.shutdownTimeoutMs` fail, and their
   * `context().signal` aborts.
   *
   * @param waiter The message whose handler waits for the stop.
   * @returns Resolves when the actor has ended and its name is free.
   * @throws {PulsingRuntimeError} kind `"call-cycle"`: the stop waits for that same handler. The
   *   actor stops anyway.
   */
  stop(reason?: TerminationReason, waiter?: Envelope): Promise<void> {
    if (this.#state === "stopped") return SETTLED;
    // A handler that stops its own actor is still on the stack, and not yet among the running
    // calls.
    const isDispatched = this.node.dispatcher.current === this;
    // An actor with nothing to wait for ends at once, which saves making its lifecycle.
    const isQuiet = this.#lifecycle === undefined && !isDispatched &&
      this.#runner.runningCalls === 0;
    if (!isQuiet || typeof this.hooks?.onStop === "function") {
      return this.lifecycle.stop(reason, waiter);
    }
    this.end();
    return SETTLED;
  }

  /**
   * Like {@link ActorCell.stop}, but the waiting messages are handled first, within a time.
   * {@link ActorCell.hasDiscarded} then says whether that was too short.
   */
  finish(waiter?: Envelope, timeoutMs?: number): Promise<void> {
    if (!this.#mayHaveBacklog) return this.stop("stopped", waiter);
    return this.lifecycle.drain(waiter, timeoutMs ?? this.node.stopTime.callsMs);
  }

  /** Whether messages still waited when the time of {@link ActorCell.finish} was over. */
  get hasDiscarded(): boolean {
    return this.#lifecycle?.draining?.hasDiscarded === true;
  }

  /** Ends the actor at once: no hook runs, and running calls fail. */
  kill(): void {
    this.lifecycle.kill();
  }

  terminate(mode: EndMode, options?: CallOptions): Promise<void> {
    return this.node.terminate(this, mode, options);
  }

  /** Handles an error of the user's code. The restart policy decides what follows. */
  failed(error: unknown): void {
    this.#lifecycle?.failed(error);
  }

  /**
   * Handles the end of the user's object when it lives in a worker or in another process.
   *
   * @param reason Why it ended; `"node-lost"` counts as a failure for the restart policy.
   * @param error What it failed with; when it was lost, running calls fail with this error.
   */
  endedInWorker(reason: TerminationReason, error: Error | undefined): void {
    this.lifecycle.endedInWorker(reason, error);
  }

  /** Creates the user's object; throws what its constructor throws. */
  instantiate(): void {
    const makeBody = this.#makeBody as () => ActorBody; // only a restart calls this a second time
    if (this.#lifecycle?.canRestart !== true) this.#makeBody = undefined;
    this.#runner.begin(runOwned(this.#runner, makeBody));
  }

  /** Begins to handle messages. The caller has checked that the actor is starting or restarting. */
  run(): void {
    this.#state = "running";
    this.wake();
  }

  /** Changes the state unless the actor has ended. A stopping actor refuses the queued messages. */
  enter(state: "restarting" | "stopping"): void {
    if (this.#state === "stopped") return;
    this.#state = state;
    if (state === "stopping") this.#refuseQueued();
  }

  /** Ends the user's object and prepares for a new one. */
  endRunner(): void {
    this.#runner.end();
    this.#runner = new ActorRunner(this);
  }

  /**
   * Ends the actor. The queued messages are refused, and its name is free. Watchers are not told
   * here: an actor that has any has a lifecycle, which ends it.
   */
  end(cause?: Error): void {
    this.#state = "stopped";
    this.#refuseQueued(cause);
    this.#runner.end();
    this.node.release(this);
  }

  /** The error for messages to this actor once it has stopped. */
  stoppedError(cause?: Error): PulsingRuntimeError {
    return actorStopped(this.label, this.nodeId, cause ?? this.#lifecycle?.failure);
  }

  /** Whether messages may wait: here, or in the mailbox that the actor has in its worker. */
  get #mayHaveBacklog(): boolean {
    return this.#mailbox.length > 0 || this.#runner.isInWorker;
  }

  get #isInStart(): boolean {
    return this.#state === "starting" || this.#state === "restarting";
  }

  get #notice(): Terminated {
    const { actorId: id, nodeId, path } = this;
    const notice = this.#lifecycle?.notice;
    return notice ?? { id, nodeId, reason: "stopped", ...(path !== undefined && { path }) };
  }

  /** Runs `onTerminated` in its own trace, not in that of the message that woke the dispatcher. */
  #handleSignal(signal: Envelope): void {
    const hook = { cell: this, method: "onTerminated" };
    this.node.loop.run(hook, () => this.#apart(() => this.#runner.handleSignal(signal)));
  }

  /** Runs code outside of the active trace, in a new root span if it has a `name`. */
  #apart(body: () => void, name?: string): void {
    const { observer } = this.node;
    if (observer === undefined) body();
    else observer.apart(body, name);
  }

  #schedule(): void {
    this.#isScheduled = true;
    this.node.dispatcher.schedule(this);
  }

  #refuseQueued(cause?: Error): void {
    if (this.#mailbox.length > 0) refuseAll(this, this.#mailbox.drain(), cause);
  }

  #logFailure(stopped: Promise<void>): void {
    stopped.catch((error) => this.node.logger.error("stop failed", { error }));
  }
}

const NO_TIMER: Timer = Object.freeze({ cancel: () => {} });
const SETTLED: Promise<void> = Promise.resolve();

function shutsDown({ label: actor, nodeId }: ActorCell): PulsingRuntimeError {
  const text = `Cannot tell actor "${actor}": its node is shutting down`;
  return new PulsingRuntimeError(text, { kind: "shutdown", actor, nodeId });
}

function answerFlush(envelope: Envelope): undefined {
  envelope.succeed(undefined);
  envelope.done();
}

/** Fails a message whose caller gave up before the actor handled it. */
function skip(envelope: Envelope): void {
  envelope.fail(envelope.reason);
  envelope.done();
}

/**
 * Asks an actor and resolves with the answer.
 *
 * This is the hottest path, so the parameters are not put in an object.
 */
function askLocally(
  cell: ActorCell,
  method: string | undefined,
  payload: unknown,
  options: CallOptions | undefined,
  onRefused: OnRefused | undefined,
): Promise<unknown> {
  const repeated = mayRepeatStream ? usedStreamError(method, payload) : undefined;
  if (repeated !== undefined) return rejectSoon(repeated);
  const { clone } = cell;
  const copy = clone === undefined ? payload : copyOf(clone, method, payload);
  if (clone !== undefined && copy instanceof CopyFailure) return rejectSoon(copy.error);
  const envelope = new LocalAsk(method, copy, onRefused);
  const from = currentEnvelope();
  envelope.sentDuring(from);
  envelope.values = captureValues();
  // A call that has limits, its own or its sender's, takes the slower path. Any other is only
  // linked to its sender's message (`nest`), so that the end of that actor cancels it.
  if (options !== undefined || from?.isCancellable === true) {
    return askWithin(cell, envelope, options, from);
  }
  const outer = from && outerCall(from);
  if (outer !== undefined) nest(envelope, outer);
  cell.post(envelope);
  return envelope.reply;
}

/** Tells an actor something; resolves when the mailbox has the message. */
function tellLocally(
  cell: ActorCell,
  method: string | undefined,
  payload: unknown,
  options: CallOptions | undefined,
  onRefused?: OnRefused,
): Promise<void> {
  if (options !== undefined) checkCallOptions(options);
  const { clone } = cell;
  const copy = clone === undefined ? payload : copyOf(clone, method, payload);
  if (clone !== undefined && copy instanceof CopyFailure) return rejectSoon(copy.error);
  const waiting = cell.mustWait ? new WaitingTell(method, copy) : undefined;
  const envelope = waiting ?? new Envelope(method, copy);
  envelope.sentDuring(currentEnvelope());
  envelope.values = captureValues();
  if (options !== undefined) setOptions(envelope, options);
  const refusal = cell.post(envelope);
  if (refusal !== undefined) {
    waiting?.taken.catch(() => {}); // `post` has rejected it, but the sender gets another promise
    return refusedTell(refusal, onRefused);
  }
  if (waiting === undefined) return ACCEPTED;
  waiting.onRefused = onRefused; // not earlier: a refusal in `post` would call it a second time
  return waiting.from === undefined ? waiting.taken : untilTaken(cell, waiting);
}

/**
 * Like {@link askLocally}, through interceptors. Separate, so that other calls allocate no closure.
 */
function askIntercepted(
  target: ActorCell,
  interceptors: Interceptors,
  message: InterceptedMessage,
  onRefused: OnRefused | undefined,
): Promise<unknown> {
  const { observer, clock, random } = target.node;
  return askThrough(
    { interceptors, observer, clock, random, target },
    message,
    (payload, options) => askLocally(target, message.method, payload, options, onRefused),
  );
}

/** Like {@link tellLocally}, through interceptors. */
function tellIntercepted(
  target: ActorCell,
  interceptors: Interceptors,
  message: InterceptedMessage,
  onRefused: OnRefused | undefined,
): Promise<void> {
  const { observer, clock, random } = target.node;
  return tellThrough(
    { interceptors, observer, clock, random, target },
    message,
    (payload, options) => tellLocally(target, message.method, payload, options, onRefused),
  );
}

function askWithin(
  cell: ActorCell,
  envelope: LocalAsk,
  options: CallOptions | undefined,
  from: Envelope | undefined,
): Promise<unknown> {
  const { clock } = cell.node;
  const operation = envelope.method ?? "ask";
  const wait = { clock, options: options ?? NO_CALL_OPTIONS, operation, target: cell, from };
  // This throws for wrong options, and calls the function at once unless the signal has aborted. So
  // the ask keeps its order among other messages. `deadline` is 0 without one.
  return withCallOptions(wait, (deadline) => {
    if (options !== undefined) setOptions(envelope, options);
    envelope.allowCancel();
    envelope.deadline = deadline;
    cell.post(envelope);
    const cancel = (reason: unknown) => {
      envelope.useUpStreams();
      envelope.cancel(reason);
    };
    return { reply: envelope.reply, cancel };
  });
}

/** The error of a message that cannot be copied. */
class CopyFailure {
  readonly error: unknown;

  constructor(error: unknown) {
    this.error = error;
  }
}

/** Copies a message. Separate, because `try` would keep the functions above from being inlined. */
function copyOf(clone: Clone, method: string | undefined, payload: unknown): unknown {
  try {
    return clone(payload, method === undefined ? undefined : "arguments");
  } catch (error) {
    return new CopyFailure(error);
  }
}

/** Waits for room, unless the actor itself waits for the sender, which would be a deadlock. */
function untilTaken(cell: ActorCell, { taken, method }: WaitingTell): Promise<void> {
  const onLost = (error: unknown) => cell.logLostTell(method, error);
  return unlessTellCycle(taken, { name: cell.actorId, clock: cell.node.clock, onLost });
}

function setOptions(envelope: Envelope, { headers, traceparent }: CallOptions): void {
  envelope.headers = headers;
  const origin = traceparent === undefined ? undefined : parseTraceparent(traceparent);
  if (origin !== undefined) envelope.chain = new TraceChain(origin, envelope.userJson);
}
