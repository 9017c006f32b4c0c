/** The log of a node: where each entry comes from, its JSON form, and the latest trouble. */

import { formatTraceparent, type TracePoint } from "../actor/calls/trace_chain.ts";
import { currentEnvelope } from "../actor/current_call.ts";
import type { DeadLetter } from "../actor/dead_letters.ts";
import type { NodeId } from "../address.ts";
import { isPulsingError } from "../errors.ts";
import { type Clock, systemClock } from "../world/clock.ts";
import { type Environment, settingOf } from "../world/environment.ts";
import {
  consoleLogger,
  formatValue,
  lineLogger,
  type LogEntry,
  type Logger,
  loggerOf,
  type LogLevels,
  type LogOrigin,
  variableLevels,
  withPlace,
  writeEntry,
} from "../world/logger.ts";
import type { DeadLetterReport, WarningReport } from "./node_report.ts";

/** How many warnings a node remembers, and how many dead letters. */
const REMEMBERED = 50;
const MAX_TEXT_LENGTH = 300;
const MAX_CAUSES = 4;

let activeSpan: (() => TracePoint | undefined) | undefined;

/**
 * Creates a logger that writes one JSON object per line to the standard error stream.
 *
 * A line has `time`, `level`, `message` and the fields of its entry. Within a call it also has
 * `node`, `actor`, `trace_id` and `span_id`, so your actors can use the logger too. Lines of the
 * runtime have their `node` and `room`.
 *
 * @param levels The lowest level that is written, with exceptions by room.
 * @default levels the variable `PULSING_LOG`, else "warn"
 * @throws {TypeError} A level or a room is unknown.
 * @category Monitoring
 *
 * @example One logger for the runtime and the program
 * ```ts
 * import * as pul from "@pulsing/core";
 *
 * const logger = pul.jsonLogger("info,cluster=debug");
 * await using system = await pul.actorSystem({ logger });
 * const shop = await system.spawn({ receive: (item: unknown) => logger.info("sold", { item }) });
 * await shop.ask("tea");
 * ```
 */
export function jsonLogger(levels: LogLevels = variableLevels()): Logger {
  return lineLogger(levels, formatJson);
}

/**
 * The logger that `PULSING_LOG` and `PULSING_LOG_FORMAT` describe.
 *
 * @throws {TypeError} One of them is malformed.
 */
export function variableLogger(environment: Environment): Logger {
  const format = settingOf(environment, "PULSING_LOG_FORMAT").toLowerCase() || "text";
  if (format === "text") return consoleLogger(variableLevels(environment));
  if (format === "json") return jsonLogger(variableLevels(environment));
  throw new TypeError(`Cannot use PULSING_LOG_FORMAT with "${format}": expected "text" or "json"`);
}

/** The call that the running code belongs to. */
export function currentOrigin(): LogOrigin {
  const envelope = currentEnvelope();
  const cell = envelope?.cell;
  const point = cell ? envelope.tracePoint(cell.node.random) : activeSpan?.();
  const [, traceId, spanId] = point === undefined ? [] : formatTraceparent(point).split("-");
  return { nodeId: cell?.nodeId, actor: cell?.label, traceId, spanId };
}

/** Sets where code outside of actors finds its trace, such as the handler of a job. */
export function logActiveSpan(read: () => TracePoint | undefined): void {
  activeSpan = read;
}

/** The last items of a series, each with a number that rises. */
export class Recent<T> {
  readonly #capacity: number;
  readonly #counter: { cursor: number };
  readonly #items: (readonly [number, T])[] = [];

  /** @param counter Shared by several series, so that a reader needs one cursor for all. */
  constructor(capacity: number, counter: { cursor: number }) {
    this.#capacity = capacity;
    this.#counter = counter;
  }

  add(item: T): void {
    if (this.#items.push([++this.#counter.cursor, item]) > this.#capacity) this.#items.shift();
  }

  after(cursor: number): T[] {
    return this.#items.filter(([number]) => number > cursor).map(([, item]) => item);
  }
}

/** Passes the entries of a node to its logger, and remembers warnings and dead letters. */
export class NodeLog {
  /** Set once the node has an id. */
  nodeId: NodeId | undefined = undefined;
  cursor = 0;
  readonly logger: Logger;
  readonly warnings: Recent<WarningReport> = new Recent(REMEMBERED, this);
  readonly deadLetters: Recent<DeadLetterReport> = new Recent(REMEMBERED, this);
  readonly counts = { warn: 0, error: 0 };
  readonly #clock: Clock;

  constructor(output: Logger, clock: Clock) {
    this.#clock = clock;
    this.logger = loggerOf((entry) => {
      this.#remember(entry);
      entry.nodeId = this.nodeId;
      writeEntry(output, entry);
    }, "system");
  }

  addDeadLetter({ actor, method, reason }: DeadLetter): void {
    const at = this.#clock.wallTime();
    this.deadLetters.add({
      at,
      actor: shortText(actor),
      method: method && shortText(method),
      reason,
    });
  }

  /** Keeps texts only: an error could keep any amount of memory alive. */
  #remember({ level, message, fields = {} }: LogEntry): void {
    if (level !== "warn" && level !== "error") return;
    this.counts[level]++;
    const texts = Object.entries(fields).map(([name, value]) => [name, shortText(value)]);
    const at = this.#clock.wallTime();
    this.warnings.add({ at, level, message, fields: Object.fromEntries(texts) });
  }
}

function shortText(value: unknown): string {
  if (typeof value === "string" && value.length <= MAX_TEXT_LENGTH) return value;
  const text = formatValue(value, (value) => {
    const isPlain = typeof value !== "object" || value instanceof Error;
    return isPlain ? String(value) : `${JSON.stringify(value)}`;
  });
  if (text.length <= MAX_TEXT_LENGTH) return text;
  return [...text.slice(0, MAX_TEXT_LENGTH - 1), "…"].join(""); // a slice would keep the whole text
}

function formatJson(entry: LogEntry): string {
  const { level, message, room, fields } = entry;
  const { nodeId: node, actor, traceId, spanId } = { ...currentOrigin(), ...entry };
  const time = new Date(systemClock.wallTime()).toISOString();
  const head = { time, level, message };
  const origin = { room, node, actor, trace_id: traceId, span_id: spanId };
  // Log stores expect one type for a field.
  const error = typeof fields?.["error"] === "string"
    ? { error: { message: fields["error"] } }
    : {};
  const own = Object.entries({ ...withPlace(fields), ...error })
    .map(([name, value]) => [Object.hasOwn(head, name) ? `fields.${name}` : name, value]);
  const members = Object.entries({ ...head, ...origin, ...Object.fromEntries(own) })
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${JSON.stringify(name)}:${jsonOf(value)}`);
  return `{${members.join(",")}}`;
}

function jsonOf(value: unknown): string {
  try {
    return JSON.stringify(value, replace) ?? "null";
  } catch {
    return JSON.stringify(formatValue(value)); // it has a cycle, or throws when it is read
  }
}

function replace(this: object, name: string, value: unknown): unknown {
  const original: unknown = Reflect.get(this, name); // `value` has been through `toJSON`
  if (hasNoOwnJson(original)) return errorJson(original, MAX_CAUSES);
  if (typeof value === "bigint") return String(value);
  return value instanceof Map || value instanceof Set ? [...value] : value;
}

/** The `toJSON` of a user's error may leave out secrets, so it is respected. */
function hasNoOwnJson(value: unknown): value is Error {
  return value instanceof Error && (isPulsingError(value) || !("toJSON" in value));
}

/** Takes only simple fields of foreign errors: libraries add objects such as sockets to them. */
function errorJson(error: Error, causes: number): object {
  const { name, message, cause } = error;
  const simple = Object.entries(error).filter(([, value]) =>
    isPulsingError(error) || Object(value) !== value
  );
  const hasCause = cause instanceof Error && causes > 0;
  return {
    name,
    message,
    ...Object.fromEntries(simple),
    ...(!isPulsingError(error) && { stack: error.stack }),
    ...(hasCause && { cause: hasNoOwnJson(cause) ? errorJson(cause, causes - 1) : cause }),
  };
}
