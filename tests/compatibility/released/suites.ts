/**
 * How the tests of each release are put in front of today's sources.
 *
 * @module
 */

import { RELOAD_ADVICE } from "../../../lib/base/platform/package_copies.ts";
import { OUTDATED, type OutdatedTests } from "./outdated_tests.ts";

/** The tests of one release. All paths are below the root of the project. */
export interface Suite {
  /** The folders of `tests/` to run. The others test single modules, the wire, or speed. */
  readonly folders: readonly string[];
  /** Files in those folders that read the sources of the package, or test only a tool. */
  readonly excluded: readonly string[];
  /** Modules whose place today's take: the entry points, and what they export. */
  readonly replaced: readonly string[];
  /** Inner modules with which tests look at a system, and where they are today. */
  readonly probes: Readonly<Record<string, string>>;
  /** Modules of the release that its tests use as tools, such as to wait or to start processes. */
  readonly tools: readonly string[];
  /** Changes to the copied tests: file, text, and its replacement. */
  readonly patches: readonly (readonly [string, string, string])[];
  readonly outdated: readonly OutdatedTests[];
}

/** The message for a name in use has more advice now. The test of every distance compares it. */
const NAME_IN_USE = [
  "tests/distances/call_cases.ts",
  '"choose another name"',
  `"choose another name; ${RELOAD_ADVICE}"`,
] as const;

/** `headAddr` without `addr` makes a visitor now, which would dial the made-up host of this case. */
const NOW_A_VISITOR = [
  '[{ headAddr: "a:1" }, /Cannot join a cluster without "addr"/],',
  "",
] as const;

/**
 * An error now names the method and the node that threw, and that of an unknown method lists the
 * known ones. The test of every distance compares whole errors, so it is made to skip these parts.
 *
 * It also needs calls that overlap. Over a link, the next call now begins a few microtasks later.
 */
function distancePatches(folder: string): Suite["patches"] {
  const file = `tests/${folder}/outcome.ts`;
  const isOld = '(fields.kind !== "actor-error" || (name !== "nodeId" && name !== "method"))';
  return [
    [
      `tests/${folder}/subjects.ts`,
      "return await Promise.resolve(value);",
      "for (let round = 0; round < 16; round++) await undefined; return value;",
    ],
    [file, "fields[name] !== undefined", `fields[name] !== undefined && ${isOld}`],
    [file, "showText(error.message)", 'showText(error.message.replace(/; the methods of .*/, ""))'],
  ];
}

/**
 * A `URL` can be sent and stored now. These tests have it as one of many refused values, so listing
 * them as outdated would hide the others. A `Blob` takes its place.
 */
function blobIn(...files: string[]): Suite["patches"] {
  return files.map((file) => [file, 'new URL("https://example.org/")', "new Blob()"]);
}
const CALLS_TEST = "tests/actor/local_and_remote_calls_test.ts";
const BLOB_IN_WORKFLOWS: Suite["patches"] = [
  ["tests/workflow/steps_test.ts", '() => new URL("http://a")', "() => new Blob()"],
  ["tests/workflow/steps_test.ts", 'start(new URL("http://a"))', "start(new Blob())"],
  ["tests/workflow/mistakes_test.ts", 'new URL("http://example.invalid/")', "new Blob()"],
  ["tests/workflow/mistakes_test.ts", "an instance of URL", "an instance of Blob"],
];
const BLOBS_SINCE_0_4_0: Suite["patches"] = [
  ...blobIn("tests/compatibility/distances/strange.ts", CALLS_TEST),
  ...BLOB_IN_WORKFLOWS,
];

/** The test looks for a run's id among the metrics, and the digits of a duration can match it. */
const WHOLE_ID = ["doesNotMatch(text, /4711/)", "doesNotMatch(text, /order-4711/)"] as const;

/** The test needs a certain node to own a bucket, and the ids of nodes are random. */
const MORE_BUCKETS = [
  "tests/nats/other_servers_test.ts",
  "numBuckets: 16",
  "numBuckets: 32",
] as const;

const FIRST: Suite = {
  folders: ["distances", "integration", "interop", "simulation"],
  excluded: [],
  replaced: [
    ...["mod.ts", "lib/system/messaging.ts", "lib/testing/mod.ts"],
    ...["transports/memory.ts", "transports/tcp.ts", "transports/websocket.ts"],
  ],
  probes: {
    "lib/errors.ts": "lib/base/errors.ts",
    "lib/actor/context.ts": "lib/actors/actor/current_call.ts",
    "lib/actor/proxy.ts": "lib/actors/actor/classes/proxy.ts",
    "lib/system/key_owners.ts": "tests/compatibility/released/key_owners.ts",
    "lib/system/spawning.ts": "lib/actors/system/spawning.ts",
    "lib/transport.ts": "lib/base/contracts/transport.ts",
    "lib/wire/message.ts": "lib/actors/wire/typed_message.ts",
    "tests/leak/bare_node.ts": "tests/robustness/leak/bare_node.ts",
  },
  tools: [
    ...["lib/address.ts", "lib/clock.ts", "lib/limits.ts", "lib/logger.ts", "lib/random.ts"],
    ...["lib/cluster/settings.ts", "lib/queue/bucket_name.ts", "lib/wire/frame.ts"],
    ...["lib/testing/child_process.ts", "lib/testing/until.ts"],
  ],
  patches: [
    NAME_IN_USE,
    ...distancePatches("distances"),
    ...blobIn("tests/distances/strange.ts", "tests/integration/call_cases_test.ts"),
    ["tests/integration/head_mode_test.ts", ...NOW_A_VISITOR],
    // Such names throw only when they are called. The case is a part of the test of every distance,
    // so listing those tests as outdated would hide all other cases.
    [
      "tests/distances/call_cases.ts",
      '() => loose._secret, () => Reflect.get(subject, "missing")',
      '() => loose._secret(), () => Reflect.get(subject, "missing")()',
    ],
    ["tests/integration/kubernetes_test.ts", '"../../deno.json"', '"../../../deno.json"'],
    ["tests/integration/watch_limits_test.ts", "cell.life.ties", "cell.lifecycle.relationCount"],
    // With so few buckets, these tests fail in 1 of 130 and 1 of 220 runs, since a node owns none.
    ["tests/integration/queue_processes_test.ts", "numBuckets: 12", "numBuckets: 48"],
    ["tests/integration/queue_pulsing_test.ts", "numBuckets: 16", "numBuckets: 64"],
    // Off a terminal, a line of the log begins with its time now.
    ["tests/integration/stuck_worker_test.ts", 'startsWith("pulsing ")', 'includes("Z pulsing ")'],
    // One test loads modules while its clock stands still. On Bun it hangs with the release too.
    [
      "tests/integration/life_faults_test.ts",
      "\ntest(",
      '\nawait (await import("../../../lib/actors/system/services/lazy_services.ts")).loadServices();\ntest(',
    ],
  ],
  outdated: OUTDATED.first,
};

const V0_2_0: Suite = {
  folders: [
    ...["actor", "cli", "cluster", "dashboard", "distances", "entity", "gateway", "interop"],
    ...["nats", "openai", "queue", "system", "telemetry", "testing", "topic", "worker", "workflow"],
  ],
  excluded: [
    "tests/gateway/footprint_test.ts",
    "tests/gateway/retryable_test.ts",
    "tests/queue/check/checker_test.ts",
    "tests/queue/check/job_checker_test.ts",
    "tests/queue/check/stages_test.ts",
    "tests/queue/contract/sqlite_storage_test.ts",
    "tests/system/loading_test.ts",
  ],
  replaced: [
    ...FIRST.replaced,
    ...["cli", "client", "dashboard", "gateway", "openai"].map((name) => `lib/${name}/mod.ts`),
  ],
  probes: {
    "lib/errors.ts": "lib/base/errors.ts",
    "lib/actor/calls/envelope.ts": "lib/actors/actor/calls/envelope.ts",
    "lib/actor/calls/trace_chain.ts": "lib/actors/actor/calls/trace_chain.ts",
    "lib/actor/classes/proxy.ts": "lib/actors/actor/classes/proxy.ts",
    "lib/actor/current_call.ts": "tests/compatibility/released/probes.ts",
    "lib/cli/command_line.ts": "lib/cli/command_line.ts",
    "lib/entity/node_entities.ts": "tests/compatibility/released/probes.ts",
    "lib/service/key_owners.ts": "lib/services/hosting/key_owners.ts",
    "lib/system/services/service_host.ts": "lib/actors/system/services/service_host.ts",
    "lib/system/spawning.ts": "lib/actors/system/spawning.ts",
    "lib/testing/time/manual_clock.ts": "lib/testing/time/manual_clock.ts",
    "lib/world/clock.ts": "lib/base/platform/clock.ts",
    "tests/leak/bare_node.ts": "tests/robustness/leak/bare_node.ts",
  },
  tools: [
    ...["lib/address.ts", "lib/limits.ts", "lib/world/logger.ts", "lib/world/random.ts"],
    ...["lib/cluster/settings.ts", "lib/queue/bucket_name.ts", "lib/wire/frame.ts"],
    ...["lib/testing/processes/child_process.ts", "lib/testing/time/wait_until.ts"],
    ...["lib/client/protocol/frames.ts", "lib/client/protocol/values.ts"],
    ...["lib/fixed_limits.ts", "lib/gateway/gateway_limits.ts", "lib/openai/options.ts"],
    ...["lib/queue/record_bucket.ts", "lib/workflow/run/journal_records.ts"],
    // To today's code, these are backends that a user has written for 0.2.0.
    ...["lib/entity/memory_storage.ts", "lib/queue/sqlite/storage.ts"],
  ],
  patches: [
    ["tests/cluster/head_mode_test.ts", ...NOW_A_VISITOR],
    NAME_IN_USE,
    ...distancePatches("distances"),
    ...blobIn("tests/distances/strange.ts", CALLS_TEST),
    ["tests/telemetry/metrics_test.ts", ...WHOLE_ID],
  ],
  outdated: OUTDATED["0.2.0"],
};

const V0_3_0: Suite = {
  folders: [...V0_2_0.folders, "ai", "python"],
  excluded: [
    ...V0_2_0.excluded,
    "tests/python/programs_test.ts", // its programs start a node from the release's own sources
  ],
  replaced: [...V0_2_0.replaced, "lib/ai/mod.ts"],
  probes: {
    ...V0_2_0.probes,
    "lib/system/telemetry/service_totals.ts": "lib/actors/system/telemetry/service_totals.ts",
    "lib/workflow/workflow.ts": "lib/services/workflow/workflow.ts",
  },
  tools: [
    ...V0_2_0.tools,
    ...["lib/ai/model_errors.ts", "lib/ai/model_parts.ts", "lib/client/chat/shown_chunks.ts"],
    ...["lib/entity/storage/memory_storage.ts", "lib/entity/storage/record_codec.ts"],
    ...["lib/workflow/journal/journal_records.ts", "lib/workflow/warnings.ts"],
  ],
  patches: [
    ["tests/cluster/head_mode_test.ts", ...NOW_A_VISITOR],
    NAME_IN_USE,
    ...distancePatches("distances"),
    ...blobIn("tests/distances/strange.ts", CALLS_TEST),
    ...BLOB_IN_WORKFLOWS,
    ["tests/telemetry/metrics_test.ts", ...WHOLE_ID],
    MORE_BUCKETS,
  ],
  outdated: OUTDATED["0.3.0"],
};

const V0_4_0: Suite = {
  folders: [
    ...["actor", "ai", "cli", "cluster", "compatibility/distances", "dashboard", "e2e/interop"],
    ...["entity", "gateway", "nats", "openai", "python", "queue", "system", "testing", "topic"],
    ...["worker", "workflow"],
  ],
  excluded: [
    ...V0_3_0.excluded,
    "tests/system/reloads_test.ts", // it makes a second copy of the package from the sources
  ],
  replaced: V0_3_0.replaced,
  probes: {
    ...Object.fromEntries(
      Object.entries(V0_3_0.probes).filter(([file]) => file.startsWith("lib/")),
    ),
    "lib/dashboard/dashboard.ts": "lib/dashboard/dashboard.ts",
    "lib/survey/run_values.ts": "lib/operations/queries/run_values.ts",
    "lib/workflow/run/load_permits.ts": "lib/services/workflow/run/load_permits.ts",
    "tests/robustness/leak/bare_node.ts": "tests/robustness/leak/bare_node.ts",
  },
  tools: [
    ...V0_3_0.tools,
    ...["lib/ai/answer_message.ts", "lib/ai/chat/history.ts", "lib/ai/plain_data.ts"],
    ...["lib/queue/workers/job_conversion.ts", "lib/workflow/attempt/output_ticks.ts"],
    ...["lib/workflow/journal/values.ts", "lib/workflow/run_control.ts"],
  ],
  patches: [
    ["tests/cluster/head_mode_test.ts", ...NOW_A_VISITOR],
    ...distancePatches("compatibility/distances"),
    ...BLOBS_SINCE_0_4_0,
    ["tests/system/telemetry/metrics_test.ts", ...WHOLE_ID],
    MORE_BUCKETS,
  ],
  outdated: OUTDATED["0.4.0"],
};

const V0_5_0: Suite = {
  folders: [...V0_4_0.folders, "backup"],
  excluded: V0_4_0.excluded,
  replaced: V0_4_0.replaced,
  probes: {
    ...V0_4_0.probes,
    "lib/ai/chat/chat_feeds.ts": "lib/ai/chat/chat_feeds.ts",
    "lib/ai/telemetry/registered_integrations.ts": "lib/ai/telemetry/registered_integrations.ts",
    "lib/backup/restore_mark.ts": "lib/operations/backup/restore_mark.ts",
    "lib/backup/restore_target.ts": "lib/operations/backup/restore_target.ts",
    "lib/client/chat/chat_page.ts": "lib/client/chat/chat_page.ts",
    "lib/entity/entity.ts": "lib/services/entity/entity.ts",
    "lib/offline/read_only_system.ts": "lib/operations/storage_readers/read_only_system.ts",
    "lib/queue/bucket/bucket.ts": "lib/services/queue/bucket/bucket.ts",
    "lib/survey/workflow_queries.ts": "lib/operations/queries/workflow_queries.ts",
    "lib/system/holds/holding.ts": "lib/actors/system/holds/holding.ts",
    "lib/system/holds/node_holds.ts": "lib/actors/system/holds/node_holds.ts",
    "lib/system/services/storage_watch.ts": "lib/actors/system/services/storage_watch.ts",
    "lib/workflow/messages/run_calls.ts": "lib/services/workflow/messages/run_calls.ts",
    "lib/workflow/workflow.ts": "tests/compatibility/released/probes.ts",
  },
  tools: [
    ...V0_4_0.tools,
    ...["lib/ai/answer/answer_message.ts", "lib/ai/model/model_errors.ts"],
    ...["lib/ai/history/edits.ts", "lib/ai/history/history.ts", "lib/ai/history/json.ts"],
    ...["lib/backup/backup_format.ts", "lib/backup/snapshot.ts", "lib/entity/backup/frames.ts"],
    ...["lib/cli/machine/files.ts", "lib/entity/key.ts", "lib/link/handshake/labels.ts"],
    ...["lib/system/options/environment_options.ts", "lib/world/async_scope.ts"],
  ],
  patches: [
    ["tests/system/pool/guide_test.ts", "${ROOT}deno.json", "${ROOT}../deno.json"],
    ...BLOBS_SINCE_0_4_0,
    ["tests/system/telemetry/metrics_test.ts", ...WHOLE_ID],
    MORE_BUCKETS,
  ],
  outdated: OUTDATED["0.5.0"],
};

/** The inner modules with which the tests of 0.6.0 look at a system, and which have not moved. */
const UNMOVED_SINCE_0_6_0 = [
  "lib/actors/actor/calls/envelope.ts",
  "lib/actors/actor/calls/trace_chain.ts",
  "lib/actors/actor/classes/proxy.ts",
  "lib/actors/system/holds/holding.ts",
  "lib/actors/system/holds/node_holds.ts",
  "lib/actors/system/services/service_host.ts",
  "lib/actors/system/services/storage_watch.ts",
  "lib/actors/system/spawning.ts",
  "lib/actors/system/telemetry/service_totals.ts",
  "lib/ai/chat/chat_feeds.ts",
  "lib/ai/telemetry/registered_integrations.ts",
  "lib/base/errors.ts",
  "lib/base/platform/clock.ts",
  "lib/cli/command_line.ts",
  "lib/client/chat/chat_page.ts",
  "lib/dashboard/dashboard.ts",
  "lib/operations/backup/restore_mark.ts",
  "lib/operations/backup/restore_target.ts",
  "lib/operations/queries/run_values.ts",
  "lib/operations/queries/workflow_queries.ts",
  "lib/operations/storage_readers/read_only_system.ts",
  "lib/services/entity/entity.ts",
  "lib/services/entity/node_entities.ts",
  "lib/services/hosting/key_owners.ts",
  "lib/services/queue/bucket/bucket.ts",
  "lib/services/workflow/messages/run_calls.ts",
  "lib/services/workflow/run/load_permits.ts",
  "lib/services/workflow/run_handle.ts",
  "lib/services/workflow/workflow.ts",
  "lib/testing/time/manual_clock.ts",
  "tests/robustness/leak/bare_node.ts",
];

const V0_6_0: Suite = {
  folders: [...V0_5_0.folders, "pool"],
  excluded: V0_5_0.excluded,
  replaced: V0_5_0.replaced,
  probes: {
    ...Object.fromEntries(UNMOVED_SINCE_0_6_0.map((file) => [file, file])),
    "lib/actors/actor/current_call.ts": "tests/compatibility/released/probes.ts",
  },
  tools: [
    "lib/actors/cluster/settings.ts",
    "lib/actors/link/handshake/labels.ts",
    "lib/actors/system/options/environment_options.ts",
    "lib/actors/wire/frame.ts",
    "lib/ai/answer/answer_message.ts",
    "lib/ai/history/edits.ts",
    "lib/ai/history/history.ts",
    "lib/ai/history/json.ts",
    "lib/ai/model/model_errors.ts",
    "lib/ai/model_parts.ts",
    "lib/ai/plain_data.ts",
    "lib/base/address.ts",
    "lib/base/fixed_limits.ts",
    "lib/base/limits.ts",
    "lib/base/platform/async_scope.ts",
    "lib/base/platform/logger.ts",
    "lib/base/platform/random.ts",
    "lib/cli/machine/files.ts",
    "lib/client/chat/shown_chunks.ts",
    "lib/client/protocol/frames.ts",
    "lib/client/protocol/values.ts",
    "lib/gateway/gateway_limits.ts",
    "lib/openai/options.ts",
    "lib/operations/backup/backup_format.ts",
    "lib/operations/backup/snapshot.ts",
    "lib/services/entity/export/frames.ts",
    "lib/services/entity/key.ts",
    "lib/services/entity/storage/memory_storage.ts",
    "lib/services/entity/storage/record_codec.ts",
    "lib/services/queue/bucket_name.ts",
    "lib/services/queue/record_bucket.ts",
    "lib/services/queue/sqlite/storage.ts",
    "lib/services/queue/workers/job_conversion.ts",
    "lib/services/workflow/attempt/output_ticks.ts",
    "lib/services/workflow/journal/journal_records.ts",
    "lib/services/workflow/journal/values.ts",
    "lib/services/workflow/run_control.ts",
    "lib/services/workflow/warnings.ts",
    "lib/testing/processes/child_process.ts",
    "lib/testing/time/wait_until.ts",
  ],
  patches: [
    ["tests/pool/guide_test.ts", "${ROOT}deno.json", "${ROOT}../deno.json"],
    ...BLOBS_SINCE_0_4_0,
    // The command runs only as the main module, and not behind the file that stands in for it.
    ["tests/cli/running_command.ts", '"../../lib/cli/mod.ts"', '"../../../lib/cli/mod.ts"'],
  ],
  outdated: OUTDATED["0.6.0"],
};

/** The tests of the second release are left out: 0.2.0 has them too. */
export const SUITES: Readonly<Record<keyof typeof OUTDATED, Suite>> = {
  first: FIRST,
  "0.2.0": V0_2_0,
  "0.3.0": V0_3_0,
  "0.4.0": V0_4_0,
  "0.5.0": V0_5_0,
  "0.6.0": V0_6_0,
};
