/**
 * Runs the user's code of one actor: its methods, hooks and streams. A restart replaces the runner
 * together with the user's object.
 *
 * The cell passes a message to {@link ActorRunner.handle} only while the runner has an object and
 * is not busy. Each message gets one answer, at once or when its promise settles, and is then
 * `done`. A call that is no longer in `RunningCalls` has been failed already, so its late result is
 * dropped.
 *
 * `failed` may restart the actor synchronously, which interrupts all running calls. So a call that
 * fails is answered or taken out of them first, and its caller gets the actor's own error.
 *
 * A call that returns a stream stays running until its `LocalStream` calls `endCall`. The stream
 * does that however it ends, also when it is cancelled. `failCall` answers a message and marks it
 * as done.
 */

import { isCollectionIterator } from "../../../base/platform/stream_iterators.ts";
import type { Clock, Timer } from "../../../base/platform/clock.ts";
import type { ActorHooks } from "../actor_interfaces.ts";
import { Envelope, LocalAsk } from "../calls/envelope.ts";
import { incomingCall, type Interceptors } from "../calls/interceptors.ts";
import { isThenable, type Method } from "../classes/methods.ts";
import {
  enterEnvelope,
  leaveEnvelope,
  resumeCall,
  runInCall,
  runInEnvelope,
  valuesOfCall,
} from "../current_call.ts";
import type { Terminated } from "../termination_notice.ts";
import { DelayedTimers } from "../delayed_calls.ts";
import { Mailbox } from "../dispatch.ts";
import { isStream, iteratorOf, ReplyStream } from "../reply_stream.ts";
import { type RejectionOwner, STRAY_REJECTION } from "../stray_rejections.ts";
import type { ActorBody, ActorProcess } from "./actor_body.ts";
import type { ActorCell } from "./actor_cell.ts";
import {
  closeLateStream,
  failCall,
  isCallersError,
  logFailure,
  logLateFailure,
  logUnreadStream,
} from "./call_failure.ts";
import { LocalStream } from "./local_stream.ts";
import { type RunningCall, RunningCalls } from "./running_calls.ts";
import { callInterrupted, type Interruption } from "./stopped_target.ts";
import { captureValues } from "../../../base/platform/async_scope.ts";
import { inMicrotask, noteSplitWork } from "../../../base/platform/microtask.ts";

const TOO_MANY_STREAMS =
  'an actor has too many open streams, so all its calls wait (limit "runningCalls")';

/** Runs one object of the user, from its constructor to its end. */
export class ActorRunner implements RejectionOwner {
  readonly cell: ActorCell;
  /**
   * The adapter through which the user's object is called; `undefined` until the object's
   * constructor has returned, and after its end.
   */
  #body: ActorBody | undefined = undefined;
  // The other parts are created on first use, which keeps spawning cheap.
  #running: RunningCalls | undefined = undefined;
  /** The queued notices that watched actors have ended, which the methods here call signals. */
  #signals: Mailbox | undefined = undefined;
  #timers: DelayedTimers | undefined = undefined;
  #hookEnvelope: Envelope | undefined = undefined;
  #answerHold: AnswerHold | undefined = undefined;
  #hasHandledMessage = false;
  /**
   * The message that holds the mailbox back, because an interceptor has not yet passed it on.
   */
  #heldBy: Envelope | undefined = undefined;

  constructor(cell: ActorCell) {
    this.cell = cell;
  }

  /** Sets the user's object. */
  begin(body: ActorBody): void {
    this.#body = body;
  }

  get clock(): Clock {
    return this.cell.node.clock;
  }

  /** The hooks of the user's object; `undefined` while there is none. */
  get hooks(): ActorHooks | undefined {
    return this.#body?.hooks;
  }

  /** Whether the user's object lives in a worker, where its calls run. */
  get isInWorker(): boolean {
    return this.#body?.isInWorker === true;
  }

  /** The process of the user's object, if that is not the node's. */
  get process(): ActorProcess | undefined {
    return this.#body?.process;
  }

  /** Whether the next message waits until the current one is answered. */
  get isSequential(): boolean {
    return this.#body?.isSequential ?? false;
  }

  /** Whether the next message has to wait. */
  get isBusy(): boolean {
    if (this.#heldBy !== undefined || this.#body?.isBusy === true) return true;
    const running = this.#running?.size ?? 0; // `runningCalls`, without entering its getter
    if (running === 0) return false;
    if (this.isSequential || this.#answerHold?.isHolding === true) return true;
    return running >= this.cell.node.limits.runningCalls;
  }

  /** Whether another message may start while the current ones are still running. */
  get hasRoom(): boolean {
    return this.#heldBy === undefined && this.runningCalls < this.cell.node.limits.runningCalls;
  }

  /** Whether every call so far has ended synchronously, so that a stop has nothing to wait for. */
  get hasOnlySyncCalls(): boolean {
    return this.#running === undefined && !this.isInWorker;
  }

  /** Calls and streams that have not ended. */
  get runningCalls(): number {
    return this.#running?.size ?? 0;
  }

  /** The calls and streams that have not ended, as a list. */
  get running(): readonly RunningCall[] {
    return this.#running?.list() ?? [];
  }

  /** The part of {@link ActorRunner.runningCalls} that are streams. */
  get openStreams(): number {
    return this.#running?.streams ?? 0;
  }

  /** Whether the object has handled a message without failing. */
  get hasHandledMessage(): boolean {
    return this.#hasHandledMessage;
  }

  /**
   * Notes that the object has handled a message without failing. That resets the count of
   * consecutive failures.
   *
   * @param message Omitted for an error that does not count as a failure. In a worker only answered
   *   messages count, since a tell may still crash the worker.
   */
  handledMessage(message?: Envelope): void {
    this.#hasHandledMessage ||= !this.isInWorker || message?.wantsReply === true;
  }

  /** Whether a call with this `Envelope.serial` is running. */
  isRunning(serial: number): boolean {
    for (const running of this.#running ?? []) if (running.serial === serial) return true;
    return false;
  }

  /** The envelope for the context of hooks, which handle no message. */
  get hookEnvelope(): Envelope {
    if (this.#hookEnvelope === undefined) {
      this.#hookEnvelope = new Envelope(undefined, undefined);
      this.#hookEnvelope.cell = this.cell;
      this.#hookEnvelope.owner = this;
    }
    return this.#hookEnvelope;
  }

  /** Whether a serial is that of {@link ActorRunner.hookEnvelope}. */
  isHook(serial: number): boolean {
    return this.#hookEnvelope?.serial === serial;
  }

  /** Whether an envelope is {@link ActorRunner.hookEnvelope}. */
  isOfHooks(envelope: Envelope): boolean {
    return this.#hookEnvelope === envelope;
  }

  /** Resolves when all running calls and streams have ended. There must be one. */
  whenIdle(): Promise<void> | undefined {
    return this.#running?.whenIdle();
  }

  /** See {@link RunningCalls.failStream}. */
  failStream(envelope: Envelope, error: Error): void {
    this.#running?.failStream(envelope, error);
  }

  /** See {@link RunningCalls.failUnawaitedStreams}. */
  failUnawaitedStreams(error: Error): void {
    this.#running?.failUnawaitedStreams(error);
  }

  /** Calls `run` after a delay, unless the object has ended by then. */
  delay(delayMs: number, run: () => void): Timer {
    const { node, label } = this.cell;
    this.#timers ??= new DelayedTimers();
    return this.#timers.add(node, label, delayMs, run);
  }

  /** Whether a notice waits for `onTerminated`. */
  get hasSignal(): boolean {
    return this.#signals !== undefined && this.#signals.length > 0;
  }

  /** Queues the notice that a watched actor has ended. */
  addSignal(notice: Terminated): void {
    const signal = new Envelope(undefined, notice);
    signal.cell = this.cell;
    signal.owner = this;
    this.#signals ??= new Mailbox(Infinity, 0);
    this.#signals.push(signal); // at most one for each watch
  }

  /** Removes and returns the oldest notice. Notices are handled before messages. */
  nextSignal(): Envelope | undefined {
    return this.#signals?.shift();
  }

  /**
   * Calls a hook in the context of the actor.
   *
   * @returns Settles as the hook does; `undefined` if it has succeeded without a promise.
   */
  runHook<A>(
    method: "onStart" | "onStop",
    hook: (hooks: ActorHooks, argument: A) => unknown,
    argument: A,
  ): Promise<unknown> | undefined {
    const { hooks } = this;
    if (hooks === undefined) return undefined;
    try {
      const result = this.cell.node.loop.isResting
        ? runInEnvelope(this.hookEnvelope, hook, hooks, argument)
        : timeHook(this, method, hook, hooks, argument);
      return Object(result) === result ? Promise.resolve(result) : undefined;
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Runs `onTerminated` for a notice. */
  handleSignal(signal: Envelope): void {
    const body = this.#body as ActorBody; // a running actor has one
    const notice = signal.payload as Terminated; // set by `addSignal`
    this.#running ??= new RunningCalls();
    const running = this.#running;
    running.add(signal, this.cell.node.loop.now);
    const hook = runInEnvelope(signal, async () => {
      if (typeof body.hooks.onTerminated === "function") await body.hooks.onTerminated(notice);
    });
    void hook.then(() => this.endCall(signal), (error) => {
      this.endCall(signal);
      const { node, label } = this.cell;
      node.logger.error("actor's onTerminated failed", { actor: label, error });
      this.failed(signal, error);
    });
  }

  /**
   * Calls the method for a message and answers with its result. Between `enterEnvelope` and
   * `leaveEnvelope` the message is the current one, so that log entries have its trace (see
   * `current_call.ts`).
   */
  handle(envelope: Envelope): void {
    const body = this.#body as ActorBody; // a running actor has one
    envelope.cell = this.cell;
    envelope.owner = this;
    const previous = enterEnvelope(envelope);
    try {
      const method = body.lookup(envelope);
      const { interceptors } = this.cell.node;
      if (interceptors === undefined) {
        this.#succeed(envelope, this.#run(body, method, envelope));
      } else {
        const running = this.#addRunning(envelope); // before the call, which may fail at once
        const result = this.#runIntercepted(interceptors, body, method, envelope);
        this.#answerLater(envelope, result, running);
      }
    } catch (error) {
      failCall(this.cell, envelope, error);
    } finally {
      leaveEnvelope(previous);
    }
  }

  /** Removes a call that has ended. */
  endCall(envelope: Envelope): void {
    envelope.done();
    if (this.#running?.remove(envelope)) this.cell.wake();
  }

  /**
   * Reports an error of the user's code. The restart policy decides what follows. It does not
   * answer the call.
   */
  failed(envelope: Envelope, error: unknown): void {
    if (this.#body === undefined || isCallersError(envelope, error)) return;
    if (this.#body.isFailure?.(error) === false) return;
    const previous = enterEnvelope(envelope); // so that the log has the trace of an async call too
    try {
      const { state } = this.cell;
      this.cell.failed(error);
      // If the state has changed, the restart policy has acted and logs the error itself.
      if (this.cell.state === state) logFailure(this.cell, envelope, error);
    } finally {
      leaveEnvelope(previous);
    }
  }

  /**
   * Logs a stray rejection of an entity, or of an actor with a restart policy. The latter also
   * fails, unless this object has been replaced.
   *
   * Returns `false` for any other actor, whose rejection ends the process.
   */
  takeRejection(error: unknown, envelope?: Envelope): boolean {
    const { cell } = this;
    if (cell.entity === undefined && !cell.lifecycle.canRestart) return false;
    const method = envelope?.method;
    cell.node.logger.error(STRAY_REJECTION, { actor: cell.label, ...method && { method }, error });
    if (cell.runner !== this || envelope && isCallersError(envelope, error)) return true;
    // What each start leaves behind must count as a failed start, or the restarts would never end.
    const isOfStart = envelope === undefined || this.isOfHooks(envelope);
    cell.lifecycle.rejected(error, isOfStart ? "failed-start" : "failure");
    return true;
  }

  /** See {@link ActorBody.breakCycle}. */
  breakCycleInWorker(ask: Envelope): void {
    this.#body?.breakCycle?.(ask, this.cell);
  }

  /** See {@link ActorBody.drain}. */
  drainInWorker(): Promise<void> | undefined {
    return this.#body?.drain?.();
  }

  /** Fails the open streams, and those that running calls still return, because the actor stops. */
  failStreams(): void {
    this.#running?.failStreams(() => this.cell.stoppedError());
  }

  /** Waits for the running calls, and fails those that take too long. */
  finishCalls(timeoutMs?: number): Promise<void> | undefined {
    return this.#running && this.#finish(this.#running, timeoutMs);
  }

  async #finish(running: RunningCalls, timeoutMs: number | undefined): Promise<void> {
    const { node, label } = this.cell;
    this.failStreams();
    const error = () => this.#interrupted("was stopped");
    const left = await running.finish(node.clock, timeoutMs ?? node.stopTime.callsMs, error);
    if (left === 0) return;
    const text = "calls did not end within shutdownTimeoutMs of a stop, and were given up";
    node.logger.warn(text, { actor: label, calls: left });
  }

  /** Fails the running calls at once, because the actor is interrupted. */
  interruptCalls(why: Interruption, cause?: Error): void {
    this.#running?.interrupt(() => this.#interrupted(why, cause));
  }

  /** Fails the running calls at once with an error. */
  failCalls(error: Error): void {
    this.#running?.abandon(() => error);
  }

  /**
   * Ends the object. The signal of its hooks aborts, and its timers are cancelled. It fails no
   * calls: the lifecycle has first awaited or interrupted them. It may be called twice.
   */
  end(): void {
    this.#hookEnvelope?.abandon(this.cell.stoppedError.bind(this.cell));
    this.#timers?.clear(); // after the abort, whose listeners may set timers
    this.#timers = undefined;
    this.#signals = undefined;
    this.#hookEnvelope = undefined;
    this.#running = undefined;
    this.#body = undefined;
  }

  #run(body: ActorBody, method: Method, envelope: Envelope): unknown {
    try {
      if (body.isInWorker) return body.run(method, envelope); // the user's code runs there
      // Also for a method that returns a plain value: it may have started a timer or a promise.
      return runInCall(envelope, runMethod, body, method);
    } catch (error) {
      this.failed(envelope, error); // at once, so that the next message is for the new object
      throw error;
    }
  }

  #runIntercepted(
    interceptors: Interceptors,
    body: ActorBody,
    method: Method,
    envelope: Envelope,
  ): Promise<unknown> {
    envelope.payload = this.cell.payloadOf(envelope);
    const call = incomingCall(this.cell, envelope, this.cell.node.random);
    // When the caller gives up, the call ends without waiting for the interceptors.
    // `whenCancelled` never calls back for a message that is cancelled already, so `run` checks.
    const unbind = envelope.whenCancelled((reason) => {
      if (!this.#running?.has(envelope)) return;
      if (this.#heldBy === envelope) this.#heldBy = undefined;
      envelope.fail(reason);
      this.endCall(envelope);
    });
    const run = (payload: unknown) => {
      unbind();
      if (envelope.isCancelled) throw envelope.reason;
      if (this.#body === undefined) throw this.#interrupted("failed in another call");
      envelope.payload = payload;
      envelope.values = captureValues(); // a stream also sees what the interceptors have set
      const result = body.run(method, envelope);
      this.#holdFor(envelope)?.follow(envelope, result);
      return result;
    };
    // `runIncoming` calls `hold` if the interceptors have not called `run` synchronously, and then
    // `release` once: right before `run`, or when they settle without it. It calls `failed` if
    // `run` throws or rejects, before the interceptors get the error.
    const gate = {
      hold: () => {
        this.#heldBy = envelope;
      },
      release: () => {
        if (this.#heldBy === envelope) this.#heldBy = undefined;
        this.cell.wake();
      },
      failed: (error: unknown) => {
        const running = this.#running;
        // A restart interrupts all running calls. This one is spared, so that its caller gets the
        // actor's own error.
        running?.exclude(envelope);
        this.failed(envelope, error); // at once, so that the next message is for the new object
        if (this.cell.state === "running") running?.include(envelope, this.cell.node.loop.now);
      },
    };
    return resumeCall(valuesOfCall(envelope), () => interceptors.runIncoming(call, run, gate));
  }

  /** Answers with a result. The node has a `clone` only if it copies all messages and answers. */
  #succeed(envelope: Envelope, value: unknown): void {
    if (typeof value === "object" && value !== null) return this.#answer(envelope, value);
    const { clone } = this.cell.node;
    envelope.succeed(clone === undefined ? value : clone(value)); // functions and symbols throw
    if (!this.#hasHandledMessage) this.handledMessage(envelope);
    envelope.done();
  }

  /** Answers with an object. If one of its getters throws, no answer is sent. */
  #answer(envelope: Envelope, result: object): void {
    // A thenable or an iterable may begin its work when it is opened, so that needs the context.
    if (isThenable(result)) {
      const promise = result.constructor === Promise
        ? result
        : resumeCall(valuesOfCall(envelope), adopt.bind(undefined, result));
      this.#answerLater(envelope, promise, this.#addRunning(envelope), (error) => {
        this.failed(envelope, error);
      });
      return this.#holdFor(envelope)?.pause();
    }
    const iterator = isStream(result)
      ? resumeCall(valuesOfCall(envelope), iteratorOf.bind(undefined, result))
      : messageIterator(envelope, result);
    if (iterator === undefined) {
      const value = this.#body === undefined ? result : this.#body.unwrap(envelope, result);
      const { clone } = this.cell.node;
      envelope.succeed(clone === undefined ? value : clone(value));
      if (!this.#hasHandledMessage) this.handledMessage(envelope);
      return envelope.done();
    }
    this.#running ??= new RunningCalls();
    const running = this.#running;
    const stream = new LocalStream(this, envelope, iterator);
    if (!envelope.wantsReply) {
      void stream.cancel();
      return logUnreadStream(this.cell.node.logger, this.cell.label, envelope.method);
    }
    const { node } = this.cell;
    running.addStream(envelope, stream, node.loop.now);
    const { runningCalls } = node.limits;
    if (running.streams >= runningCalls) {
      node.warnings.warn("streams", TOO_MANY_STREAMS, { actor: this.cell.label, runningCalls });
    }
    envelope.succeed(new ReplyStream(stream));
    this.#body?.onStreamOpened?.();
  }

  /**
   * Adds a call that is answered later; returns `undefined` when the call has ended its own actor.
   */
  #addRunning(envelope: Envelope): RunningCalls | undefined {
    if (this.#body === undefined) return undefined;
    this.#running ??= new RunningCalls();
    const running = this.#running;
    running.add(envelope, this.cell.node.loop.now);
    return running;
  }

  /**
   * Answers a call when its result settles. If the call has killed its own actor, there is no
   * `running`: this then throws the error for the caller, and the result is dropped.
   *
   * @param running The collection that contains the call.
   * @param failed Called when the call fails; this may be a failure of the actor.
   */
  #answerLater(
    envelope: Envelope,
    result: PromiseLike<unknown>,
    running: RunningCalls | undefined,
    failed?: (error: unknown) => void,
  ): void {
    void Promise.resolve(result).then((value) => {
      this.#resumed(envelope);
      if (!running?.has(envelope)) {
        closeLateStream(this.cell, envelope, value);
        return;
      }
      try {
        this.#succeed(envelope, value);
      } catch (error) {
        failCall(this.cell, envelope, error);
      }
      if (!running.isStream(envelope)) this.endCall(envelope);
      else this.cell.wake(); // a drain waits for calls, but not for streams
    }, (error) => {
      this.#resumed(envelope);
      if (!running?.has(envelope)) return logLateFailure(this.cell, envelope, error);
      failCall(this.cell, envelope, error);
      this.endCall(envelope);
      failed?.(error);
    });
    if (running === undefined) throw this.#interrupted("was killed");
  }

  /**
   * Returns the {@link AnswerHold} if the call needs one: its answer will be copied, and the
   * actor's next message could change the answer before that.
   */
  #holdFor(envelope: Envelope): AnswerHold | undefined {
    // Any other message that wants a reply has come over a link, which encodes the answer.
    const isCopied = envelope instanceof LocalAsk
      ? this.cell.node.clone !== undefined
      : envelope.wantsReply;
    if (!isCopied || this.isInWorker || this.isSequential) return undefined;
    this.#answerHold ??= new AnswerHold(this.cell);
    return this.#answerHold.isNeeded ? this.#answerHold : undefined;
  }

  #resumed(envelope: Envelope): void {
    this.#answerHold?.release(envelope);
    const { loop } = this.cell.node;
    if (!loop.isResting) loop.resumed(envelope);
  }

  #interrupted(why: Interruption, cause?: Error): Error {
    return callInterrupted(this.cell.label, this.cell.nodeId, why, cause);
  }
}

/**
 * Calls the method of a message. A closure instead would take a third of the time of a tell on Bun.
 */
function runMethod(envelope: Envelope, body: ActorBody, method: Method): unknown {
  return body.run(method, envelope);
}

/**
 * Runs and times a hook. It is separate so that other hooks skip its closure, which costs 5 % of a
 * spawn.
 */
function timeHook<A>(
  { cell, hookEnvelope }: ActorRunner,
  method: string,
  hook: (hooks: ActorHooks, argument: A) => unknown,
  hooks: ActorHooks,
  argument: A,
): unknown {
  const run = () => runInEnvelope(hookEnvelope, hook, hooks, argument);
  return cell.node.loop.time({ cell, method }, run);
}

function adopt(thenable: PromiseLike<unknown>): Promise<unknown> {
  return Promise.resolve(thenable);
}

/**
 * Returns the iterator if a raw message was answered with a collection's iterator, which is sent as
 * a stream.
 *
 * This does not apply to methods: their return type promises the caller an iterator.
 */
function messageIterator({ method }: Envelope, result: object): Iterator<unknown> | undefined {
  return method === undefined && isCollectionIterator(result) ? result : undefined;
}

/**
 * Keeps an actor's next message waiting until the result of a call has been copied, but never
 * beyond the current turn of the event loop.
 *
 * The result of an async method, or one that passes interceptors, is encoded some microtasks after
 * the method has returned it. A message that ran in between could change it: `async list()` returns
 * `this.items`, and the next message adds an item before the array is encoded.
 */
class AnswerHold {
  /**
   * False for the package's own actors, such as those of queues, which do not change what they have
   * returned.
   */
  readonly isNeeded: boolean;
  readonly #cell: ActorCell;
  #pauses = 0;
  /** The calls whose results are on their way through the interceptors. */
  #returning: Set<Envelope> | undefined = undefined;
  /** Lets the actor go on if a message waits, or a notice that a watched actor has ended. */
  readonly #endPause = (): void => {
    this.#pauses--;
    if (this.#cell.nextQueued !== undefined || this.#cell.runner.hasSignal) this.#cell.wake();
  };

  constructor(cell: ActorCell) {
    this.#cell = cell;
    this.isNeeded = !cell.node.isRuntimeActor(cell);
  }

  /** Whether the next message has to wait. */
  get isHolding(): boolean {
    return this.#pauses > 0 || (this.#returning !== undefined && this.#returning.size > 0);
  }

  /**
   * Delays the next message by one microtask, so that a settled promise runs its callbacks first.
   */
  pause(): void {
    // Lets a connection delay its write, so that the next message's answer goes into the same one.
    if (this.#cell.nextQueued !== undefined) noteSplitWork();
    this.#pauses++;
    inMicrotask(this.#endPause);
  }

  /**
   * Delays the next message from when a method has its result until {@link AnswerHold.release}.
   *
   * An interceptor may wait for anything, even for this actor. So the delay ends with the current
   * turn of the event loop.
   */
  follow(envelope: Envelope, result: unknown): void {
    if (!(result instanceof Promise)) return this.#hold(envelope, result);
    result.then((value) => this.#hold(envelope, value), () => {}); // the interceptors get the error
    this.pause();
  }

  /** Stops delaying the next message for a call that is about to be answered. */
  release(envelope: Envelope): void {
    if (this.#returning?.delete(envelope)) this.#cell.wake();
  }

  #hold(envelope: Envelope, value: unknown): void {
    if (typeof value !== "object" || value === null || envelope.isDone) return;
    if (this.#returning === undefined) {
      this.#returning = new Set();
      this.#cell.node.clock.defer(() => this.#releaseAll());
    }
    this.#returning.add(envelope);
  }

  #releaseAll(): void {
    this.#returning = undefined;
    this.#cell.wake();
  }
}
