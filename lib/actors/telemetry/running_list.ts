/**
 * Lists the calls, streams, jobs and steps that are running on a node, and cancels one on request.
 * This is the node's side of `pulsing calls`.
 *
 * All of it is read from what the node holds anyway, so calls pay nothing until somebody asks.
 */

import type { ActorCell } from "../actor/cell/actor_cell.ts";
import type { RunningStream } from "../actor/cell/running_calls.ts";
import type { NodeId } from "../../base/address.ts";
import { PulsingRuntimeError } from "../../base/errors.ts";
import type { Link } from "../link/link.ts";
import { shortText } from "../node/node_log.ts";
import {
  ITS_READER,
  type NodeReport,
  type ReportQuery,
  type RunningReport,
} from "../node/node_report.ts";
import { ListedWorks } from "../node/services/listed_works.ts";
import { isRuntimeActor, isRuntimeClass } from "../node/services/runtime_actor_marks.ts";
import type { RunningWork, ServiceHost } from "../node/services/service_host.ts";
import { isMatch, MAX_LISTED } from "./actor_list.ts";
import { type Envelope, LocalAsk } from "../actor/calls/envelope.ts";
import { PERIOD_MS } from "../actor/loop_watch.ts";

const NOTHING = { running: [], runningCount: 0 } as const;

/** A piece of running work. `key` stays the same object for as long as it runs. */
interface Found extends Omit<RunningWork, "kind"> {
  readonly kind: RunningReport["kind"];
  readonly key: object;
  readonly stream?: RunningStream | undefined;
}

/** The most actors that are named as what one call waits for. */
const MAX_NAMED = 3;

/** The running calls, streams, jobs and steps of one node. */
export class RunningList {
  readonly #host: ServiceHost;
  readonly #links: () => Iterable<Link>;
  /** Only what has been listed has an id. */
  readonly #ids = new WeakMap<object, string>();
  #lastId = 0;

  constructor(host: ServiceHost, links: () => Iterable<Link>) {
    this.#host = host;
    this.#links = links;
  }

  /**
   * Lists the oldest work first. With `running: 0` it lists nothing, but still reports the unread
   * streams. `runningCount` counts the rows after folding and before the cut.
   */
  read(query: ReportQuery, now: number): Pick<NodeReport, "running" | "runningCount" | "unread"> {
    if (query.running === undefined) return NOTHING;
    return { ...this.#list(query, now), unread: unreadOn(this.#links()) };
  }

  /**
   * Returns `false` if nothing with this id is running. The `cancel` of each kind of work fails its
   * caller or aborts its signal; the code itself may go on.
   */
  cancel(id: string): boolean {
    // This query matches all actors: `runtime` adds the library's own.
    const found = this.#find({ runtime: true }).find(({ key }) => this.#ids.get(key) === id);
    found?.cancel(
      new PulsingRuntimeError(
        `Cannot finish ${found.kind} "${found.method}" of ${found.actor}: an operator has cancelled it`,
        { kind: "cancelled", nodeId: this.#host.nodeId },
      ),
    );
    return found !== undefined;
  }

  #list(query: ReportQuery, now: number): Pick<NodeReport, "running" | "runningCount"> {
    if (!query.running) return NOTHING;
    const all = [...this.#find(query)].sort((one, other) => one.beganAt - other.beganAt);
    const rows = [...Map.groupBy(all, likenessOf).values()]
      .flatMap((alike) =>
        (query.folded ? alike.slice(0, 1) : alike).map((found) => ({ found, alike: alike.length }))
      )
      .sort((one, other) => one.found.beganAt - other.found.beganAt);
    const listed = rows.slice(0, Math.min(query.running, MAX_LISTED));
    if (listed.length === 0) return NOTHING;
    const envelopes = listed.flatMap(({ found }) => found.envelope ?? []);
    const asks = new OpenAsks(this.#host, this.#links(), envelopes);
    const readers = readersOn(this.#links());
    return {
      running: listed.map(({ found, alike }) => (
        {
          ...this.#describe(found, alike, now, asks),
          reader: found.stream && readers.get(found.stream),
        }
      )),
      runningCount: rows.length,
    };
  }

  *#find(query: ReportQuery): Generator<Found> {
    for (const cell of this.#host.node.cells()) {
      const isWorking = cell.runner.runningCalls > 0 || cell.state === "starting";
      if (isWorking && isMatch(cell, query)) yield* callsOf(cell);
    }
    for (const key of this.#host.service(ListedWorks).list()) {
      const work = key.describe();
      if (work.actor.includes(query.match ?? "")) yield { ...work, key };
    }
  }

  #describe(found: Found, alike: number, now: number, asks: OpenAsks): RunningReport {
    const { kind, key, actor, method, beganAt, envelope, stream, detail, isCancelled } = found;
    let id = this.#ids.get(key);
    if (id === undefined) {
      this.#lastId++;
      id = `${this.#host.nodeId.slice(0, 8)}-${this.#lastId}`;
      this.#ids.set(key, id);
    }
    const caller = envelope?.callerRef;
    const user = envelope?.userJson;
    const awaited = kind === "job" ? asks.ofJob(beganAt) : envelope && asks.of(envelope);
    return {
      id,
      kind,
      actor,
      actorId: envelope?.cell?.actorId,
      method: shortText(method),
      ageMs: Math.max(0, now - beganAt),
      caller: envelope?.from?.cell?.label ?? caller?.path ?? caller?.actorId,
      user: user && shortText(user),
      waitsFor: stream?.isProducing === false ? ITS_READER : awaited,
      detail,
      alike,
      isCancelled,
    };
  }
}

/** Finds the nodes that read this node's outgoing streams. */
function readersOn(links: Iterable<Link>): ReadonlyMap<RunningStream, RunningReport["reader"]> {
  const readers = new Map<RunningStream, RunningReport["reader"]>();
  for (const link of links) {
    for (const { id: streamId, local } of link.openStreams().sent) {
      if (local !== undefined) readers.set(local, { nodeId: link.nodeId, streamId });
    }
  }
  return readers;
}

/**
 * The streams from other nodes that nobody reads here at the moment. Their producers cannot tell,
 * so a tool matches these ids with the `reader` in the producers' reports.
 */
function unreadOn(links: Iterable<Link>): Record<NodeId, number[]> {
  const unread: Record<NodeId, number[]> = {};
  let room = MAX_LISTED;
  for (const link of links) {
    for (const { id, unreadClass } of link.openStreams().read) {
      // `unreadClass` is the class of the producer, or `undefined` while a read waits.
      if (unreadClass === undefined || isRuntimeClass(unreadClass)) continue;
      if (room === 0) return unread;
      room--;
      const ids = unread[link.nodeId] ?? [];
      ids.push(id);
      unread[link.nodeId] = ids;
    }
  }
  return unread;
}

/**
 * Returns the key by which similar work is grouped. Cancelled code may never return, so it is
 * grouped separately and cannot hide live calls.
 */
function likenessOf({ kind, isCancelled, method, actor }: Found): string {
  return `${kind} ${isCancelled} ${method} ${actor}`;
}

function* callsOf(cell: ActorCell): Generator<Found> {
  const { label: actor, mailboxLength, runner } = cell;
  // Running calls are to blame for waiting messages only if the next message cannot start.
  const isHolding = mailboxLength > 0 && (cell.isSequential || runner.isBusy);
  const held = isHolding ? `${mailboxLength} in the mailbox` : undefined;
  if (cell.state === "starting" && !isRuntimeActor(cell)) {
    const start = { key: cell, actor, method: "onStart", envelope: runner.hookEnvelope };
    const cancel = () => cell.abandonStart();
    yield {
      ...start,
      kind: "call",
      beganAt: cell.spawnedAt,
      detail: held,
      isCancelled: false,
      cancel,
    };
  }
  for (const { envelope, beganAt, stream } of runner.running) {
    yield {
      kind: stream === undefined ? "call" : "stream",
      key: envelope,
      actor,
      method: envelope.method ?? "receive",
      beganAt,
      envelope,
      stream,
      detail: stream === undefined ? held : `${stream.items} sent`,
      isCancelled: envelope.isCancelled,
      cancel: (error) => {
        if (stream !== undefined) return stream.fail(error);
        envelope.fail(error);
        envelope.cancel(error);
      },
    };
  }
}

/**
 * The unanswered asks of one node at one moment, in its mailboxes, running calls and links. Each
 * names the message whose handler sent it (`from`), and that is the call which waits for it.
 */
class OpenAsks {
  readonly #ofMessages: ReadonlyMap<Envelope, Set<string>>;
  /**
   * Asks from code outside of actors, with the latest time at which one of them may have begun.
   * That is `Infinity` for those in mailboxes and on links, which record no time.
   */
  readonly #ofOthers = new Map<string, number>();

  /** @param envelopes The messages that {@link OpenAsks.of} will be asked about. */
  constructor(
    { node, cluster }: ServiceHost,
    links: Iterable<Link>,
    envelopes: readonly Envelope[],
  ) {
    this.#ofMessages = new Map(envelopes.map((envelope) => [envelope, new Set()]));
    for (const cell of node.cells()) if (cell.inFlight > 0) this.#readCell(cell);
    const addresses = new Map(cluster.members().map(({ nodeId, addr }) => [nodeId, addr]));
    for (const link of links) this.#readLink(link, addresses.get(link.nodeId) ?? link.nodeId);
  }

  /** Describes the actors that a message's handler has asked and that have not answered yet. */
  of(envelope: Envelope): string | undefined {
    return named([...this.#ofMessages.get(envelope) ?? []]);
  }

  /**
   * Guesses what a job waits for, from the asks made outside actors that may be younger than the
   * job.
   *
   * The calls of a job record no sender, because that would make each of them slower.
   */
  ofJob(beganAt: number): string | undefined {
    // Calls take their start time from the periodic timer of `LoopWatch`, so it can be one period
    // too early.
    const later = [...this.#ofOthers].filter(([, at]) => at + PERIOD_MS >= beganAt);
    const text = named(later.map(([name]) => name));
    return text && `perhaps ${text}`;
  }

  #readCell(cell: ActorCell): void {
    const note = (ask: Envelope, beganAt: number, where = "") => {
      const { from, wantsReply, method = "receive" } = ask;
      const name = () => `${cell.label}.${method}${where}`;
      if (!wantsReply) return;
      if (from !== undefined) this.#ofMessages.get(from)?.add(name());
      else if (ask instanceof LocalAsk && !isRuntimeActor(cell)) this.#addOther(name(), beganAt);
    };
    for (const { envelope, beganAt } of cell.runner.running) note(envelope, beganAt);
    for (const envelope of cell.queued) note(envelope, Infinity, " (in its mailbox)");
  }

  #readLink(link: Link, addr: string): void {
    for (const { from, path, className, method = "receive" } of link.calls.pendingAsks()) {
      // A call to an entity goes to the host of its class, with a mark before the method.
      const isEntity = path?.startsWith("system/entities/");
      const name = isEntity
        ? `${className}.${method.replace(/^@/, "")} on ${addr}`
        : `${path ?? className ?? "(unnamed)"}.${method} on ${addr}`;
      const isOfRuntime = path?.startsWith("system/") || isRuntimeClass(className ?? "");
      if (from !== undefined) this.#ofMessages.get(from)?.add(name);
      else if (isEntity || !isOfRuntime) this.#addOther(name, Infinity);
    }
  }

  #addOther(name: string, beganAt: number): void {
    this.#ofOthers.set(name, Math.max(beganAt, this.#ofOthers.get(name) ?? -Infinity));
  }
}

function named(names: readonly string[]): string | undefined {
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : "";
  return names.slice(0, MAX_NAMED).map(shortText).join(", ") + more || undefined;
}
