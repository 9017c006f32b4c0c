/**
 * The receiving side of calls over a link: it decodes the peer's asks and tells, delivers each to
 * its actor as an {@link InboundCall}, and sends the answers back.
 *
 * An ask gets at most one answer, and none after its deadline. A call that no actor has handled,
 * for example because its actor has stopped, gets a refusal, so the caller may send it elsewhere.
 * One that cannot be decoded gets a failure, since it would fail elsewhere too.
 *
 * Whatever becomes of a call, it is released in the end. That frees its share of the link's load,
 * returns the credit of a tell, and cancels the unread streams in its arguments. A method that
 * takes a frame throws if the peer has broken the protocol, and the caller then cuts the link.
 */

import type { ActorRef } from "../../actor/actor_ref.ts";
import { actorStopped } from "../../actor/cell/stopped_target.ts";
import { deadLetterOf } from "../../actor/dead_letters.ts";
import { cancelRefusedStreams, cancelStreamsIn } from "../../actor/inner_streams.ts";
import type { NodeId } from "../../../base/address.ts";
import { isPulsingError, PulsingRuntimeError, PulsingTimeoutError } from "../../../base/errors.ts";
import { harmless } from "../../../base/platform/fatal_rejections.ts";
import { type InboundLoad, loadIsFull } from "../inbound_load.ts";
import type { Body, BodyReader } from "../frame_receiver.ts";
import type { FrameWriter } from "../frame_writer.ts";
import { actorLane, type DeliveryOrder } from "../bulk/receiver.ts";
import type { HeadReader, ReceivedNames } from "../frames/frame_fields.ts";
import type { Addressee, LinkHost } from "../link_host.ts";
import { CallTable, type LinkIds, tooManyCalls } from "./call_table.ts";
import type { OutboundStream } from "../streams/outbound_stream.ts";
import {
  type CallHead,
  isWaiting,
  readCaller,
  readCallHead,
  TRACESTATE_HEADER,
} from "./call_head.ts";
import { TELL_BYTES, TellCredit } from "./tell_window.ts";
import type { WaitingActor } from "../../actor/calls/call_cycles.ts";
import { TraceChain, withTracestate } from "../../actor/calls/trace_chain.ts";
import { USER_HEADER, withoutUser } from "../../actor/calls/call_user.ts";
import { Envelope } from "../../actor/calls/envelope.ts";
import { ReplyStream } from "../../actor/reply_stream.ts";
import type { Clock, Timer } from "../../../base/platform/clock.ts";
import { cancelUnread, type InboundStream } from "../streams/inbound_stream.ts";

/** The id of a tell, which gets no answer. */
const NO_CALL = 0;

/** The parts of a link that received calls need. */
export interface CallReceiverParts {
  readonly host: LinkHost;
  readonly link: { readonly nodeId: NodeId; readonly isUp: boolean };
  readonly writer: FrameWriter;
  readonly bodies: BodyReader;
  /** Counts the memory that this link's received messages take here, up to a limit. */
  readonly load: InboundLoad;
  readonly ids: LinkIds;
  readonly names: ReceivedNames;
  /** Holds calls back behind a large one to the same actor that is still arriving. */
  readonly order: DeliveryOrder;
}

/** Where a call came from, and where its answer goes. */
export interface ReplyLink {
  /** Whether a tell gets its credit as soon as the mailbox has it; see `tell_window.ts`. */
  readonly givesCreditEarly: boolean;
  /** Sends the answer, or an error when the answer cannot be sent. Returns the streams in it. */
  answer(callId: number, value: unknown): readonly OutboundStream[] | undefined;
  /** Sends an error. */
  fail(callId: number, error: unknown): void;
  /** Answers that no actor has handled the call and none will. */
  refuse(callId: number, error: unknown): void;
  /** Says that a tell was for an actor that has stopped. */
  gone(target: string): void;
  /** Forgets a call without sending an answer: its caller has given up. */
  drop(callId: number): void;
  /** Makes a live reference to the calling actor; `undefined` for a malformed text. */
  callerRef(text: string): ActorRef | undefined;
}

/**
 * Decodes each call at once and gives it to its actor in the order of sending.
 *
 * A call is decoded when it arrives, even if it must wait behind a large one: the streams in it
 * have to be known before their items arrive.
 */
export class CallReceiver implements ReplyLink {
  readonly #parts: CallReceiverParts;
  /** The asks without an answer, by id. */
  readonly #calls = new CallTable<InboundCall>();
  readonly #credit: TellCredit;
  /** A burst of tells to a stopped actor gets one `gone` frame. */
  #lastGone: string | undefined = undefined;

  constructor(parts: CallReceiverParts) {
    this.#parts = parts;
    const { host, link, load, writer } = parts;
    this.#credit = new TellCredit(host.limits, load, (target, credit) => {
      if (link.isUp) writer.room(target, credit);
    });
  }

  /** The number of asks that wait for an answer of this node. */
  get size(): number {
    return this.#calls.size;
  }

  /**
   * Takes an `ask` frame.
   *
   * @param bulkId The id of the call as a large message; 0 for a small one.
   */
  ask(head: HeadReader, body: Body | undefined, bulkId: number): void {
    const callId = head.varint();
    if (!this.#parts.ids.isPeers(callId) || this.#calls.get(callId) !== undefined) {
      throw new PulsingRuntimeError(
        `Cannot take call ${callId}: its id is not valid for a new call from this peer`,
        {
          kind: "protocol-violation",
        },
      );
    }
    this.#take(head, callId, body, bulkId);
  }

  /** Takes a `tell` frame. */
  tell(head: HeadReader, body: Body | undefined, bulkId: number): void {
    const cost = head.uint32();
    this.#take(head, NO_CALL, body, bulkId, cost);
  }

  /**
   * Takes a `cancel` frame: the caller has given up. The call stays listed until its actor answers
   * or refuses it, and the peer ignores that answer.
   */
  cancel(head: HeadReader): void {
    const call = this.#calls.get(head.varint());
    if (call === undefined) return;
    const reason = this.#parts.bodies.error(head);
    // As in `RunningCalls.interrupt`: the caller's actor has ended.
    call.cancel(isPulsingError(reason, "call-interrupted") ? harmless(reason) : reason);
  }

  /** Takes an `awaited` frame. The call may have been answered meanwhile. */
  awaited(head: HeadReader): void {
    this.#calls.get(head.varint())?.markAwaited();
  }

  answer(callId: number, value: unknown): readonly OutboundStream[] | undefined {
    const { link, writer } = this.#parts;
    this.#calls.take(callId);
    if (!link.isUp) {
      cancelStreamsIn(value);
      return undefined;
    }
    try {
      return writer.reply(callId, value, this.#calls.size === 0).streams;
    } catch (error) {
      writer.failure(callId, error);
      cancelRefusedStreams(value, error);
      return undefined;
    }
  }

  fail(callId: number, error: unknown): void {
    const { link, writer } = this.#parts;
    this.#calls.take(callId);
    if (link.isUp) writer.failure(callId, error);
  }

  refuse(callId: number, error: unknown): void {
    const { link, writer } = this.#parts;
    this.#calls.take(callId);
    if (link.isUp) writer.refusal(callId, error);
  }

  gone(target: string): void {
    const { link, writer } = this.#parts;
    if (link.isUp && target !== this.#lastGone) writer.gone(target);
    this.#lastGone = target;
  }

  drop(callId: number): void {
    this.#calls.take(callId);
  }

  get givesCreditEarly(): boolean {
    return this.#credit.isEarly;
  }

  callerRef(text: string): ActorRef | undefined {
    const record = readCaller(text);
    // `readCaller` returns a record of the form "ref", of which `attachRef` makes an `ActorRef` and
    // never a proxy.
    return record === undefined ? undefined : this.#parts.host.attachRef(record) as ActorRef;
  }

  /** Cancels all calls because the link is gone. */
  close(error: Error): void {
    for (const call of this.#calls.takeAll()) call.cancel(error);
  }

  /**
   * Decodes a call, and refuses it or has it delivered. A large one has a place reserved in
   * `order`, so each way out of here calls `run` or `skip`.
   *
   * @param cost What a tell costs of its window.
   */
  #take(head: HeadReader, callId: number, body: Body | undefined, bulkId: number, cost = 0): void {
    const { host, bodies, names, load, order } = this.#parts;
    const start = head.position;
    const callHead = readCallHead(head, names);
    const headBytes = body === undefined ? head.position - start : 0;
    const { target, method, remainingMs } = callHead;
    let payload: unknown;
    try {
      payload = bodies.read(head, body);
      if (payload === undefined && method !== undefined) payload = []; // a call without arguments
      if (method !== undefined && !Array.isArray(payload)) throw noArguments(method);
    } catch (error) {
      cancelUnread(bodies.streams);
      if (callId !== NO_CALL) this.fail(callId, error);
      else {
        host.lostTells.add({ actor: target, method, error });
        this.#credit.give(target, cost);
      }
      return order.skip(bulkId);
    }
    // `bodies.streams` and `bodies.cost` describe the body that was read last, which is this one.
    const call = new InboundCall(this, callId, callHead, payload, bodies.streams);
    if (remainingMs > 0) call.endAfter(remainingMs, host.clock);
    const refusal = callId === NO_CALL ? this.#tellRefusal : this.#refusal;
    const bytes = bodies.cost + (callId === NO_CALL ? TELL_BYTES : 0);
    if (callId === NO_CALL) call.giveCredit = this.#credit.take(target, cost, bytes);
    if (refusal !== undefined) {
      this.#refuse(target, call, refusal);
      return order.skip(bulkId);
    }
    call.hold(load, headBytes + bytes);
    if (callId !== NO_CALL) this.#calls.add(callId, call);
    // Most calls need no lane. Unlike a closure, the `bind` below costs them no allocation.
    if (bulkId === 0 && order.isIdle) return this.#deliver(target, callId, call);
    order.run(actorLane(target), bulkId, this.#deliver.bind(this, target, callId, call));
  }

  /** A tell within its window is always taken, since its sender would not hear of a refusal. */
  get #tellRefusal(): PulsingRuntimeError | undefined {
    return this.#credit.isOverrun ? loadIsFull("call") : undefined;
  }

  /** The error for a new ask if too many already wait for answers. */
  get #refusal(): PulsingRuntimeError | undefined {
    const { load, host: { limits: { maxPendingCalls } } } = this.#parts;
    if (load.isFull) return loadIsFull("call");
    return this.#calls.size >= maxPendingCalls ? tooManyCalls() : undefined;
  }

  #deliver(target: string, callId: number, call: InboundCall): void {
    const { host, link } = this.#parts;
    if (!link.isUp) return call.release();
    if (call.isCancelled) {
      this.#calls.take(callId);
      return call.release();
    }
    // The `ActorCell`, unless another thread has the actor.
    const cell = host.cellWithId(target);
    if (cell !== undefined) {
      // If `post` refuses the call, it also calls `call.refuse`, which releases it.
      if (callId === NO_CALL) this.#postTell(cell, target, call);
      else cell.post(call);
      return;
    }
    const { error } = host.endOf(target);
    this.#refuse(target, call, actorStopped(target, host.nodeId, error));
  }

  /**
   * A tell that finds a place in the mailbox is accepted here. For one that has to wait, the
   * mailbox calls `accepted` later. Otherwise, as for an actor of another thread, the credit
   * returns when the tell is released.
   */
  #postTell(cell: Addressee, target: string, call: InboundCall): void {
    const hasPlace = cell.mustWait === false;
    const error = cell.post(call);
    if (error !== undefined) {
      this.#parts.host.lostTells.add({ actor: cell.path ?? target, method: call.method, error });
    } else if (hasPlace) call.accepted();
  }

  #refuse(target: string, call: InboundCall, error: PulsingRuntimeError): void {
    const { host } = this.#parts;
    if (!call.wantsReply) host.lostTells.add({ actor: target, method: call.method, error });
    host.deadLetters.add(() => deadLetterOf(call, { label: target, actorId: target }, error));
    call.refuse(error);
  }
}

function noArguments(method: string): PulsingRuntimeError {
  return new PulsingRuntimeError(`Cannot call method "${method}": its arguments are not a list`, {
    kind: "invalid-message",
    method,
  });
}

/** An envelope whose answer goes back over the link; the actor handles it like any other. */
export class InboundCall extends Envelope {
  readonly #link: ReplyLink;
  readonly #callId: number;
  readonly #head: CallHead;
  readonly #streams: readonly InboundStream[];
  #timer: Timer | undefined = undefined;
  #isAnswered = false;
  /** Whether the deadline has passed. */
  #isLate = false;
  /** The callbacks of `whenAwaited`, if there are any; `"awaited"` once the peer has said so. */
  #onAwaited: (() => void)[] | "awaited" | undefined = undefined;
  #load: InboundLoad | undefined = undefined;
  #cost = 0;
  /** For a tell: lets the peer send another one. Cleared once it has been called. */
  giveCredit: (() => void) | undefined = undefined;

  /**
   * @param callId The id of an ask; 0 for a tell.
   * @param streams The streams in the payload.
   */
  constructor(
    link: ReplyLink,
    callId: number,
    head: CallHead,
    payload: unknown,
    streams: readonly InboundStream[],
  ) {
    super(head.method, payload);
    this.#link = link;
    this.#callId = callId;
    this.#head = head;
    this.#streams = streams;
    let { headers } = head;
    const state = headers?.[TRACESTATE_HEADER];
    if (head.trace !== undefined) {
      // The user is a part of the chain, so a call that has a user always has a trace.
      this.chain = new TraceChain(withTracestate(head.trace, state), headers?.[USER_HEADER]);
    }
    if (state !== undefined) {
      const { [TRACESTATE_HEADER]: _, ...others } = { ...headers };
      headers = others;
    }
    if (headers !== undefined) this.headers = withoutUser(headers);
  }

  override get callerRef(): ActorRef | undefined {
    const { caller } = this.#head;
    return caller === undefined ? undefined : this.#link.callerRef(caller);
  }

  override get remoteWaitingActors(): readonly WaitingActor[] {
    return this.#head.waiting;
  }

  override get isCancellable(): boolean {
    return true;
  }

  /** The peer reports the wait only for an ask to an actor that itself waits for the sender. */
  override whenAwaited(callback: () => void): void {
    if (this.#onAwaited === "awaited" || !isWaiting(this.#head)) return callback();
    this.#onAwaited ??= [];
    this.#onAwaited.push(callback);
  }

  /** Notes that the caller awaits the answer. */
  markAwaited(): void {
    const callbacks = this.#onAwaited;
    this.#onAwaited = "awaited";
    if (Array.isArray(callbacks)) { for (const callback of callbacks) callback(); }
  }

  /** Counts the call's memory against its link's limit until {@link InboundCall.release}. */
  hold(load: InboundLoad, cost: number): void {
    load.add(cost);
    this.#load = load;
    this.#cost = cost;
  }

  /** Cancels the call at its deadline, even if the peer sends no cancel. */
  endAfter(remainingMs: number, clock: Clock): void {
    this.deadline = clock.now() + remainingMs;
    this.#timer = clock.setTimer(() => {
      // Send no answer from here on. The caller's own timer may fire later, so it could still
      // accept the answer of a call that was cancelled.
      this.#isLate = true;
      this.cancel(new PulsingTimeoutError(this.method ?? "ask", remainingMs));
    }, remainingMs);
  }

  override get wantsReply(): boolean {
    return this.#callId !== 0;
  }

  override isStreamError(error: unknown): boolean {
    return this.#streams.some((stream) => stream.hasFailedWith(error));
  }

  override accepted(): void {
    if (this.#link.givesCreditEarly) this.#giveCredit();
  }

  override succeed(value: unknown): void {
    // A deadline covers only the opening of a stream, so `answered` removes it if the answer is
    // one. `release` cancels its timer.
    if (typeof value === "object") this.answered(value);
    const streams = this.#mayReply() ? this.#link.answer(this.#callId, value) : undefined;
    if (streams !== undefined && !(value instanceof ReplyStream)) this.#bindAnswer(streams);
    if (this.#isLate) this.dropAnswer(value);
    this.release();
  }

  override dropAnswer(value: unknown): void {
    if (this.wantsReply) cancelStreamsIn(value);
  }

  override fail(error: unknown): void {
    if (this.#mayReply()) this.#link.fail(this.#callId, error);
    this.release();
  }

  override refuse(error: Error): void {
    if (this.#mayReply()) this.#link.refuse(this.#callId, error);
    if (!this.wantsReply && isPulsingError(error, "actor-stopped")) {
      this.#link.gone(this.#head.target);
    }
    this.release();
  }

  /** Also releases a message that gets no answer, such as a tell to a generator method. */
  override done(): void {
    super.done();
    this.release();
  }

  override cancel(reason: unknown): void {
    this.#timer?.cancel();
    super.cancel(reason);
  }

  /** Also ends the streams in the arguments, on which the method's code may still be waiting. */
  override abandon(error: () => Error): void {
    super.abandon(error);
    for (const stream of this.#streams) stream.interrupt(this.reason);
  }

  /**
   * Ties the streams inside the answer to this call. A kill of the actor fails them. If a reader
   * has left early, the call's signal aborts, but only when the last stream has ended. For example,
   * with the answer `{ audio, text }`, a caller that drops `audio` may still be reading `text`.
   */
  #bindAnswer(streams: readonly OutboundStream[]): void {
    const open = new Set(streams.filter((stream) => !stream.isOver));
    if (open.size === 0) return;
    const unbind = this.cell?.lifecycle?.whenKilled((error) => {
      this.abortSignal(error);
      for (const stream of open) stream.fail(error);
    });
    let isLeft = false;
    for (const stream of open) {
      stream.whenEnded(({ isStopped }) => {
        isLeft ||= isStopped;
        open.delete(stream);
        if (open.size > 0) return;
        unbind?.();
        if (isLeft) this.abortSignal(new DOMException("The stream was cancelled", "AbortError"));
      });
    }
  }

  /** Whether an answer is to be sent: only the first one, and none after the deadline. */
  #mayReply(): boolean {
    const isFirst = this.#callId !== 0 && !this.#isAnswered; // a tell has the id 0
    this.#isAnswered = true;
    if (isFirst && this.#isLate) this.#link.drop(this.#callId);
    return isFirst && !this.#isLate;
  }

  /**
   * Frees what the call holds, and cancels the streams in it that nobody has begun to read. It may
   * be called more than once.
   */
  release(): void {
    this.#timer?.cancel();
    this.#load?.add(-this.#cost);
    this.#load = undefined;
    if (this.giveCredit !== undefined) this.#giveCredit();
    if (this.#streams.length > 0) cancelUnread(this.#streams);
  }

  #giveCredit(): void {
    const give = this.giveCredit;
    this.giveCredit = undefined;
    give?.();
  }
}
