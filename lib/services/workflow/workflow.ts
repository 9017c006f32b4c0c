/**
 * Defines `workflow`, which declares an async function that survives its process. Each run of that
 * function stores the results of its steps in a journal. After a crash the function is replayed
 * from the top, and finished steps return their stored results instead of running again.
 *
 * Every program loads this file, so it has only what must work synchronously: the checks of options
 * (`workflow_options.ts`), the entity class that stores the runs (`run_class.ts`), and their
 * handles (`run_handle.ts`). The engine is loaded on first use, through `node_workflows.ts`, whose
 * header is a map of it.
 */

import { DECLARED_AS, entity, servicesOf } from "../entity/entity.ts";
import type { Entities } from "../entity/entity_types.ts";
import { RESERVED_KEYS, WORKFLOW_PREFIX } from "../entity/key.ts";
import { callback, checkArgument, readOptionBag } from "../../base/options.ts";
import { reportsTicks } from "../../base/platform/tick_hook.ts";
import type { ActorSystem } from "../../actors/system/actor_system.ts";
import { onEachNode } from "../../actors/node/services/service_host.ts";
import type { ContextOf, EventInputs, EventSchemas } from "./event_types.ts";
import type { RunProxy } from "./handle_calls.ts";
import { runClass, workflowCode } from "./run_class.ts";
import { handleOf } from "./run_handle.ts";
import {
  cycleOfHooks,
  readConcurrency,
  readFilter,
  readSchedule,
  WORKFLOW_OPTIONS,
} from "./workflow_options.ts";
import type { Verb } from "./bulk_runs.ts";
import type {
  BulkOptions,
  Workflow,
  WorkflowDefinition,
  WorkflowOptions,
  Workflows,
} from "./workflow_types.ts";

/** The methods of a workflow's entities that do not wait for a running call. */
const READ_ONLY = [
  "status",
  "outline",
  "details",
  "hasClaim",
  "holderOf",
  "mayStartPlanned",
] as const;

let hasCheckedTicks = false;
/** `hooks` has the chain of `onEnd`, up to the first workflow that is only given by its name. */
const definitions = new WeakMap<object, WorkflowDefinition & { hooks: readonly string[] }>();

/**
 * Declares an async function that survives its process.
 *
 * After a crash or a move it runs again from the top, and the steps that have ended return their
 * stored results. So anything that has an effect, or may differ next time, belongs in a step.
 * `docs/workflows.md` has the details.
 *
 * @param name The name in the cluster and in the storage: up to 55 of `A-Z a-z 0-9 _ -`.
 * @param body Gets the run, and the arguments of `start`.
 * @param options The version, the storage, the events, the schedule, and the limits of the runs.
 * @throws {TypeError | RangeError} The name or an option is wrong. Or a running system must
 * choose a `storage`, and has not.
 * @category Workflows
 *
 * @example A refund that waits for its approval
 * ```ts
 * import * as pul from "@pulsing/core";
 * import assert from "node:assert/strict";
 * import { z } from "zod";
 *
 * const Refund = pul.workflow("refund", async (run, cents: number) => {
 *   if (!await run.waitFor("approval")) return "declined";
 *   return await run.step("pay", () => `paid ${cents}`);
 * }, { backend: "memory", events: { approval: z.boolean() } });
 * await pul.init();
 * const refund = Refund.at("order-7");
 * await refund.start(250);
 * await refund.send("approval", true);
 * assert.equal(await refund.result(), "paid 250");
 * await pul.shutdown();
 * ```
 */
export function workflow<
  Args extends unknown[],
  Result,
  Schemas extends EventSchemas = EventSchemas,
>(
  name: string,
  body: (run: ContextOf<Schemas>, ...args: Args) => Result,
  options?: NoInfer<WorkflowOptions<Args>> & { readonly events?: Schemas },
): Workflow<Args, Awaited<Result>, EventInputs<Schemas>>;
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
  const runs = entity(WORKFLOW_PREFIX + name); // only reaches the runs, and declares nothing
  if (body === undefined && options === undefined) return workflowsOf(name, runs, undefined);
  checkArgument("body", body, callback);
  const what = `workflow "${name}"`;
  const { keepMs, version, concurrency: limits, priority, onEnd, events, schedule, ...storage } =
    readOptionBag(
      what,
      options,
      WORKFLOW_OPTIONS,
    );
  const hooks = onEnd ? [onEnd.name, ...definitions.get(onEnd)?.hooks ?? []] : [];
  if (hooks.includes(name)) throw cycleOfHooks([name, ...hooks.slice(0, hooks.indexOf(name) + 1)]);
  const definition = {
    name,
    body: body as WorkflowDefinition["body"], // checked above
    keepMs,
    hasKeepMs: options?.keepMs !== undefined,
    version,
    concurrency: limits && readConcurrency(what, limits),
    priority,
    onEnd: onEnd?.name,
    hooks,
    events: events && new Map(Object.entries(events)),
    schedule: schedule && readSchedule(what, schedule),
  };
  checkTicksOnce();
  const cls = runClass(definition, (id, system) => workflow(name).at(id, { system }));
  // Errors name the class as the user has declared it. The body of a chat brings its own text.
  Reflect.set(cls, DECLARED_AS, Reflect.get(definition.body, DECLARED_AS) ?? what);
  const hosted = entity(cls, { ...storage, name: cls.name, readOnly: READ_ONLY });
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
 * Lets each node log an error if `afterTicks` cannot work in this runtime. The engine uses it to
 * wait until the workflow's microtasks and `process.nextTick` callbacks have run, before it hands
 * over the next result. Without that, two concurrent branches could ask for their steps in another
 * order in a replay, and get each other's results.
 */
function checkTicksOnce(): void {
  if (hasCheckedTicks) return;
  hasCheckedTicks = true;
  if (reportsTicks()) return;
  // For the nodes that run now, and for all later ones.
  onEachNode((node) =>
    node.inRoom("entity").logger.error(
      "a replay can give a workflow's concurrent steps each other's results, because " +
        "process.nextTick is not reported to async hooks: do not replace it, and use a runtime " +
        "from docs/reference/runtimes.md",
      { runtime: navigator.userAgent },
    )
  );
}

function workflowsOf(
  name: string,
  runs: Entities<{ $any(): unknown }>,
  defaultSystem: ActorSystem | undefined,
): Workflows {
  const changeAll = (verb: Verb) => async (options: BulkOptions) => {
    const services = servicesOf(options?.system, defaultSystem);
    return await (await workflowCode.load()).changeRuns({ name, services }, verb, options);
  };
  return {
    name,
    at(id, options) {
      // The concurrency limiter and the schedule are entities of the same class, under these keys.
      if (RESERVED_KEYS.includes(id)) {
        throw new TypeError(`Cannot use the id "${id}": it is reserved`);
      }
      const services = () => servicesOf(options?.system, defaultSystem);
      const proxy = runs.at(id, options).$any() as RunProxy; // an untyped proxy has every method
      return handleOf({ proxy, services, options: {} });
    },
    async *keys(options = {}) {
      const services = servicesOf(options.system, defaultSystem);
      yield* (await workflowCode.load()).runKeys({ name, runs, services }, options);
    },
    list(given) {
      const options = readFilter("list", given);
      const services = servicesOf(options.system, defaultSystem);
      return (async function* () {
        yield* (await workflowCode.load()).listRuns({ name, services }, options);
      })();
    },
    async counts(given) {
      const options = readFilter("counts", given);
      const services = servicesOf(options.system, defaultSystem);
      return await (await workflowCode.load()).countRuns({ name, services }, options);
    },
    retryAll: changeAll("retry"),
    cancelAll: changeAll("cancel"),
    deleteAll: changeAll("delete"),
    export: (options) => runs.export(options),
    import: (bytes, options) => runs.import(bytes, options),
  };
}
