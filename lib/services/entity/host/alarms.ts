/**
 * Wakes entities when their stored timers are due. An _alarm_ is the in-memory timer that does this
 * for one key.
 *
 * The storage is the only list of timers. Each node that hosts the class scans it for timers that
 * are due soon, and sets an alarm for those of its own keys. So timers need no handover, and
 * distant ones take no memory.
 *
 * At most `MAX_ALARMS` alarms are set or running, and further due timers wait in the storage. A
 * timer whose method is slow stops counting toward that limit, so that it does not delay the
 * others. One that waits for the storage keeps counting: if the storage or the node is slow, waking
 * more entities would only take memory.
 *
 * While an operator has put the class on hold, no alarm is set and none fires, so the timers wait
 * in the storage.
 *
 * @module
 */

import { outsideCalls } from "../../../actors/actor/current_call.ts";
import { machineOf, type Timer } from "../../../base/platform/clock.ts";
import { TimerCall } from "../instance/timer_run.ts";
import { earliest, retryDelayMs } from "../timer_schedule.ts";
import type { EntityHost } from "./entity_host.ts";
import type { KeyActivator } from "./key_activator.ts";

/** How far ahead alarms are set. It is longer than the time between two scans. */
const HORIZON_MS = 2_000;
/** The most alarms that are set or have just begun to ring. Other timers wait in the storage. */
const MAX_ALARMS = 1_024;
/** A timer whose code runs this long counts against `runningCalls` and `maxAwakeBytes` instead. */
const SLOW_MS = 100;
/** The most keys whose backoff is kept in memory because their entities could not store it. */
const MAX_BACKOFFS = 16_384;

/** The alarms of one host, at most one for each key. */
export class Alarms {
  /**
   * How many scans were called for since the storage last answered one. The host calls for one each
   * second, and suspects an outage of the storage if this grows.
   */
  unansweredScans = 0;
  readonly #host: EntityHost;
  /** The alarms that have not fired yet, by key. */
  readonly #set = new Map<string, Timer>();
  /**
   * The keys whose alarm is ringing: it has fired, and the entity is waking or running its timer.
   */
  readonly #ringing = new Set<string>();
  /** How many of the ringing alarms are slow, and the encoded size of their states. */
  #slow = 0;
  #slowBytes = 0;
  /**
   * When this node last may have taken over keys, by the wall clock. A timer that was due before
   * then may have crashed the former owner; see `instance/timer_run.ts`.
   */
  #ownedSince = Infinity;
  /** For each key whose last alarm has failed: the failures in a row, and when to try again. */
  readonly #backoffs = new Map<string, { readonly failures: number; readonly until: number }>();
  #isScanning = false;
  /** Whether a due timer got no alarm because of a limit. The next scan then starts early. */
  #isBehind = false;
  #isClosed = false;

  constructor(host: EntityHost) {
    this.#host = host;
  }

  /** How many timers are running, or wait for their entity. */
  get ringing(): number {
    return this.#ringing.size;
  }

  /** Sets alarms for the stored timers that are due soon. Never rejects. */
  async scan(): Promise<void> {
    this.unansweredScans++;
    if (this.#isScanning || this.#isClosed) return;
    const { storage, services: { node } } = this.#host;
    this.#isScanning = true;
    this.#isBehind = false;
    // Under an operator's hold, the scan asks for no timers, and only tests that the storage
    // answers.
    const until = this.#host.isHeld ? 0 : node.clock.wallTime() + HORIZON_MS;
    try {
      for await (const { key, dueAt } of storage.due(until)) {
        if (!this.#set.has(key)) this.#arm(key, dueAt);
        if (this.#isBehind || this.#isClosed || this.#host.isHeld) break;
      }
      this.unansweredScans = 0;
    } catch (error) {
      if (!this.#isClosed) this.#host.warn("the timers of entities cannot be read", { error });
    }
    this.#isScanning = false;
  }

  /** Resets the alarm of a key after its instance on this node has stored its timers. */
  update(key: string, dueAt: number | undefined): void {
    machineOf(this.#host.services.clock)?.noteTimer(this.#host.definition.name + key, dueAt);
    this.#backoffs.delete(key);
    this.#arm(key, dueAt);
  }

  /** Notes the time at which this node may have taken over keys from a dead node. */
  onOwnersChanged(): void {
    this.#ownedSince = this.#host.services.clock.wallTime();
  }

  close(): void {
    this.#isClosed = true;
    for (const timer of this.#set.values()) timer.cancel();
    this.#set.clear();
  }

  #arm(key: string, dueAt: number | undefined): void {
    const { owners, services: { node: { clock } } } = this.#host;
    this.#set.get(key)?.cancel();
    this.#set.delete(key);
    if (dueAt === undefined || this.#isClosed || this.#ringing.has(key)) return;
    const delayMs = Math.max(dueAt, this.#backoffs.get(key)?.until ?? 0) - clock.wallTime();
    if (delayMs > HORIZON_MS || this.#host.isHeld || !owners.isOwn(key)) return;
    if (this.#isFull()) {
      this.#isBehind = true;
      return;
    }
    // One more millisecond, because a timer of the runtime may fire before the wall clock agrees.
    const waitMs = Math.max(0, delayMs + 1);
    const ring = () => {
      void this.#ring(key);
    };
    this.#set.set(key, outsideCalls(() => clock.setTimer(ring, waitMs)));
  }

  #isFull(): boolean {
    const { runningCalls } = this.#host.services.limits;
    if (this.#slow < runningCalls) return this.#alarms >= MAX_ALARMS;
    this.#host.warn('timers wait because too many are running (limit "runningCalls")', {});
    return true;
  }

  get #alarms(): number {
    return this.#set.size + this.#ringing.size - this.#slow;
  }

  #catchUp(): void {
    if (this.#isBehind && this.#alarms < MAX_ALARMS / 2) void this.scan();
  }

  /**
   * Sends a key a call that runs its earliest timer, and then sets its next alarm. The key's
   * activator, the queue of its calls, loads the entity if it is not in memory.
   */
  async #ring(key: string): Promise<void> {
    this.#set.delete(key);
    if (!this.#host.owners.isOwn(key) || this.#host.isHeld) return;
    const activator = this.#host.activatorOf(key);
    const call = new TimerCall(this.#ownedSince);
    this.#ringing.add(key);
    const { observer } = this.#host.services.node;
    if (observer === undefined) activator.post(call);
    else observer.apart(() => activator.post(call)); // else a periodic timer is one endless trace
    await this.#untilEnded(activator, call);
    this.#ringing.delete(key);
    const next = earliest(activator.cell?.body?.state.stored.timers ?? []);
    // If the entity has stored the failure, the stored backoff applies. It delays only the timer
    // that failed, whereas the one here would delay all timers of the key.
    if (call.timer && next && next !== call.timer) this.#backoffs.delete(key);
    this.#arm(key, next?.dueAt);
    this.#catchUp();
  }

  async #untilEnded(activator: KeyActivator, call: TimerCall): Promise<void> {
    const { key } = activator;
    const { definition, services: { clock } } = this.#host;
    let slowBytes: number | undefined;
    const check = () => {
      if (awaitsStorage(activator) || this.#slowBytes > definition.maxAwakeBytes) {
        timer = clock.setTimer(check, SLOW_MS);
        return;
      }
      slowBytes = activator.cell?.body?.state.stored.state.length ?? 0;
      this.#slow++;
      this.#slowBytes += slowBytes;
      this.#catchUp();
    };
    // A workflow run's timer never counts as slow. It awaits no code of the user, only the storage
    // and a permit to load the run.
    let timer = definition.isWorkflow ? undefined : clock.setTimer(check, SLOW_MS);
    await call.reply.then(() => this.#backoffs.delete(key), () => this.#backOff(key));
    timer?.cancel();
    if (slowBytes === undefined) return;
    this.#slow--;
    this.#slowBytes -= slowBytes;
  }

  #backOff(key: string): void {
    const failures = this.#backoffs.get(key)?.failures ?? 0;
    const until = this.#host.services.clock.wallTime() + retryDelayMs(failures);
    if (this.#backoffs.size >= MAX_BACKOFFS) this.#backoffs.clear();
    this.#backoffs.set(key, { failures: failures + 1, until });
  }
}

/** Whether an entity is being loaded, or has a write under way. */
function awaitsStorage({ cell }: KeyActivator): boolean {
  return cell === undefined || !cell.writer.isSettled;
}
