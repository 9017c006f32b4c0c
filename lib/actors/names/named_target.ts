/**
 * Delivers the messages of a reference that was resolved by name. Such a reference leads to
 * whichever actor has the name now, so it keeps working when that actor is replaced. If several
 * nodes have an actor of the name, a policy chooses among them, once or for each call.
 *
 * A message goes to another actor only if the first has refused it, which proves that it was not
 * handled.
 *
 * All such references of a node share its `Resolver`, which counts their waiting and running calls.
 * Its `candidates` are the actors of a name on members that are alive or suspect, and `choices` are
 * the same with their load. `preferred` may leave out restarting ones, if another runs.
 * `canGetActor` is false if waiting is pointless, as when this node is closed or the requested one
 * is gone. `mayBeUnheard` says that another member may have the name without this node knowing.
 */

import type { ActorTarget } from "../actor/actor_ref.ts";
import { type CallOptions, checkCallOptions } from "../actor/calls/call_options.ts";
import { askLater, peek } from "../actor/calls/call_cycles.ts";
import { discardPromise } from "../actor/classes/methods.ts";
import { GatedTarget } from "../actor/dispatch.ts";
import { Sender } from "../actor/current_call.ts";
import type { Watcher } from "../actor/termination_notice.ts";
import { type OnRefused, refused } from "../actor/calls/refusal.ts";
import { ACCEPTED } from "../actor/calls/tell_promise.ts";
import type { ActorId, ActorPath, NodeId } from "../../base/address.ts";
import { machineOf } from "../../base/platform/clock.ts";
import { rejectSoon } from "../../base/platform/microtask.ts";
import type { Candidate, Policy, PolicyCall } from "../cluster/policies/policies.ts";
import { PulsingRuntimeError } from "../../base/errors.ts";
import { causeOfFailedCall, isActorGone } from "../../base/failed_calls.ts";
import type { RemoteActor } from "../link/calls/remote_target.ts";
import type { ResolveSteps } from "./resolve_builder.ts";
import type { Resolver } from "./resolver.ts";
import { ReplyStream, whenStreamEnds } from "../actor/reply_stream.ts";

/** Which actors a reference can lead to, and how it chooses one of them. */
export interface NameQuery {
  readonly path: ActorPath;
  /** The options of the lookup, such as the only node to look on. */
  readonly steps: ResolveSteps;
  readonly policy: Policy;
  /** Whether the policy chooses an actor for each call, or one that gets all calls. */
  readonly choice: "each-call" | "once";
}

/** One attempt to deliver a message. */
interface Attempt {
  readonly method: string | undefined;
  readonly payload: unknown;
  /** The payload as it was when the call began to wait; `undefined` if it has not waited. */
  readonly copy: unknown;
  readonly options: CallOptions | undefined;
  /**
   * The caller's context and deadline, which later attempts keep. Its `timeLeft()` counts only the
   * call's own timeout, not a deadline that the call inherits.
   */
  readonly sender: Sender;
  readonly onRefused: OnRefused | undefined;
  /** The actors that have refused the message. */
  readonly tried: ReadonlySet<ActorId>;
  /** The error of the last actor that refused the message. */
  readonly refusal: Error | undefined;
  /** The tried actors whose node was unreachable. Unlike stopped actors, they may come back. */
  readonly unreached: ReadonlySet<ActorId>;
  /** Whether this is the first attempt, at the time of the call. */
  readonly isFirst: boolean;
}

/**
 * The object inside a reference that sends its messages, here to one actor of the name. When that
 * actor is gone, it switches to another one.
 *
 * A message is sent to another actor only if it is certain that no actor has handled it. A call
 * that may have been handled fails with a retryable error, and the next call finds the new actor. A
 * tell to another node is logged there as lost if the actor is gone by the time it arrives; later
 * messages go to the new actor as soon as this node knows of it.
 *
 * If no actor has the name, a call with a deadline waits for one. Any other message waits until the
 * other members have been asked for the name. None waits for an actor that has the name but cannot
 * be reached: later calls would overtake it once the link is back.
 */
export class NamedTarget extends GatedTarget implements ActorTarget {
  /** The id of the first actor, or the name if a policy chooses an actor for each call. */
  readonly identity: string;
  readonly #resolver: Resolver;
  readonly #query: NameQuery;
  /**
   * With `"once"`, the actor that gets all messages. With `"each-call"`, only the actor that the
   * reference stands for when it is watched, or sent in a message.
   */
  #current: ActorTarget | undefined;
  /** The last value of `#current`. The reference still stands for it when no actor has the name. */
  #last: ActorTarget | undefined;
  /**
   * The revision when `#current` was last checked. The revision is a number that changes whenever
   * the cluster's registry of names may have changed.
   */
  #revision: number;

  /**
   * @param actor The actor to begin with; absent: the first use looks for one.
   */
  constructor(resolver: Resolver, query: NameQuery, actor?: RemoteActor) {
    super();
    this.#resolver = resolver;
    this.#query = query;
    this.identity = actor?.actorId ?? query.path;
    this.#last = actor && resolver.targetOf(actor);
    this.#current = this.#last;
    this.#revision = resolver.revision;
    machineOf(resolver.clock)?.adoptTarget(this);
  }

  get path(): ActorPath {
    return this.#query.path;
  }

  get actorId(): ActorId {
    return this.instance.actorId;
  }

  get nodeId(): NodeId {
    return this.instance.nodeId;
  }

  get address(): string | undefined {
    return this.instance.address;
  }

  get className(): string | undefined {
    return this.instance.className;
  }

  /**
   * The actor that the reference leads to now.
   *
   * It changes only when another actor has the name.
   *
   * @throws {PulsingRuntimeError} Kind `"no-instance"`: no actor has had the name yet.
   */
  get instance(): ActorTarget {
    const current = this.#keepOrChoose(undefined, NOBODY) ?? this.#last;
    if (current === undefined) throw noInstance(this.#query.path, this.#query.steps);
    this.#last = current;
    return current;
  }

  /**
   * Sends an ask. The base class calls this and `tellNow` once the message may leave its sender.
   */
  askNow(
    method: string | undefined,
    payload: unknown,
    given?: CallOptions,
    onRefused?: OnRefused,
  ): Promise<unknown> {
    const { withTimeout } = this.#resolver;
    const options = withTimeout === undefined
      ? given
      : withTimeout({ path: this.path, className: undefined }, given);
    const attempt = this.#firstAttempt(method, payload, options, onRefused);
    // While no name changes, there is nothing to choose.
    const isSettled = this.#query.choice === "once" && this.#resolver.revision === this.#revision;
    const target = isSettled ? this.#current : undefined;
    return target === undefined ? this.#ask(attempt) : this.#send(attempt, target);
  }

  tellNow(method: string | undefined, payload: unknown, options?: CallOptions): Promise<void> {
    return this.#tell(this.#firstAttempt(method, payload, options, undefined));
  }

  logLostTell(method: string | undefined, error: unknown): void {
    this.#resolver.lostTells.add({ actor: this.path, method, error });
  }

  watch(watcher: Watcher): void {
    this.instance.watch(watcher);
  }

  /**
   * Does not reach an actor that the reference has left since `watch`. So an actor's context
   * watches `instance`, and remembers that target.
   */
  unwatch(watcher: Watcher): void {
    (this.#current ?? this.#last)?.unwatch(watcher);
  }

  #firstAttempt(
    method: string | undefined,
    payload: unknown,
    options: CallOptions | undefined,
    onRefused: OnRefused | undefined,
  ): Attempt {
    return {
      method,
      payload,
      copy: undefined,
      options,
      sender: new Sender(this.#resolver, options),
      onRefused,
      tried: NOBODY,
      refusal: undefined,
      unreached: NOBODY,
      isFirst: true,
    };
  }

  #ask(attempt: Attempt): Promise<unknown> {
    let target: ActorTarget | undefined;
    try {
      target = this.#next(attempt);
    } catch (error) {
      return rejectSoon(error); // thrown by the policy
    }
    if (target !== undefined) return this.#send(attempt, target);
    if (!this.#mayWait(attempt)) return refused(this.#noInstance(attempt), attempt.onRefused);
    const { signal } = attempt.sender;
    return askLater(
      ({ label }) => label === this.path,
      (pass) => this.#sendLater(attempt, signal, (next, target) => pass(this.#send(next, target))),
    );
  }

  /** Whether a message that has found no actor waits for one, by the rules of the class comment. */
  #mayWait({ sender, unreached }: Attempt): boolean {
    const { path, steps } = this.#query;
    const hasReason = sender.timeLeft() !== Infinity || this.#resolver.mayBeUnheard(path);
    return hasReason && this.#resolver.canGetActor(path, steps) &&
      !this.#resolver.candidates(path, steps).some(({ actorId }) => unreached.has(actorId));
  }

  /** Waits until an actor has the name, and sends the message to it. */
  async #sendLater(
    first: Attempt,
    signal: AbortSignal | undefined,
    sendTo: (next: Attempt, target: ActorTarget) => Promise<unknown>,
  ): Promise<unknown> {
    // `#mayWait` has seen that no unreached actor has the name. One that gets it back may be tried
    // again.
    const attempt = { ...first, tried: first.tried.difference(first.unreached) };
    if (attempt.options !== undefined) checkCallOptions(attempt.options);
    const { path, steps } = this.#query;
    const resolver = this.#resolver;
    let reply: Promise<unknown> | undefined;
    // `waitToSend` calls this at each change of the name, in the order in which the calls began to
    // wait, until it returns `true`. It also resolves when the time is up, or without a timeout
    // when the members have answered. It rejects if the signal aborts or too many calls wait.
    const send = (copy: unknown) => {
      if (!resolver.canGetActor(path, steps)) return true; // waits no longer
      const isNew = ({ actorId }: RemoteActor) => !attempt.tried.has(actorId);
      const target = resolver.candidates(path, steps).some(isNew) ? this.#next(attempt) : undefined;
      if (target === undefined) return false;
      const next = { ...attempt, copy: attempt.copy ?? copy, isFirst: false };
      reply = attempt.sender.run(() => sendTo(next, target));
      reply.catch(() => {}); // awaited below, a few microtasks later
      return true;
    };
    if (attempt.sender.timeLeft() > 0) {
      await resolver.waitToSend(path, attempt, signal, send);
    }
    return await (reply ?? refused(this.#noInstance(attempt), attempt.onRefused));
  }

  #send(attempt: Attempt, target: ActorTarget): Promise<unknown> {
    const { method, sender, onRefused, isFirst } = attempt;
    const left = isFirst ? attempt.options : sender.optionsLeft();
    if (!isFirst && left?.timeoutMs === 0) return rejectSoon(this.#noInstance(attempt));
    const { actorId } = target;
    // `payloadFor` gives the original to an actor that shares objects with its caller, and the
    // copy, if there is one, to any other. It throws if it has to make a copy and cannot.
    let { payload } = attempt;
    try {
      if (!isFirst) payload = this.#resolver.payloadFor(actorId, payload, attempt.copy);
    } catch (error) {
      return rejectSoon(error);
    }
    const call = this.#resolver.inFlight?.begin(actorId);
    // A target calls the last argument instead of rejecting if no actor has handled the call. What
    // that returns becomes the reply.
    const reply = target.ask(method, payload, left, (error) => {
      call?.end();
      if (!isActorGone(error)) return refused(error, onRefused);
      return this.#sendToAnother(attempt, actorId, error, (next) => this.#ask(next));
    });
    call?.endWith(reply);
    return reply;
  }

  #tell(attempt: Attempt): Promise<void> {
    let target: ActorTarget | undefined;
    try {
      target = this.#next(attempt);
    } catch (error) {
      return rejectSoon(error); // thrown by the policy
    }
    if (target !== undefined) return this.#tellTo(attempt, target);
    // A tell waits for the answers of the other members, but not for its timeout.
    const options = { ...attempt.options, timeoutMs: Infinity };
    const sender = attempt.sender.resume(() => new Sender(this.#resolver, options));
    const untimed = { ...attempt, sender };
    const mayWait = this.#resolver.hasRoomToWait && this.#mayWait(untimed);
    if (!mayWait) return rejectSoon(this.#noInstance(attempt));
    return this.#sendLater(untimed, undefined, (next, target) => this.#tellTo(next, target)).then(
      () => {},
    );
  }

  #tellTo(attempt: Attempt, target: ActorTarget): Promise<void> {
    const { method, options, isFirst } = attempt;
    const { actorId } = target;
    const payload = isFirst
      ? attempt.payload
      : this.#resolver.payloadFor(actorId, attempt.payload, attempt.copy);
    // A target either calls `resend` with a refusal, or rejects with it. If the second attempt
    // fails, its error reaches `resend` too, and must not cause a third.
    let isResent = false;
    const resend = async (error: unknown) => {
      if (isResent || !isActorGone(error)) return await rejectSoon(error);
      isResent = true;
      await this.#sendToAnother(attempt, actorId, error, (next) => this.#tell(next));
    };
    const sent = target.tell(method, payload, options, resend);
    // A rejection arrives some microtasks later, when asks and new messages may have overtaken it.
    return sent === ACCEPTED ? sent : sent.catch(resend);
  }

  /** Sends a message to another actor, after the first one has refused it because it is gone. */
  #sendToAnother<R>(
    attempt: Attempt,
    refusedBy: ActorId,
    refusal: Error,
    send: (next: Attempt) => Promise<R>,
  ): Promise<R> {
    if (this.#current?.actorId === refusedBy) this.#current = undefined;
    const tried = new Set([...attempt.tried, refusedBy]);
    const unreached = mayComeBack(refusal)
      ? new Set([...attempt.unreached, refusedBy])
      : attempt.unreached;
    const next = { ...attempt, tried, unreached, refusal, isFirst: false };
    // `run` restores the sender's context, and skips the gate that the message has passed already.
    return attempt.sender.run(() => send(next));
  }

  /** The actor for the next attempt; `undefined` if all were tried. */
  #next(attempt: Attempt): ActorTarget | undefined {
    return this.#query.choice === "once"
      ? this.#keepOrChoose(attempt, attempt.tried)
      : this.#choose(attempt, attempt.tried);
  }

  /**
   * Returns the current actor if it still has the name and was not tried. Otherwise chooses a new
   * one. If there is none, an actor on a node that is shutting down stays current.
   */
  #keepOrChoose(
    call: PolicyCall | undefined,
    tried: ReadonlySet<ActorId>,
  ): ActorTarget | undefined {
    const current = this.#current;
    if (current !== undefined && !tried.has(current.actorId) && !this.#isReplaced(current)) {
      return current;
    }
    const chosen = this.#choose(call, tried);
    if (chosen === undefined && current !== undefined && this.#isServed(current, tried)) {
      return current;
    }
    this.#current = chosen;
    return chosen;
  }

  /**
   * Whether an actor still serves calls, having lost its name only because its node is shutting
   * down.
   */
  #isServed({ actorId, nodeId }: ActorTarget, tried: ReadonlySet<ActorId>): boolean {
    return !tried.has(actorId) && this.#resolver.isDraining(nodeId);
  }

  /** Whether an actor has lost the name. Looks only if the registry has changed. */
  #isReplaced({ actorId }: ActorTarget): boolean {
    const { revision } = this.#resolver;
    if (revision === this.#revision) return false;
    this.#revision = revision;
    const now = this.#resolver.candidates(this.#query.path);
    return !now.some((candidate) => candidate.actorId === actorId);
  }

  #choose(call: PolicyCall | undefined, tried: ReadonlySet<ActorId>): ActorTarget | undefined {
    const { path, steps, policy } = this.#query;
    const untried = this.#resolver.choices(path, steps).filter(({ actorId }) =>
      !tried.has(actorId)
    );
    const choices = this.#resolver.preferred(untried, steps);
    const chosen = chooseBy(
      policy,
      choices,
      call && { method: call.method, payload: call.payload },
    );
    return chosen && this.#resolver.targetOf(chosen);
  }

  /** The error of the last actor that was tried, which says more than `"no-instance"`. */
  #noInstance({ refusal }: Attempt): Error {
    if (refusal !== undefined) return refusal;
    const { path, steps } = this.#query;
    if (!path.startsWith("system/")) this.#resolver.observer?.countUnreached();
    return noInstance(path, steps);
  }
}

/**
 * Asks a policy to choose one of several actors.
 *
 * @throws {TypeError} The policy returned something else.
 */
export function chooseBy<C extends Candidate>(
  policy: Policy,
  choices: readonly C[],
  call: PolicyCall | undefined,
): C | undefined {
  const chosen = policy.choose(Object.freeze([...choices]), call); // frozen: it must not change it
  if (chosen === undefined || choices.includes(chosen)) return chosen;
  discardPromise(chosen);
  throw new TypeError("Cannot use policy: its choice is not one of the candidates");
}

/** The error for a message to a name that no actor has. Nothing was sent. */
export function noInstance(
  path: ActorPath,
  { nodeId }: ResolveSteps,
): PulsingRuntimeError {
  const where = nodeId === undefined ? "in the cluster" : `on node ${nodeId}`;
  return new PulsingRuntimeError(`Cannot reach "${path}": no actor ${where} has the name now`, {
    kind: "no-instance",
    retryable: true,
    actor: path,
    ...(nodeId !== undefined && { nodeId }),
  });
}

const NOBODY: ReadonlySet<ActorId> = new Set();

/**
 * Whether an actor was merely unreachable. It is gone if another node has taken over its node's
 * address.
 */
function mayComeBack(refusal: Error): boolean {
  const isReplaced = "reason" in refusal && refusal.reason === "other-node";
  return causeOfFailedCall(refusal) === "unreached" && !isReplaced;
}

/**
 * The calls in flight, by the actor that they were sent to, for policies that balance load.
 *
 * A call is in flight until its caller has the answer or has given up. If the answer is a stream,
 * the call is in flight until the stream has ended, for whatever reason.
 */
export class InFlightCalls {
  readonly #counts = new Map<ActorId, number>();

  /** The number of calls to an actor. */
  to(actorId: ActorId): number {
    return this.#counts.get(actorId) ?? 0;
  }

  /** Counts one more call to an actor. */
  begin(actorId: ActorId): InFlightCall {
    this.#counts.set(actorId, this.to(actorId) + 1);
    return new InFlightCall(() => this.#end(actorId));
  }

  #end(actorId: ActorId): void {
    const left = this.to(actorId) - 1;
    if (left > 0) this.#counts.set(actorId, left);
    else this.#counts.delete(actorId);
  }
}

/** One call that is counted. */
class InFlightCall {
  #onEnd: (() => void) | undefined;

  constructor(onEnd: () => void) {
    this.#onEnd = onEnd;
  }

  /** Ends the call when its answer has arrived, or when the stream that it brings has ended. */
  endWith(reply: Promise<unknown>): void {
    const end = () => this.end();
    peek(reply, (answer) => {
      if (answer instanceof ReplyStream) whenStreamEnds(answer, end);
      else end();
    }, end);
  }

  /** Ends the call now. Does nothing if it has ended. */
  end(): void {
    const onEnd = this.#onEnd;
    this.#onEnd = undefined;
    onEnd?.();
  }
}
