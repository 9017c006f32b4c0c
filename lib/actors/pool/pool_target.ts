/**
 * The target behind the methods of an actor pool. It sends each call to a free member, or queues it
 * until there is one. A call that a lost member has refused is queued again.
 *
 * A call that may have run is never repeated. Each member that a call takes from the queue is given
 * back once: after its refusal, its answer, or the end of its stream. `pool.callFailed` and
 * `pool.follow` lower `member.callers` for a failed call and for a stream.
 */

import type { ActorTarget } from "../actor/actor_ref.ts";
import { type CallOptions, NO_CALL_OPTIONS, withCallOptions } from "../actor/calls/call_options.ts";
import { askLater, following, type WaitingActor } from "../actor/calls/call_cycles.ts";
import { refused } from "../actor/calls/refusal.ts";
import { captureSender, type Sender } from "../actor/current_call.ts";
import { GatedTarget } from "../actor/dispatch.ts";
import { ReplyStream, whenStreamEnds } from "../actor/reply_stream.ts";
import type { ActorId, NodeId } from "../../base/address.ts";
import { PulsingRuntimeError } from "../../base/errors.ts";
import { isActorGone } from "../../base/failed_calls.ts";
import { machineOf } from "../../base/platform/clock.ts";
import { rejectSoon } from "../../base/platform/microtask.ts";
import { isPython } from "../placement/placed_class.ts";
import { heldMemberOf, type PoolMember, type WaitingCall } from "./call_queue.ts";
import type { RunningPool } from "./running_pool.ts";

/** A call on its way to a member. */
interface PoolCall {
  readonly method: string | undefined;
  readonly payload: unknown;
  /** The payload as it was when the call began to wait; `undefined` if it has not waited. */
  readonly copy: unknown;
  /** The caller's context and deadline, which the call keeps while it waits. */
  readonly sender: Sender;
}

/** The target behind the methods of a pool. Users never get a reference to it. */
export class PoolTarget extends GatedTarget implements ActorTarget {
  readonly path = undefined;
  readonly address = undefined;
  /** The id of the pool, by which errors name it. */
  readonly actorId: ActorId;
  readonly nodeId: NodeId;
  readonly className: string;
  readonly #pool: RunningPool;

  constructor(pool: RunningPool) {
    super();
    this.#pool = pool;
    this.actorId = pool.label;
    this.nodeId = pool.parts.node.nodeId;
    this.className = pool.settings.className;
    machineOf(pool.parts.node.clock)?.adoptTarget(this);
  }

  /** Sends a call or queues it. The base class calls this once the call may leave its sender. */
  askNow(method: string | undefined, payload: unknown, given?: CallOptions): Promise<unknown> {
    const { parts: { node }, queue, refusal } = this.#pool;
    // `refusal` is set once the pool is told to end. A stop with `drain` still finishes the running
    // items of `$map`. So calls from their code, which holds a member, are let in.
    if (refusal !== undefined && heldMemberOf(queue) === undefined) return rejectSoon(refusal);
    const options = node.withTimeout === undefined ? given : node.withTimeout(this, given);
    const call = { method, payload, copy: undefined, sender: captureSender(node, options) };
    // It gives no member while earlier calls wait, so this call overtakes none of them.
    const member = queue.take();
    if (member !== undefined) return this.#send(call, member);
    if (queue.waiting >= node.limits.maxPendingCalls) return rejectSoon(this.#tooMany());
    return this.#wait(call, "fresh");
  }

  tellNow(): never {
    throw onlyCalls();
  }

  watch(): never {
    throw onlyCalls();
  }

  unwatch(): never {
    throw onlyCalls();
  }

  /** Lets a call wait for a member, within its deadline and signal. */
  #wait(given: PoolCall, kind: "fresh" | "repeated"): Promise<unknown> {
    const { parts: { node: { clock } }, queue, supervisor } = this.#pool;
    const { method, payload, sender } = given;
    const call = { ...given, copy: given.copy ?? this.#copyOf(payload) };
    const options = sender.optionsLeft() ?? NO_CALL_OPTIONS;
    const wait = { clock, options, operation: method ?? "ask", target: this, from: sender.from };
    const isMember = ({ actorId }: WaitingActor) =>
      supervisor.members.some(({ ref }) => ref.actorId === actorId);
    return withCallOptions(wait, () => {
      let waiting: WaitingCall;
      const reply = askLater(isMember, (pass) => {
        const { promise, resolve, reject } = Promise.withResolvers();
        waiting = {
          queueNode: undefined,
          held: sender.resume(() => heldMemberOf(queue)),
          begin: (member) => sender.run(() => pass(this.#send(call, member)).then(resolve, reject)),
          fail: (error) => sender.run(() => reject(error)),
        };
        // This may call `begin` at once, or `fail` if the pool has closed.
        queue.wait(waiting, kind);
        return promise;
      });
      // Once the call is sent, its own deadline and signal cancel it.
      return { reply, cancel: () => queue.leave(waiting) };
    });
  }

  /** Sends a call to a member that it has taken, and gives the member back after the answer. */
  #send(call: PoolCall, member: PoolMember): Promise<unknown> {
    const { parts: { resolver }, queue, supervisor } = this.#pool;
    const { target } = member.ref;
    // False once the member has refused the call and was given back. `target.ask` then settles with
    // the result of `onRefused`, which is that of the repeated call.
    let isTaken = true;
    const onRefused = (error: Error) => {
      // Any other refusal rejects `target.ask`, and `onError` gives the member back.
      if (!isActorGone(error)) return refused(error, undefined);
      supervisor.lose(member, error);
      const reply = this.#wait(call, "repeated");
      isTaken = false;
      member.callers--;
      queue.release(member);
      return reply;
    };
    const onError = (error: unknown) => {
      if (!isTaken) throw error;
      this.#pool.callFailed(member, error, call.sender);
      queue.release(member);
      throw error;
    };
    member.callers++;
    let reply: Promise<unknown>;
    try {
      // A member that shares objects with its callers gets the original, and any other the copy.
      const payload = call.copy === undefined
        ? call.payload
        : resolver.payloadFor(target.actorId, call.payload, call.copy);
      reply = target.ask(call.method, payload, call.sender.optionsLeft(), onRefused);
    } catch (error) {
      reply = rejectSoon(error);
    }
    const onAnswer = (answer: unknown) => isTaken ? this.#answered(call, member, answer) : answer;
    return following(reply, onAnswer, onError);
  }

  /** Gives a member back after its answer, or at the end of its stream. */
  #answered(call: PoolCall, member: PoolMember, answer: unknown): unknown {
    const { queue } = this.#pool;
    if (answer instanceof ReplyStream) {
      const stream = this.#pool.follow(member, answer, call.sender.signal);
      queue.beginStream(member);
      whenStreamEnds(stream, () => queue.endStream(member));
      return stream;
    }
    member.callers--;
    queue.release(member);
    return answer;
  }

  /**
   * Copies the arguments of a call that waits, since its caller may go on changing them. It does
   * not throw: `copyOf` returns arguments that it cannot copy as they are.
   */
  #copyOf(payload: unknown): unknown {
    const { parts: { node, resolver }, settings: { cls, placement } } = this.#pool;
    // `node.clone` is set if messages are copied even between the actors of this thread.
    const isByReference = placement === "local" && node.clone === undefined && !isPython(cls);
    return isByReference ? undefined : resolver.copyOf(payload);
  }

  #tooMany(): PulsingRuntimeError {
    const { label, parts: { node: { limits } } } = this.#pool;
    return new PulsingRuntimeError(
      `Cannot call "${label}": ${limits.maxPendingCalls} calls already wait for a member, use ` +
        '$map for many items (limit "maxPendingCalls")',
      { kind: "limit-exceeded", retryable: true, actor: label },
    );
  }
}

function onlyCalls(): TypeError {
  return new TypeError("Cannot use a pool as an actor: only its members are actors");
}
