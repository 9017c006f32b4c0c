/**
 * What a reference does with its calls when its actor is on another node or thread: it sends them
 * over the link to it, which it opens first if necessary. Calls that wait for the link keep their
 * order, and are copied at once.
 *
 * If the link cannot be opened, certainly no actor has handled the message. The caller's fallback,
 * `onRefused`, may then send it elsewhere.
 */

import type { ActorTarget } from "../../actor/actor_ref.ts";
import {
  type CallOptions,
  NO_CALL_OPTIONS,
  withCallOptions,
} from "../../actor/calls/call_options.ts";
import { captureSender, currentEnvelope, isAwaitedByShutdown } from "../../actor/current_call.ts";
import { GatedTarget } from "../../actor/dispatch.ts";
import type { Watcher } from "../../actor/termination_notice.ts";
import type { EndMode } from "../../actor/stop_options.ts";
import type { CellNode } from "../../actor/cell/cell_node.ts";
import { actorStopped } from "../../actor/cell/stopped_target.ts";
import type { Envelope, MessageKind } from "../../actor/calls/envelope.ts";
import { askLater } from "../../actor/calls/call_cycles.ts";
import { type OnRefused, Refusal } from "../../actor/calls/refusal.ts";
import {
  askThrough,
  type InterceptedMessage,
  type InterceptedTarget,
  type Interceptors,
  tellThrough,
} from "../../actor/calls/interceptors.ts";
import { refusedTell } from "../../actor/calls/tell_promise.ts";
import type { ActorId, ActorPath, NodeId } from "../../../base/address.ts";
import { machineOf } from "../../../base/platform/clock.ts";
import { asError, PulsingRuntimeError } from "../../../base/errors.ts";
import { causeOfFailedCall } from "../../../base/failed_calls.ts";
import type { Link, LinkHandle } from "../link.ts";
import type { Addressee } from "../link_host.ts";
import type { RemoteMessage } from "./call_head.ts";

/** An actor that is not on this node, and how to reach it. */
export interface RemoteActor {
  readonly actorId: ActorId;
  readonly nodeId: NodeId;
  readonly path: ActorPath | undefined;
  /** `host:port` of its node. */
  readonly address: string | undefined;
  readonly className: string | undefined;
}

/**
 * The parts of a node that every call uses, wherever its actor is. `interceptors` are the user's
 * hooks around calls, and `observer` measures and traces them.
 */
export type CallingNode =
  & Pick<
    CellNode,
    "clock" | "random" | "lostTells" | "withTimeout" | "interceptors" | "observer" | "terminate"
  >
  & Pick<CellNode, "nodeId" | "refusesTells">
  & {
    /** The links that are still being opened for tells. A shutdown waits for them. */
    readonly dialsOfTells?: Set<Promise<Link>>;
  };

/** How references reach the actors of other nodes or threads. */
export interface RemoteTargetNode {
  readonly local: CallingNode;
  /**
   * Returns the link to an actor, or opens it.
   *
   * Messages that wait for a link are sent in the order in which they began to wait: it returns
   * the same promise until they have resumed. A rejection is never reported as unhandled.
   */
  open(actor: RemoteActor): Link | Promise<Link>;
  /**
   * Whether a reference may cache its link and skip `open` and `nameOf`. That requires `open` to
   * return the same link while it is open, and `nameOf` to return the actor's id.
   */
  readonly keepsLinks?: boolean;
  /** Returns the name for an actor on that link, mostly its id. */
  nameOf(actor: RemoteActor): string;
  /**
   * Counts one more message that waits for the link.
   *
   * @throws {PulsingRuntimeError} kind `"limit-exceeded"`, retryable: too many wait already.
   */
  waitForLink(actor: RemoteActor, kind: MessageKind): void;
  /** Copies a message that waits for its link, so that its owner may go on changing it. */
  copy(message: unknown): unknown;
  /** Tells a watcher, once, when an actor ends. */
  watch(actor: RemoteActor, watcher: Watcher): void;
  /** Takes back a {@link RemoteTargetNode.watch}. */
  unwatch(actor: RemoteActor, watcher: Watcher): void;
}

/**
 * Sends messages over the link to the actor's node, which the first message opens.
 *
 * The base class holds back the messages of an entity until its changes are stored, and calls
 * `askNow` or `tellNow` once a message may leave.
 */
export class RemoteTarget extends GatedTarget implements ActorTarget, Addressee {
  readonly actorId: ActorId;
  readonly nodeId: NodeId;
  readonly path: ActorPath | undefined;
  readonly address: string | undefined;
  readonly className: string | undefined;
  readonly #node: RemoteTargetNode;
  /** The link of the last ask, if the next one may use it without asking the node. */
  #last: Readonly<LinkHandle> | undefined = undefined;

  constructor(node: RemoteTargetNode, actor: RemoteActor) {
    super();
    this.#node = node;
    this.actorId = actor.actorId;
    this.nodeId = actor.nodeId;
    this.path = actor.path;
    this.address = actor.address;
    this.className = actor.className;
    // Only in a simulation: ties this reference to its simulated machine.
    machineOf(node.local.clock)?.adoptTarget(this);
  }

  askNow(
    method: string | undefined,
    payload: unknown,
    given?: CallOptions,
    onRefused?: OnRefused,
  ): Promise<unknown> {
    const { interceptors, observer, withTimeout } = this.#node.local;
    const options = withTimeout === undefined ? given : withTimeout(this, given);
    if (interceptors !== undefined) {
      return this.#askIntercepted(interceptors, { method, payload, options }, onRefused);
    }
    // Without an observer, `#ask` would only call `#sendAsk`. Skipping it saves a function call
    // (`bench functions`).
    if (observer !== undefined) return this.#ask(method, payload, options, onRefused);
    return this.#sendAsk(method, payload, options, onRefused);
  }

  tellNow(
    method: string | undefined,
    payload: unknown,
    options?: CallOptions,
    onRefused?: OnRefused,
  ): Promise<void> {
    const { interceptors } = this.#node.local;
    if (interceptors === undefined) return this.#tell(method, payload, options, onRefused);
    return tellThrough(
      this.#way(interceptors),
      { method, payload, options },
      (payload, options) => this.#tell(method, payload, options, onRefused),
    );
  }

  logLostTell(method: string | undefined, error: unknown): void {
    this.#node.local.lostTells.add({ actor: this.path ?? this.actorId, method, error });
  }

  watch(watcher: Watcher): void {
    this.#node.watch(this, watcher);
  }

  unwatch(watcher: Watcher): void {
    this.#node.unwatch(this, watcher);
  }

  terminate(mode: EndMode, options?: CallOptions): Promise<void> {
    return this.#node.local.terminate(this, mode, options);
  }

  /** Passes on a message of another node or thread, whose answer goes back to it. */
  post(message: Envelope): undefined {
    void this.#relay(message).then(
      (value) => message.succeed(value),
      (error) => {
        const refusal = Refusal.errorOf(error);
        if (!message.wantsReply) this.logLostTell(message.method, refusal ?? error);
        if (refusal === undefined) message.fail(error);
        else message.refuse(refusal);
      },
    ).then(() => message.done());
  }

  /** Sends a message on. It needs no copy, since it was decoded here and no user's code has it. */
  async #relay(message: Envelope): Promise<unknown> {
    // For a tell, `relay` resolves once the link has taken it. It rejects with a `Refusal` if no
    // actor has handled the message, and none will.
    const send = (link: Link) => link.calls.relay(this.#node.nameOf(this), message, this.path);
    const link = this.#node.open(this);
    if (!(link instanceof Promise)) return await send(link);
    this.#node.waitForLink(this, message.wantsReply ? "ask" : "tell");
    if (!message.wantsReply) this.#keepDial(link);
    return await link.then(send, (error) => {
      throw new Refusal(unreached(this, error));
    });
  }

  /** Asks through interceptors. Separate, so that other calls allocate no closure. */
  #askIntercepted(
    interceptors: Interceptors,
    message: InterceptedMessage,
    onRefused: OnRefused | undefined,
  ): Promise<unknown> {
    return askThrough(
      this.#way(interceptors),
      message,
      (payload, options) => this.#ask(message.method, payload, options, onRefused),
    );
  }

  #way(interceptors: Interceptors): InterceptedTarget {
    const { random, clock, observer } = this.#node.local;
    return { interceptors, observer, clock, random, target: this };
  }

  #ask(
    method: string | undefined,
    payload: unknown,
    options: CallOptions | undefined,
    onRefused: OnRefused | undefined,
  ): Promise<unknown> {
    const { observer } = this.#node.local;
    if (observer === undefined) return this.#sendAsk(method, payload, options, onRefused);
    const call = { kind: "ask", target: this, method, options, onRefused } as const;
    return observer.send(call, this.#sendAsk.bind(this, method, payload));
  }

  #sendAsk(
    method: string | undefined,
    payload: unknown,
    options: CallOptions | undefined,
    onRefused: OnRefused | undefined,
  ): Promise<unknown> {
    const { actorId, path, className } = this;
    const kept = this.#last?.link?.isOpen ? this.#last.link : undefined;
    const target = kept === undefined ? this.#node.nameOf(this) : actorId;
    const message = { target, path, className, method, payload };
    const link = kept ?? this.#open();
    if (!(link instanceof Promise)) return link.calls.ask(message, options, onRefused);
    return this.#askWhenOpen(link, message, options, onRefused);
  }

  #open(): Link | Promise<Link> {
    const link = this.#node.open(this);
    this.#last = this.#node.keepsLinks && !(link instanceof Promise) ? link.handle : undefined;
    return link;
  }

  /** Asks when the link is up; the time until then counts against the timeout of the call. */
  #askWhenOpen(
    link: Promise<Link>,
    message: RemoteMessage,
    options: CallOptions | undefined,
    onRefused: OnRefused | undefined,
  ): Promise<unknown> {
    const { clock } = this.#node.local;
    const caller = new AbortController();
    const { signal } = caller;
    const wait = {
      clock,
      options: options ?? NO_CALL_OPTIONS,
      operation: message.method ?? "ask",
      target: this,
      from: currentEnvelope(),
    };
    return withCallOptions(wait, (deadline) => {
      const reply = askLater(({ actorId }) => actorId === this.actorId, (pass) =>
        this.#whenOpen(
          { link, kind: "ask" },
          message.payload,
          (open, copy) => {
            signal.throwIfAborted();
            const left = deadline === 0 ? {} : { timeoutMs: Math.max(1, deadline - clock.now()) };
            // Without options, the ask inherits its cancellation from the sender's context, which
            // `#whenOpen` restores.
            const rest = options && { ...options, signal, ...left };
            return pass(open.calls.ask({ ...message, payload: copy }, rest, onRefused));
          },
          onRefused && ((error) => {
            signal.throwIfAborted(); // a caller that has given up does not send it elsewhere
            return onRefused(error);
          }),
        ));
      return { reply, cancel: (reason) => caller.abort(reason) };
    });
  }

  #tell(
    method: string | undefined,
    payload: unknown,
    options: CallOptions | undefined,
    onRefused: OnRefused | undefined,
  ): Promise<void> {
    const { observer } = this.#node.local;
    if (observer === undefined) return this.#sendTell(method, payload, options, onRefused);
    const call = { kind: "tell", target: this, method, options, onRefused } as const;
    return observer.send(call, this.#sendTell.bind(this, method, payload));
  }

  #sendTell(
    method: string | undefined,
    payload: unknown,
    options: CallOptions | undefined,
    onRefused: OnRefused | undefined,
  ): Promise<void> {
    const target = this.#node.nameOf(this);
    const link = this.#node.open(this);
    const message = { target, path: this.path, method, payload };
    if (link instanceof Promise) return this.#tellWhenOpen(link, message, options, onRefused);
    return this.#tellOver(link, message, options, onRefused);
  }

  #tellOver(
    link: Link,
    message: RemoteMessage,
    options: CallOptions | undefined,
    onRefused: OnRefused | undefined,
  ): Promise<void> {
    // Late in its shutdown, this node takes no tells for its own threads, unless the shutdown waits
    // for the code that sends them. Another node says so over the link.
    const { refusesTells, nodeId } = this.#node.local;
    const isTooLate = refusesTells && nodeId === this.nodeId && !isAwaitedByShutdown();
    if (isTooLate || link.refusesTellsTo(this.nodeId)) {
      return refusedTell(shutsDown(this), onRefused);
    }
    // `isGone` holds once the peer has reported that the actor has stopped.
    if (!link.calls.isGone(message.target)) return link.calls.tell(message, options);
    return refusedTell(actorStopped(this.path ?? this.actorId, this.nodeId), onRefused);
  }

  /** Lets a shutdown of this node wait for a link for which a tell waits. */
  #keepDial(link: Promise<Link>): void {
    const dials = this.#node.local.dialsOfTells;
    if (dials === undefined || dials.has(link)) return;
    dials.add(link);
    const forget = () => dials.delete(link);
    link.then(forget, forget);
  }

  #tellWhenOpen(
    link: Promise<Link>,
    message: RemoteMessage,
    options: CallOptions | undefined,
    onRefused: OnRefused | undefined,
  ): Promise<void> {
    const send = (open: Link, payload: unknown) =>
      this.#tellOver(open, { ...message, payload }, options, onRefused);
    this.#keepDial(link);
    const onFailure = onRefused && ((error: Error) => refusedTell(error, onRefused));
    return this.#whenOpen({ link, kind: "tell" }, message.payload, send, onFailure);
  }

  /**
   * Copies the message now and sends the copy when the link is up. It is sent in the context of the
   * code that calls now, so that this code stays its sender.
   */
  async #whenOpen<R>(
    { link, kind }: { readonly link: Promise<Link>; readonly kind: MessageKind },
    payload: unknown,
    send: (link: Link, payload: unknown) => Promise<R>,
    onRefused?: (error: Error) => Promise<R>,
  ): Promise<R> {
    this.#node.waitForLink(this, kind); // first, since it limits the number of copies
    const copy = this.#node.copy(payload);
    const sender = captureSender(this.#node.local);
    return await link.then(
      (open) => sender.run(() => send(open, copy)),
      (thrown) => {
        const error = unreached(this, thrown);
        if (onRefused === undefined) throw error;
        return sender.run(() => onRefused(error));
      },
    );
  }
}

function shutsDown({ actorId, nodeId, path }: RemoteActor): PulsingRuntimeError {
  const actor = path ?? actorId;
  return new PulsingRuntimeError(`Cannot tell actor "${actor}": its node is shutting down`, {
    kind: "node-unreachable",
    retryable: true,
    actor,
    nodeId,
  });
}

/**
 * Adds the actor to the error of a link that did not open, which all waiting messages share. The
 * runtime's own actors are left out, since their names tell a user nothing.
 */
function unreached({ actorId, path }: RemoteActor, thrown: unknown): Error {
  const error = asError(thrown);
  if (causeOfFailedCall(error) !== "unreached" || path?.startsWith("system/")) return error;
  const actor = path ?? actorId;
  const cause = "cause" in error ? { cause: error.cause } : {};
  const named = new PulsingRuntimeError(`Cannot send to "${actor}": ${error.message}`, cause);
  return Object.assign(named, error, { actor });
}
