/**
 * `workflow`, which declares an async function that survives its process.
 *
 * Every program loads this file, so it has only the synchronous parts: the checks, the entity class
 * that stores the runs, and the handles. The rest is loaded through `node_workflows.ts`.
 *
 * @module
 */

import { type CallOptions, checkCallOptions } from "../../actors/actor/calls/call_options.ts";
import { captureSender, currentEnvelope } from "../../actors/actor/current_call.ts";
import { ReplyStream } from "../../actors/actor/reply_stream.ts";
import type { StoredRequest } from "../../base/contracts/stored_requests.ts";
import {
  DEFAULT_BACKEND,
  entity,
  KEEP_SCHEDULE,
  LATEST_VERSION,
  ON_REQUEST,
  SELF_CHECKING,
  servicesOf,
} from "../entity/entity.ts";
import type { KeysOptions } from "../entity/export/entity_management.ts";
import type { Entities, ScheduleHost } from "../entity/entity_types.ts";
import { NEW_RUN, RESERVED_KEYS, SCHEDULE_KEY, SLOTS_KEY, WORKFLOW_PREFIX } from "../entity/key.ts";
import { storedList, storedMap } from "../entity/stored_collections.ts";
import {
  abortSignal,
  anything,
  boolean,
  callback,
  type Check,
  check,
  checkArgument,
  checkOptions,
  duration,
  type Filled,
  integer,
  isObject,
  isText,
  nonEmptyText,
  object,
  oneOf,
  type OptionTable,
  readOptionBag,
  withDefault,
} from "../../base/options.ts";
import type { ActorSystem } from "../../actors/system/actor_system.ts";
import { machineOf } from "../../base/platform/clock.ts";
import { LateModule } from "../../base/platform/late_module.ts";
import type { FailedCall, RunAccess, RunProxy } from "./following.ts";
import type { AttemptId, Report } from "./attempt/reports.ts";
import type { ChildCommand, ChildEnd } from "./children/child_commands.ts";
import type { Limiter } from "./limits/limiter.ts";
import type { RunTicket, RunTicketChange } from "./limits/tickets.ts";
import type { JournalRecord, PackedOutput, StoredOutput } from "./journal/journal_records.ts";
import type { StepCall } from "./rates/rate_messages.ts";
import type { ConditionalChange } from "./run/run_condition.ts";
import type { RunSummary } from "./run/run_fields.ts";
import type { RunKeeper } from "./run/run_keeper.ts";
import type { Scheduler, SchedulerState } from "./schedule/scheduler.ts";
import { readSchedule } from "./schedule_option.ts";
import type {
  ConcurrencyOptions,
  FollowedEvent,
  ForceOptions,
  ListedState,
  OutputEvent,
  RetryOptions,
  RunCounts,
  RunFilter,
  Workflow,
  WorkflowContext,
  WorkflowDefinition,
  WorkflowOptions,
  WorkflowRun,
  Workflows,
} from "./workflow_types.ts";

/** The counts of a workflow without runs. */
export const NO_RUNS: RunCounts = {
  queued: 0,
  running: 0,
  waiting: 0,
  done: 0,
  failed: 0,
  cancelled: 0,
};

/** The states of stored runs, from the start to the end. */
export const RUN_STATES = Object.keys(NO_RUNS) as readonly ListedState[]; // it has no other keys

const STATE = oneOf(...RUN_STATES);
const ID = check(
  "a text or a list of texts",
  (one) => isText(one) || (Array.isArray(one) && one.every(isText)),
);

/** The checks of the options that select runs. */
export const RUN_FILTER: OptionTable<RunFilter> = {
  prefix: ID,
  state: check(`${STATE.expected}, or a list of them`, (one) => [one].flat().every(STATE.accepts)),
  paused: boolean,
  after: check(
    "a row of an earlier list",
    (row) => isObject(row) && ID.accepts(row["id"]) && Number.isFinite(row["startedAt"]),
  ),
  limit: integer(0),
};

/** The options of `counts`. */
const COUNTS_OPTIONS: OptionTable<KeysOptions> = {
  prefix: ID,
  signal: abortSignal,
  system: anything,
};

/** The options of `list`. */
const LIST_OPTIONS: Readonly<Record<string, Check>> = { ...COUNTS_OPTIONS, ...RUN_FILTER };

/** The options of `workflow`. `entity` checks those that are passed on to it. */
export const WORKFLOW_OPTIONS: OptionTable<WorkflowOptions> & { keepMs: Filled<number> } = {
  backend: anything,
  storagePath: anything,
  backendOptions: anything,
  adoptStorage: anything,
  idleMs: anything,
  maxAwake: anything,
  system: anything,
  keepMs: withDefault(duration, Infinity),
  concurrency: object,
  schedule: object,
  version: integer(1),
};

const isLimit = (value: unknown) => value === Infinity || integer(1).accepts(value);
const CONCURRENCY = {
  key: callback,
  perKey: check(
    "an integer from 1 on, or a function",
    (one) => isLimit(one) || callback.accepts(one),
  ),
  total: check("an integer from 1 on", isLimit),
} satisfies OptionTable<ConcurrencyOptions>;

/** A run has entity version 1 until a release would misread it; see `journal/journal_format.ts`. */
const LATEST_RUN_VERSION = 3;

const definitions = new WeakMap<object, WorkflowDefinition>();
const code = new LateModule(() => import("./node_workflows.ts"), "in simulations too");

/**
 * Declares an async function that survives its process.
 *
 * After a crash or a move it runs again from the top, and the steps that have ended return their
 * stored results. So anything that has an effect, or may differ next time, belongs in a step.
 * `docs/workflows.md` has the details.
 *
 * @param name The name in the cluster and in the storage: up to 55 of `A-Z a-z 0-9 _ -`.
 * @param body Gets the run, and the arguments of `start`.
 * @param options The version, the storage, the schedule, and the limits of the runs.
 * @throws {TypeError | RangeError} The name or an option is wrong.
 * @category Workflows
 *
 * @example A refund that waits for its approval
 * ```ts
 * import * as pul from "@pulsing/core";
 * import assert from "node:assert/strict";
 *
 * const Refund = pul.workflow("refund", async (run, cents: number) => {
 *   if (!await run.waitFor<boolean>("approval")) return "declined";
 *   return await run.step("pay", () => `paid ${cents}`);
 * }, { version: 1, backend: "memory" });
 * await pul.init();
 * const refund = Refund.at("order-7");
 * await refund.start(250);
 * await refund.send("approval", true);
 * assert.equal(await refund.result(), "paid 250");
 * await pul.shutdown();
 * ```
 */
export function workflow<Args extends unknown[], Result>(
  name: string,
  body: (run: WorkflowContext, ...args: Args) => Result,
  options?: NoInfer<WorkflowOptions<Args>>,
): Workflow<Args, Awaited<Result>>;
/** Reaches the runs that other nodes host: `pul.workflow<typeof Refund>("refund")`. */
export function workflow<W extends Pick<Workflows<never>, "at"> = Workflows>(
  name: string,
): Pick<W, "at"> & Omit<Workflows, "at">;
export function workflow(name: string, body?: unknown, options?: WorkflowOptions): unknown {
  if (typeof name !== "string" || !/^[\w-]{1,55}$/.test(name)) {
    throw new TypeError(
      `Cannot name a workflow "${
        String(name)
      }": expected 1 to 55 ASCII letters, digits, "_" and "-"`,
    );
  }
  const runs = entity(WORKFLOW_PREFIX + name);
  if (body === undefined && options === undefined) return workflowsOf(name, runs, undefined);
  checkArgument("body", body, callback);
  const what = `workflow "${name}"`;
  const { keepMs, version, concurrency: limits, schedule, ...storage } = readOptionBag(
    what,
    options,
    WORKFLOW_OPTIONS,
  );
  const definition = {
    name,
    body: body as WorkflowDefinition["body"], // checked above
    keepMs,
    version,
    concurrency: limits && readOptionBag(`the concurrency of ${what}`, limits, CONCURRENCY),
    schedule: schedule && readSchedule(what, schedule),
  };
  const cls = runClass(definition);
  const hosted = entity(cls, { ...storage, name: cls.name, readOnly: ["status"] });
  const declared = {
    ...workflowsOf(name, hosted, storage.system),
    [Symbol.asyncDispose]: () => hosted[Symbol.asyncDispose](),
  };
  definitions.set(declared, definition);
  return declared;
}

/** Returns the code and the options of a workflow that this process has declared. */
export function definitionOf(declared: object): WorkflowDefinition {
  const definition = definitions.get(declared);
  if (definition !== undefined) return definition;
  throw new TypeError(
    'Cannot replay the workflow: expected the result of workflow(name, body), or the "workflow" of a chat',
  );
}

/**
 * Makes the entity class of a workflow's runs, its limiter and its scheduler. Its fields are stored
 * and other nodes call its methods, so all their names are fixed, such as `obey` and `confirmOrders`.
 */
function runClass(definition: WorkflowDefinition) {
  class Run {
    state: RunSummary & SchedulerState = { state: "not-started" };
    journal = storedList<JournalRecord>();
    emitted = storedList<StoredOutput | PackedOutput>();
    tickets = storedMap<unknown>();
    #keeper!: RunKeeper;
    #limiter!: Limiter;
    #scheduler!: Scheduler;

    onStart() {
      const start = ({ Limiter, RunKeeper, Scheduler }: NonNullable<typeof code.loaded>) => {
        const key = currentEnvelope()?.cell?.entity?.key;
        if (key === SLOTS_KEY) this.#limiter = new Limiter(this.tickets, definition);
        else if (key === SCHEDULE_KEY) this.#scheduler = new Scheduler(this, definition);
        else this.#keeper = new RunKeeper(this, definition);
      };
      // An asynchronous `onStart` costs an extra read of the storage.
      return code.loaded === undefined ? code.load().then(start) : start(code.loaded);
    }
    onStop() {
      this.#keeper?.stop();
      this.#limiter?.stop();
    }
    start(args: unknown[], mark?: unknown) {
      return this.#keeper.start(args, mark);
    }
    startPlanned(plannedAt: number) {
      return this.#keeper.start([], undefined, plannedAt);
    }
    followSchedule() {
      return this.#scheduler.follow();
    }
    send(name: string, value: unknown, id: string | undefined) {
      return this.#keeper.send(name, value, id);
    }
    cancel() {
      return this.#keeper.cancel("usual");
    }
    forceCancel() {
      return this.#keeper.cancel("forced");
    }
    retry() {
      return this.#keeper.retry("usual");
    }
    forceRetry() {
      return this.#keeper.retry("forced");
    }
    retryFrom({ from, force }: { from: string; force: boolean }) {
      return this.#keeper.retryFrom(from, force ? "forced" : "usual");
    }
    changeIf(change: ConditionalChange) {
      return this.#keeper.changeIf(change);
    }
    report(report: Report) {
      return this.#keeper.report(report);
    }
    // deno-lint-ignore require-yield -- the caller only waits for the end of the stream
    async *watchAttempt(id: AttemptId) {
      await this.#keeper.watchAttempt(id);
    }
    obey(command: ChildCommand) {
      return this.#keeper.obey(command);
    }
    confirmOrders(commands: ChildCommand[]) {
      return this.#keeper.confirmOrders(commands);
    }
    takeChildEnds(ends: ChildEnd[]) {
      return this.#keeper.takeChildEnds(ends);
    }
    grant(ticket: RunTicket) {
      return this.#keeper.grant(ticket);
    }
    callSteps(calls: StepCall[]) {
      return this.#keeper.callSteps(calls);
    }
    changeTickets(changes: RunTicketChange[]) {
      return this.#limiter.change(changes);
    }
    checkTickets() {
      return this.#limiter.check();
    }
    wake() {
      return this.#keeper.wake();
    }
    status(...args: Parameters<RunKeeper["reader"]["status"]>) {
      return this.#keeper.reader.status(...args);
    }
    async *output(from: number) {
      yield* this.#keeper.reader.output(from);
    }
    async *follow(from: number) {
      const { reader, fields } = this.#keeper;
      yield* (code.loaded ?? await code.load()).followRun(reader, fields, from);
    }
    async *result() {
      yield await this.#keeper.reader.result();
    }
  }
  const onRequest = async (request: StoredRequest, system: ActorSystem) =>
    (await code.load()).deliverToRun(request, (id) => workflow(definition.name).at(id, { system }));
  const keepSchedule = async (host: ScheduleHost) =>
    await (await code.load()).keepSchedule(definition.name, host);
  return Object.defineProperties(Run, {
    name: { value: WORKFLOW_PREFIX + definition.name },
    [LATEST_VERSION]: { value: LATEST_RUN_VERSION },
    [DEFAULT_BACKEND]: { value: "sqlite" },
    [ON_REQUEST]: { value: onRequest },
    [KEEP_SCHEDULE]: { value: definition.schedule && keepSchedule },
    [SELF_CHECKING]: { value: new Set(["changeTickets", "grant"]) },
  });
}

function workflowsOf(
  name: string,
  runs: Entities<{ $any(): unknown }>,
  home: ActorSystem | undefined,
): Workflows {
  return {
    name,
    at(id, options) {
      if (RESERVED_KEYS.includes(id)) {
        throw new TypeError(`Cannot use the id "${id}": it is reserved`);
      }
      const services = () => servicesOf(options?.system, home);
      const proxy = runs.at(id, options).$any() as RunProxy; // an untyped proxy has every method
      return handleOf({ workflow: name, proxy, services, options: {} });
    },
    async *keys(options = {}) {
      const services = servicesOf(options.system, home);
      yield* (await code.load()).runKeys({ name, runs, services }, options);
    },
    list(options = {}) {
      checkOptions("list", options, LIST_OPTIONS);
      const services = servicesOf(options.system, home);
      return (async function* () {
        yield* (await code.load()).listRuns({ name, services }, options);
      })();
    },
    async counts(options = {}) {
      checkOptions("counts", options, COUNTS_OPTIONS);
      const services = servicesOf(options.system, home);
      return await (await code.load()).countRuns({ name, services }, options);
    },
    export: (options) => runs.export(options),
    import: (bytes, options) => runs.import(bytes, options),
  };
}

/** The key under which a handle has the `status` of its entity, for `run/inspection.ts`. */
export const RAW_STATUS: unique symbol = Symbol.for("pulsing.rawStatus");

const START_NEW: unique symbol = Symbol.for("pulsing.startNew");

/**
 * Like `run.start`, and two round trips faster, for an id that the caller has just made up. The key
 * is not loaded, and the first attempts are stored with the start.
 *
 * If the run exists after all, the answer is still `false`. But the workflow may then have run up to
 * its first step with these arguments, as it does when two replicas start one run at once.
 */
export function startNew(run: WorkflowRun, ...args: unknown[]): Promise<boolean> {
  return Reflect.get(run, START_NEW)(args);
}

const FOLLOW: unique symbol = Symbol.for("pulsing.followRun");

/** A run's handle, with the members that users do not see. */
interface Handle extends WorkflowRun {
  readonly [RAW_STATUS]: unknown;
  readonly [START_NEW]: unknown;
  [FOLLOW](from: number): ReplyStream<FollowedEvent>;
}

/**
 * Reads a run's output and its progress in one stream; see `run/run_progress.ts`. The stream fails
 * with the kind `"method-not-found"` when the run is on a host before version 0.5.0.
 */
export function followRun(
  run: Pick<WorkflowRun, "output">,
  from: number,
): ReplyStream<FollowedEvent> {
  return (run as Handle)[FOLLOW](from); // `handleOf` makes every handle
}

function handleOf(access: RunAccess): Handle {
  const { proxy } = access;
  // The simulator must see this as one wait, including the pauses between two tries.
  const perform = async <R>(
    method: string,
    begin: () => Promise<R>,
    services = access.services(),
  ) => {
    const machine = machineOf(services.clock);
    const what = () => `${method}() of ${proxy.$ref}`;
    return await (machine === undefined ? begin() : machine.perform(what, begin));
  };
  const callRepeatedly = async <R>(
    method: FailedCall["method"],
    call: (run: RunProxy) => Promise<R>,
  ) => {
    const services = access.services();
    const sender = captureSender(services.node, access.options);
    try {
      return await call(proxy);
    } catch (failure) {
      const first = { method, services, sender, failure };
      const repeat = async () => await (await code.load()).repeat(access, call, first);
      return await perform(method, repeat, services);
    }
  };
  const change = async (run: RunProxy, verb: "cancel" | "retry", isForced: boolean | undefined) => {
    if (isForced) await (code.loaded ?? await code.load()).force(run, verb);
    else await run[verb]();
  };
  const rawStatus = (...args: unknown[]) => callRepeatedly("status", (run) => run.status(...args));
  const streamOf = (method: "output" | "follow", from: number) => {
    const cancelled = new AbortController();
    const events = (async function* () {
      yield* (await code.load()).followOutput(access, { method, from }, cancelled.signal);
      return undefined;
    })();
    return new ReplyStream({
      pull: () => perform("output", () => events.next()),
      cancel() {
        cancelled.abort(); // also ends the stream of the entity
        events.return(undefined).catch(() => {});
        return Promise.resolve();
      },
    });
  };
  return {
    [RAW_STATUS]: rawStatus,
    [START_NEW]: (args: unknown[]) => proxy.start(args, NEW_RUN),
    [FOLLOW]: (from) => streamOf("follow", from),
    start: (...args) => proxy.start(args),
    async send(name, value, options) {
      const { id } = readOptionBag("send", options, { id: nonEmptyText });
      await proxy.send(checkArgument("name", name, nonEmptyText), value, id);
    },
    output<T>(options?: { readonly from?: number }) {
      const { from } = readOptionBag("output", options, { from: withDefault(integer(0), 0) });
      // `output` has no progress, and the type of its items is not checked.
      return streamOf("output", from) as ReplyStream<OutputEvent<T>>;
    },
    async result(options?: unknown) {
      if (typeof options === "object") { // not `start().then(run.result)`
        throw new TypeError("Cannot pass options to result: use $with({ timeoutMs }).result()");
      }
      return await perform("result", async () => await (await code.load()).awaitResult(access));
    },
    async status(options) {
      const table = { lastSteps: integer(0), values: boolean };
      const { lastSteps, values } = readOptionBag("status", options, table);
      return await callRepeatedly("status", async (run) => {
        if (!values) return await run.status(lastSteps);
        return await (code.loaded ?? await code.load()).statusWithValues(run, lastSteps);
      });
    },
    async cancel(options) {
      const { force } = readIfPlain("cancel", options, { force: boolean });
      await callRepeatedly("cancel", (run) => change(run, "cancel", force));
    },
    async retry(options) {
      const { force, from } = readIfPlain("retry", options, { force: boolean, from: nonEmptyText });
      if (from === undefined) await change(proxy, "retry", force);
      else await (code.loaded ?? await code.load()).retryFrom(access, { from, force: !!force });
    },
    async $delete() {
      await callRepeatedly("$delete", (run) => run.$delete());
    },
    $with(given: CallOptions) {
      checkCallOptions(given);
      const options = { ...access.options, ...given };
      return handleOf({ ...access, proxy: proxy.$with(given), options });
    },
  };
}

/**
 * Reads the options of `cancel` or `retry`. Ignores any argument but a plain object, such as the
 * event in `button.onclick = run.cancel`.
 */
function readIfPlain(
  verb: string,
  options: RetryOptions | undefined,
  table: OptionTable<ForceOptions> | OptionTable<RetryOptions>,
): RetryOptions {
  if (typeof options !== "object" || options?.constructor !== Object) return {};
  readOptionBag(verb, options, table);
  return options;
}
