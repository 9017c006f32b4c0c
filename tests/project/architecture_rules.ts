/**
 * The house rules that are checked on the source itself: who may import whom, how files are
 * called, who may read the world, and which constructs of the language are not used.
 *
 * Each rule takes one file and tells what is wrong with it.
 *
 * @module
 */

import { builtinModules } from "node:module";
import { posix } from "node:path";
import { lineAt, type SourceFile } from "../tools/source_file.ts";

/** Finds what breaks one rule in a file; nothing found is an empty list. */
export type Rule = (file: SourceFile) => string[];

/**
 * The rooms, bottom up, and what each may import besides itself; a `.ts` entry is one file.
 *
 * Every room may import `lib/base/contracts`.
 *
 * A room includes its inner rooms; what those may import of each other is in {@link INNER_ROOMS}.
 */
const ROOMS: Readonly<Record<string, readonly string[]>> = {
  "lib/base": [],
  "lib/base/platform": ["lib/base"],
  "lib/base/contracts": ["lib/base", "lib/base/platform/clock.ts"],
  "lib/actors/actor": ["lib/base", "lib/base/platform"],
  "lib/actors/wire": ["lib/base", "lib/base/platform"],
  "lib/databases/nats": ["lib/base", "lib/base/platform"],
  "lib/databases/postgres": ["lib/base", "lib/base/platform"],
  "lib/databases/sqlite": ["lib/base", "lib/base/platform"],
  "lib/actors/link": ["lib/base", "lib/base/platform", "lib/actors/actor", "lib/actors/wire"],
  "lib/actors/cluster": [
    "lib/base",
    "lib/base/platform",
    "lib/actors/actor",
    "lib/actors/wire",
    "lib/actors/link",
  ],
  "lib/actors/worker": [
    "lib/base",
    "lib/base/platform",
    "lib/actors/actor",
    "lib/actors/wire",
    "lib/actors/link",
    "lib/actors/cluster",
  ],
  "lib/actors/system": [
    ...[
      "lib/base",
      "lib/base/platform",
      "lib/actors/actor",
      "lib/actors/wire",
      "lib/actors/link",
      "lib/actors/cluster",
      "lib/actors/worker",
    ],
    "lib/actors/pool",
    ...["lib/databases/nats/options.ts", "lib/databases/postgres/options.ts"], // to check the option `storage`
  ],
  "lib/actors/pool": [
    "lib/base",
    "lib/base/platform",
    "lib/actors/actor",
    "lib/actors/system",
    "lib/actors/cluster/membership/member.ts",
  ],
  "lib/system": ["lib/actors/actor", "lib/actors/wire"], // an entry point
  "lib/services/hosting": [
    "lib/base",
    "lib/base/platform",
    "lib/actors/actor",
    "lib/actors/wire",
    "lib/actors/cluster",
    "lib/actors/system",
  ],
  "lib/services/queue": [
    ...["lib/base", "lib/base/platform", "lib/actors/system", "lib/services/hosting"],
    ...["lib/databases/nats", "lib/databases/postgres", "lib/databases/sqlite"],
  ],
  "lib/services/topic": [
    "lib/base",
    "lib/base/platform",
    "lib/actors/system",
    "lib/services/hosting",
    "lib/actors/actor/call_observer.ts",
  ],
  "lib/services/entity": [
    ...[
      "lib/base",
      "lib/base/platform",
      "lib/actors/actor",
      "lib/actors/wire",
      "lib/actors/system",
      "lib/services/hosting",
    ],
    ...["lib/databases/nats", "lib/databases/postgres", "lib/databases/sqlite"],
  ],
  "lib/services/workflow": [
    ...[
      "lib/base",
      "lib/base/platform",
      "lib/actors/actor",
      "lib/actors/wire",
      "lib/actors/system",
      "lib/services/hosting",
    ],
    // Of entities: the public declarations, the reader of exports, and one file for all else.
    ...[
      "lib/services/entity/entity.ts",
      "lib/services/entity/entity_types.ts",
      "lib/services/entity/stored_collections.ts",
    ],
    ...[
      "lib/services/entity/key.ts",
      "lib/services/entity/export/entity_management.ts",
      "lib/services/entity/export/exported_entities.ts",
      "lib/services/entity/workflow_support.ts",
    ],
  ],
  "lib/python": [
    ...[
      "lib/base",
      "lib/base/platform",
      "lib/actors/actor",
      "lib/actors/link",
      "lib/actors/worker",
      "lib/actors/system",
    ],
    ...["transports/sockets/socket_connection.ts", "mod.ts"], // the child node is a program
  ],
  "lib/actors/bootstrap": [
    "lib/base",
    "lib/base/platform",
    "lib/actors/system",
    "lib/databases/postgres",
  ],
  "lib/client": [
    "lib/base",
    "lib/base/platform",
    "lib/actors/wire",
    "lib/actors/actor/reply_stream.ts",
    "lib/actors/actor/classes/proxy.ts",
    "lib/services/workflow/workflow_types.ts",
  ],
  "lib/ai": [
    "lib/base",
    "lib/base/platform",
    "lib/services/workflow/workflow_types.ts",
    "lib/services/workflow/run_control.ts",
    "lib/services/workflow/step_options.ts",
    "lib/services/workflow/journal/error_fields.ts",
    "lib/client/chat/answer_stream.ts",
    "lib/client/chat/page_protocol.ts",
    "lib/client/chat/run_events.ts",
    "lib/services/workflow/run/run_fields.ts",
    "lib/client/chat/shown_chunks.ts",
    "lib/services/hosting/run_outside_call.ts",
    ...["lib/actors/system", "lib/http/http_error.ts", "lib/http/request_body.ts"],
    ...[
      "lib/services/entity/entity.ts",
      "lib/services/entity/entity_types.ts",
      "lib/services/entity/stored_collections.ts",
    ],
    "lib/services/entity/key.ts",
    "lib/services/workflow/workflow.ts",
  ],
  "lib/gateway": [
    ...[
      "lib/base",
      "lib/base/platform",
      "lib/actors/actor",
      "lib/actors/system",
      "lib/http",
      "lib/client",
    ],
    ...["lib/actors/wire/codec_hooks.ts", "lib/actors/wire/decoder.ts"],
    ...["lib/services/entity/entity.ts", "lib/services/entity/key.ts"],
    ...["lib/services/workflow/workflow.ts", "lib/services/workflow/workflow_types.ts"],
    ...["lib/services/queue/bucket_name.ts", "transports/port/request_target.ts"],
  ],
  "lib/http": [
    "lib/base",
    "lib/base/platform",
    "lib/actors/actor",
    "lib/actors/system",
    "transports/port/request_target.ts",
  ],
  "lib/openai": [
    "lib/base",
    "lib/base/platform",
    "lib/actors/actor",
    "lib/actors/system",
    "lib/http",
    "lib/actors/cluster/policies/cache_aware.ts",
  ],
  "lib/operations/storage_readers": [
    ...[
      "lib/base",
      "lib/base/platform",
      "lib/actors/system",
      "lib/databases/nats",
      "lib/databases/postgres",
      "lib/databases/sqlite",
    ],
    ...["lib/services/queue", "lib/services/entity", "lib/services/workflow/workflow.ts"],
  ],
  "lib/operations/backup": [
    ...[
      "lib/base",
      "lib/base/platform",
      "lib/actors/system",
      "lib/services/hosting",
      "lib/databases/nats",
      "lib/databases/postgres",
      "lib/databases/sqlite",
    ],
    ...[
      "lib/services/queue",
      "lib/services/entity",
      "lib/operations/storage_readers",
      "lib/actors/actor/classes/proxy.ts",
    ],
  ],
  "lib/operations/queries": [
    ...["lib/base", "lib/base/platform", "lib/actors/actor", "lib/actors/system"],
    ...[
      "lib/actors/cluster/membership/member.ts",
      "lib/actors/link/handshake/labels.ts",
      "lib/services/entity",
      "lib/services/workflow",
      "lib/gateway/plain/json.ts",
    ],
  ],
  "lib/dashboard": [
    ...[
      "lib/base",
      "lib/base/platform",
      "lib/actors/actor",
      "lib/actors/system",
      "lib/http",
      "lib/operations/queries",
    ],
    ...[
      "lib/gateway/plain/json.ts",
      "lib/services/entity/protocol.ts",
      "lib/services/entity/key.ts",
    ],
    ...["lib/services/workflow/workflow.ts", "lib/services/workflow/workflow_types.ts"],
    "lib/actors/link/handshake/labels.ts",
    "transports/port/listener.ts",
  ],
  "lib/cli": [
    "lib/python/python_actor.ts",
    ...[
      "lib/databases/postgres",
      "lib/services/entity/storage/postgres/tables.ts",
      "lib/services/queue/postgres/tables.ts",
    ],
    "lib/services/entity/storage/postgres/run_tables.ts",
    "lib/actors/link/handshake/labels.ts",
    "lib/actors/wire/node_url.ts",
    ...[
      "lib/services/entity/entity.ts",
      "lib/services/entity/key.ts",
      "lib/services/entity/export/entity_management.ts",
    ],
    ...[
      "lib/base",
      "lib/base/platform",
      "lib/actors/actor",
      "lib/actors/system",
      "lib/operations/queries",
      "lib/operations/storage_readers",
    ],
    ...[
      "lib/actors/cluster/membership/member.ts",
      "lib/dashboard/own_port.ts",
      "lib/openai/mod.ts",
      "lib/services/workflow/workflow.ts",
      "lib/services/workflow/workflow_types.ts",
      "mod.ts",
    ],
  ],
  "lib/testing": [
    ...[
      "lib/base",
      "lib/base/platform",
      "lib/actors/actor",
      "lib/actors/wire",
      "lib/actors/link",
      "lib/actors/cluster",
      "lib/actors/worker",
    ],
    ...["lib/actors/system", "transports/memory.ts", "transports/tcp.ts", "mod.ts"],
    "lib/services/entity/storage/entity_storage.ts",
    "lib/services/entity/key.ts",
    "lib/services/entity/storage/storage_methods.ts",
    ...[
      "lib/services/entity/export/entity_management.ts",
      "lib/services/entity/export/management.ts",
    ],
    ...[
      "lib/services/workflow/workflow.ts",
      "lib/services/workflow/workflow_types.ts",
      "lib/services/workflow/dry_replay.ts",
    ],
    "lib/http/page_theme.ts",
  ],
  "transports": [
    ...[
      "lib/base",
      "lib/base/platform",
      "lib/actors/wire/frame.ts",
      "lib/actors/wire/big_endian.ts",
      "lib/actors/wire/node_url.ts",
    ],
    "lib/actors/system/workers/worker_system.ts", // the entry of a thread puts it together, as mod.ts does
    ...["lib/services/queue/workers/keeper_renewals.ts", "mod.ts"], // the same for the keeper thread
    ...[
      "lib/databases/postgres/packet_table.ts",
      "lib/databases/postgres/options.ts",
      "lib/databases/postgres/pool.ts",
    ],
  ],
};

/**
 * The rooms inside of rooms, and which of their siblings each may import.
 *
 * What lies directly in a room is the vocabulary of its inner rooms and what puts them together: both
 * may import each other.
 */
const INNER_ROOMS: Readonly<Record<string, readonly string[]>> = {
  "lib/actors/actor/calls": [], // messages and their options
  "lib/actors/actor/classes": ["lib/actors/actor/calls"], // proxies and methods
  "lib/actors/actor/cell": ["lib/actors/actor/calls", "lib/actors/actor/classes"], // what runs the messages
  "lib/actors/link/frames": [],
  "lib/actors/link/bulk": ["lib/actors/link/frames"], // large messages
  "lib/actors/link/streams": ["lib/actors/link/frames", "lib/actors/link/bulk"],
  "lib/actors/link/calls": [
    "lib/actors/link/frames",
    "lib/actors/link/bulk",
    "lib/actors/link/streams",
  ],
  "lib/actors/link/handshake": ["lib/actors/link/streams"],
  "lib/actors/link/dialling": ["lib/actors/link/handshake"],
  "lib/actors/cluster/membership": [], // who is alive
  "lib/actors/cluster/gossip": ["lib/actors/cluster/membership"], // how updates spread
  "lib/actors/cluster/views": ["lib/actors/cluster/membership", "lib/actors/cluster/gossip"], // what a node believes
  "lib/actors/cluster/joining": [],
  "lib/actors/cluster/visiting": [
    "lib/actors/cluster/membership",
    "lib/actors/cluster/views",
    "lib/actors/cluster/joining",
  ],
  "lib/actors/cluster/policies": [], // which of several actors gets a call
  "lib/actors/system/options": [],
  "lib/actors/system/builders": ["lib/actors/system/options"],
  "lib/actors/system/node": ["lib/actors/system/options"], // the actors of one node
  // references that follow names
  "lib/actors/system/resolving": ["lib/actors/system/builders", "lib/actors/system/node"],
  // on which node an actor starts
  "lib/actors/system/placement": [
    ...["lib/actors/system/node", "lib/actors/system/resolving"],
    ...["lib/actors/system/services", "lib/actors/system/workers"],
  ],
  // one actor of a name in the whole cluster
  "lib/actors/system/unique": [
    ...["lib/actors/system/node", "lib/actors/system/placement"],
    ...["lib/actors/system/resolving", "lib/actors/system/services"],
  ],
  // links and gossip, loaded on demand
  "lib/actors/system/network": ["lib/actors/system/options", "lib/actors/system/node"],
  "lib/actors/system/workers": [
    "lib/actors/system/options",
    "lib/actors/system/node",
    "lib/actors/system/network",
    "lib/actors/system/services",
    "lib/actors/system/telemetry",
  ],
  // the `ServiceHost`
  "lib/actors/system/services": [
    "lib/actors/system/options/system_options.ts",
    "lib/actors/system/node",
  ],
  "lib/actors/system/holds": ["lib/actors/system/services"], // what must not start, loaded on demand
  "lib/actors/system/telemetry": [
    "lib/actors/system/holds",
    "lib/actors/system/node",
    "lib/actors/system/services",
    "lib/actors/system/placement/pool_membership.ts",
  ],
  "lib/openai/responses": [], // the Responses API
  "lib/services/queue/sqlite": [],
  "lib/services/queue/nats": [],
  "lib/services/queue/postgres": [],
  "lib/services/queue/groups": [],
  "lib/services/queue/state": [], // the tables of a bucket
  "lib/services/queue/upkeep": [], // retention
  "lib/services/queue/jobs": ["lib/services/queue/state"], // leases
  // the owner's side of a bucket
  "lib/services/queue/bucket": [
    "lib/services/queue/groups",
    "lib/services/queue/state",
    "lib/services/queue/upkeep",
    "lib/services/queue/jobs",
  ],
  // writers and readers
  "lib/services/queue/clients": [
    "lib/services/queue/groups",
    "lib/services/queue/upkeep",
    "lib/services/queue/bucket",
  ],
  "lib/services/queue/workers": ["lib/services/queue/bucket", "lib/services/queue/clients"],
  // the contract, the format of records, and the backends
  "lib/services/entity/storage": [
    "lib/services/entity/storage/sqlite",
    "lib/services/entity/storage/nats",
    "lib/services/entity/storage/postgres",
  ],
  "lib/services/entity/storage/sqlite": ["lib/services/entity/storage"],
  "lib/services/entity/storage/nats": ["lib/services/entity/storage"],
  "lib/services/entity/storage/postgres": ["lib/services/entity/storage"],
  "lib/services/entity/ownership": ["lib/services/entity/storage"], // who owns a key, and which storage a class uses
  "lib/services/entity/calls": ["lib/services/entity/storage", "lib/services/entity/ownership"], // the sender's side
  // `keys`, `export` and `import`
  "lib/services/entity/export": [
    "lib/services/entity/storage",
    "lib/services/entity/ownership",
  ],
  // `list` and `counts` of a workflow's runs
  "lib/services/entity/runs": [
    "lib/services/entity/storage",
    "lib/services/entity/ownership",
    "lib/services/entity/export",
  ],
  // one awake entity: its state, transactions and timers
  "lib/services/entity/instance": [
    "lib/services/entity/storage",
    "lib/services/entity/ownership",
    "lib/services/entity/export/staging.ts",
    "lib/services/entity/instance/collections",
  ],
  "lib/services/entity/instance/collections": [
    "lib/services/entity/storage",
    "lib/services/entity/instance",
  ],
  // the owner's side: key slots, waking, alarms and handovers
  "lib/services/entity/host": [
    "lib/services/entity/storage",
    "lib/services/entity/ownership",
    "lib/services/entity/export",
    "lib/services/entity/runs",
    "lib/services/entity/instance",
    "lib/services/entity/instance/collections",
  ],
  "lib/services/workflow/journal": [], // the records of a run
  "lib/services/workflow/messages": [], // messages between runs
  "lib/services/workflow/rates": [
    "lib/services/workflow/journal",
    "lib/services/workflow/messages",
  ], // rate limits of steps
  // a running step on its node
  "lib/services/workflow/attempt": ["lib/services/workflow/journal", "lib/services/workflow/rates"],
  "lib/services/workflow/children": [
    "lib/services/workflow/journal",
    "lib/services/workflow/attempt",
    "lib/services/workflow/messages",
  ],
  "lib/services/workflow/limits": [
    "lib/services/workflow/journal",
    "lib/services/workflow/attempt",
    "lib/services/workflow/messages",
  ],
  "lib/services/workflow/schedule": [
    "lib/services/workflow/journal",
    "lib/services/workflow/messages",
  ], // planned runs
  // one call of the workflow
  "lib/services/workflow/execution": [
    "lib/services/workflow/journal",
    "lib/services/workflow/attempt",
    "lib/services/workflow/children",
    "lib/services/workflow/rates",
  ],
  // one run on its owner
  "lib/services/workflow/run": [
    ...[
      "lib/services/workflow/journal",
      "lib/services/workflow/attempt",
      "lib/services/workflow/messages",
    ],
    ...[
      "lib/services/workflow/children",
      "lib/services/workflow/limits",
      "lib/services/workflow/execution",
    ],
    "lib/services/workflow/rates",
  ],
  "lib/services/topic/broker": [],
  "lib/services/topic/session": ["lib/services/topic/broker"], // a node's connection to the broker
  "lib/actors/bootstrap/election": [], // who is the first node
  "lib/actors/bootstrap/ray": ["lib/actors/bootstrap/election"],
  "lib/actors/bootstrap/torchrun": ["lib/actors/bootstrap/election"],
  "lib/openai/routing": [], // server slots and the queue
  "lib/openai/upstream": [], // model servers, and how routers find them
  "lib/cli/machine": [], // process and files
  "lib/cli/text": [], // tables and colours
  "lib/cli/commands": ["lib/cli/machine", "lib/cli/text"],
  "lib/dashboard/page": [], // shell, script and building blocks
  "lib/dashboard/views": ["lib/dashboard/page"], // one file for each screen
  "lib/client/protocol": [], // frames and credit, shared with the gateway
  "lib/ai/telemetry": [], // the SDK's events, and the timeouts that only they reveal
  "lib/ai/tools": ["lib/ai/telemetry"], // the steps of tools, and approvals
  "lib/ai/model": ["lib/ai/telemetry", "lib/ai/tools"], // the step of a model
  "lib/ai/answer": ["lib/ai/tools", "lib/ai/model"], // the message that `readAnswer` returns
  "lib/ai/history": ["lib/ai/model", "lib/ai/answer"], // stored messages, and what a model gets
  // conversations, and the routes of `useChat`
  "lib/ai/chat": ["lib/ai/tools", "lib/ai/model", "lib/ai/answer", "lib/ai/history"],
  "lib/client/chat": [], // the transport for the AI SDK
  "lib/gateway/calls": [], // checks, limits and resuming
  "lib/gateway/plain": ["lib/gateway/calls"], // JSON requests
  "lib/gateway/connections": ["lib/gateway/calls"], // the connections of the client
  "lib/testing/trace": [],
  "lib/testing/history": ["lib/testing/trace"],
  "lib/testing/disk": ["lib/testing/time", "lib/testing/trace"],
  // the globals and calls of a simulated node
  "lib/testing/machine": ["lib/testing/time", "lib/testing/trace", "lib/testing/disk"],
  "lib/testing/report": ["lib/testing/trace", "lib/testing/history"],
  // chaos and shrinking
  "lib/testing/series": [
    ...["lib/testing/time", "lib/testing/network", "lib/testing/trace", "lib/testing/history"],
    ...["lib/testing/machine", "lib/testing/report"],
  ],
  "lib/testing/time": [],
  "lib/testing/network": ["lib/testing/time"],
  "lib/testing/processes": ["lib/testing/time"],
  "transports/sockets": [], // TCP and TLS
  "transports/threads": [],
  "transports/postgres": [], // connections made of rows
  "transports/websockets": ["transports/sockets"],
  "transports/port": ["transports/sockets", "transports/websockets"], // one port for everything
};

/** The npm packages of the published code, and the folders that hide each. */
const PACKAGES: Readonly<Record<string, string | readonly string[]>> = {
  "@nats-io/jetstream": [
    "lib/databases/nats",
    "lib/services/queue/nats",
    "lib/services/entity/storage/nats",
  ],
  "@nats-io/transport-node": [
    "lib/databases/nats",
    "lib/services/queue/nats",
    "lib/services/entity/storage/nats",
  ],
  "@opentelemetry/api": "lib/actors/system/telemetry",
  "ai": ["", "/answer", "/chat", "/history", "/model", "/telemetry", "/tools"].map((room) =>
    `lib/ai${room}`
  ),
  "asn1js": "transports/sockets",
  "eventsource-parser": "lib/openai/upstream",
  "croner": "lib/services/entity",
  "hono": "lib/http",
  "pg": "lib/databases/postgres",
  "pkijs": "transports/sockets",
  "ws": "transports/websockets",
};

/**
 * Who may read the world: rank 0's sources, the runtime's checksum, memory and key derivation,
 * the sockets, the files of queues and entities, and both ends of a process.
 */
const WORLD_READERS =
  /^(?:lib\/base\/platform\/|transports\/|lib\/(?:(?:actors|base|databases|operations|services)\/)?(?:cli\/(?:arguments|machine\/\w+)|http\/body_stream|link\/handshake\/crypto_primitives|testing\/(?:processes\/(?:child|parent)_process|machine\/(?:globals|outside_world|global_patching|timers)|series\/(?:rejections|test_process)|time\/real_time)|bootstrap\/ray\/(?:http2_connection|read_text)|python\/(?:python_process|child_node|socket_line)|nats\/transport|postgres\/driver|backup\/sqlite_snapshot|(?:queue\/)?sqlite\/files|sqlite\/(?:file_locks|log_sync|(?:guarded_)?connection)|entity\/storage\/sqlite\/(?:file|write_counter))\.ts$)/;

/**
 * What a room loads only when it is used: whoever simulates starts no process, who has no
 * passphrase needs no cryptography and no certificates, a node whom only nodes call no HTTP, and a
 * queue in memory no database. Most programs use neither queues nor topics.
 */
const LOADED_LATE: Readonly<Record<string, RegExp>> = {
  "mod.ts": /^lib\/(?:services\/(?:queue|topic)\/system_\w+|(?:python|dashboard)\/\w+)\.ts$/,
  "lib/services/entity":
    /^lib\/(?:(?:databases|services\/entity\/storage)\/(?:sqlite|nats|postgres)\/\w+|services\/entity\/(?:node_entities|workflow_support))\.ts$/,
  "lib/services/workflow":
    /^lib\/services\/workflow\/(?!(?:workflow|workflow_types|schedule_option)\.ts$)/,
  "lib/actors/link": /^lib\/actors\/link\/handshake\/passphrase\.ts$/,
  "lib/openai":
    /^lib\/(?:openai\/upstream\/(?:server_(?:watch|events|dialect)|forwarded_dialect|model_server|offer)|base\/platform\/direct_request)\.ts$/,
  "lib/services/queue": /^lib\/(?:databases|services\/queue)\/(?:sqlite|nats|postgres)\/\w+\.ts$/,
  "lib/actors/system":
    /^lib\/(?:actors\/link\/handshake\/passphrase|base\/platform\/termination|actors\/system\/telemetry\/\w+)\.ts$/,
  "lib/actors/bootstrap": /^lib\/actors\/bootstrap\/(?:ray\/ray|torchrun\/torchrun|discovery)\.ts$/,
  "transports":
    /^transports\/(?:sockets\/(?:certificates|tls)|port\/web\w+|websockets\/websocket_\w+)\.ts$/,
  "lib/testing":
    /^(?:lib\/testing\/processes\/(?:child|parent)_process|lib\/actors\/link\/handshake\/passphrase|transports\/tcp)\.ts$/,
};

const STATIC_IMPORT =
  /(?<![.\w$])(?:import|export)\b(?!\s*type\b)\s*(?:[\w*{][^;"'`()]*?\bfrom\s*)?(?=["'`])/g;

const WORLD: readonly RegExp[] = [
  /\bDate\s*\.\s*now\b|\bnew\s+Date\s*(?:\(\s*\)|(?![\s(]))|(?<!\bnew\s+|[.\w$#])Date\s*\(/g,
  /\bTemporal\s*\.\s*Now\b|\bAbortSignal\s*\.\s*timeout\b|\bMath\s*\.\s*random\b/g,
  /(?:\bglobalThis\s*(?:\?\.|\.)\s*|(?<![.\w$#]))(?:set|clear)(?:Timeout|Interval|Immediate)\b/g,
  /(?:\bglobalThis\s*(?:\?\.|\.)\s*|(?<![.\w$#]))(?:performance|crypto|console|Deno|Bun|process)(?=\s*(?:\?\.|[.[;]))/g,
];

/** What makes code of data. */
const EVALUATION: readonly RegExp[] = [
  /(?<![.\w$#])eval\s*\(|\bglobalThis\s*(?:\?\.|\.)\s*eval\b/g,
  /\bnew\s+Function\b|(?<![.\w$#])Function\s*\(/g,
  /(?<![.\w$#])importScripts\b|\bcreateRequire\b|(?<![.\w$#])require\s*\(/g,
  /\bset(?:Timeout|Interval)\s*\(\s*["'`]/g,
];

/** Where a module is imported whose name is not written there, and who names it. */
const NAMED_ELSEWHERE: readonly string[] = [
  "lib/cli/machine/user_module.ts", // the user, on the command line
  "lib/actors/system/workers/parent_node.ts", // the code of this process, with `remote(cls, { module })`
];

const LANGUAGE: Readonly<Record<string, RegExp>> = {
  "the type any": /(?:[:<|&,=]|\bas|\bextends|\bkeyof)\s*any\b(?!\s*[(.:?])/g,
  "a default export": /\bexport\s+default\b|\bas\s+default\b/g,
  "an enum": /(?<![.\w$#])enum\s+\w+\s*\{/g,
  "a private member": /(?<![.\w$#])(?:private|protected)\s+[\w#[*]/g,
  "a namespace": /(?<![.\w$#])namespace\s+\w[\w.]*\s*\{|\bdeclare\s+global\b/g,
};

/** Deno loads a lint plugin only from a default export. */
const LINT_PLUGIN = "tests/tools/lint_plugin.ts";

const ANY_EXCUSED = /^\s*\/\/ deno-lint-ignore no-explicit-any -- \w/;

const FILE_NAME = /^_?[a-z0-9]+(?:_[a-z0-9]+)*\.ts$/;
const FOLDER_NAME = /^[a-z0-9]+(?:_[a-z0-9]+)*$/;
const VAGUE_NAMES = ["src", "util", "utils", "helper", "helpers", "common", "core", "shared"];
const BANNED_FILES = ["types.ts", "constants.ts", "index.ts"];
const BARRELS = [
  "mod.ts",
  "lib/ai/mod.ts",
  "lib/cli/mod.ts",
  "lib/client/mod.ts",
  "lib/dashboard/mod.ts",
  "lib/gateway/mod.ts",
  "lib/openai/mod.ts",
  "lib/testing/mod.ts",
];

/** Imports go down only, as in the tables of rooms. */
export const rooms: Rule = (file) => {
  const room = roomOf(file.path);
  if (room === undefined) return [];
  const inner = posix.dirname(file.path);
  if (!(room in ROOMS)) return [`${file.path}: the room "${room}" is not in the table`];
  if (inner !== room && !(inner in INNER_ROOMS)) {
    return [`${file.path}: the inner room "${inner}" is not in the table`];
  }
  return localImports(file)
    .filter((target) => !isAllowed(target, room, inner))
    .map((target) => `${file.path}: may not import ${target}`);
};

function isAllowed(target: string, room: string, inner: string): boolean {
  const folder = posix.dirname(target);
  const allows = (names: readonly string[] = [], name = "") =>
    [name, target].some((one) => names.includes(one));
  if (roomOf(target) === "lib/base/contracts") return room !== "lib/base";
  if (roomOf(target) !== room) return allows(ROOMS[room], roomOf(target));
  return folder === inner || folder === room || inner === room ||
    allows(INNER_ROOMS[inner], folder);
}

/** The published code imports only npm packages it names, each in the room that hides it. */
export const packages: Rule = (file) => {
  if (roomOf(file.path) === undefined) return [];
  return file.imports
    .filter((name) => !name.startsWith(".") && !isBuiltin(name))
    .filter((name) => ![PACKAGES[packageOf(name)]].flat().includes(posix.dirname(file.path)))
    .map((name) => `${file.path}: may not import the package "${name}"`);
};

/** A file that starts with `_` is imported from its own folder only. */
export const underscores: Rule = (file) =>
  localImports(file)
    .filter((target) => posix.basename(target).startsWith("_"))
    .filter((target) => posix.dirname(target) !== posix.dirname(file.path))
    .map((target) => `${file.path}: may not import ${target} of another folder`);

/** Files and folders are `snake_case` and say what they hold. */
export const names: Rule = ({ path }) => {
  const folders = path.split("/");
  const name = folders.pop() ?? "";
  const stem = name.replace(/^_|(?:_test)?\.ts$/g, "");
  const wrong = !FILE_NAME.test(name) || BANNED_FILES.includes(name) ||
    folders.some((folder) => !FOLDER_NAME.test(folder)) ||
    [stem, ...folders].some((part) => VAGUE_NAMES.includes(part)) ||
    (name === "mod.ts" && !BARRELS.includes(path));
  return wrong ? [`${path}: is not a name of this house`] : [];
};

/** Time, timers, randomness, the console and the runtime come in through parameters. */
export const world: Rule = (file) => {
  if (roomOf(file.path) === undefined && file.path !== "mod.ts") return [];
  if (WORLD_READERS.test(file.path)) return [];
  return [
    ...WORLD.flatMap((pattern) => findAll(file, pattern)).map((found) => `${found} is the world`),
    ...file.imports.filter(isBuiltin).map((name) => `${file.path}: may not import "${name}"`),
  ];
};

/**
 * Nothing that arrives becomes code: no text is evaluated, and what is imported late is named in
 * the source.
 */
export const dataOnly: Rule = (file) => {
  if (roomOf(file.path) === undefined && file.path !== "mod.ts") return [];
  const imports = [...file.code.matchAll(/(?<![.\w$#])import\s*\(\s*/g)]
    .filter(() => !NAMED_ELSEWHERE.includes(file.path))
    .filter((match) => isOpen(file.literals.get(match.index + match[0].length)?.value))
    .map(({ index }) => `${file.path}:${lineAt(file, index)}: imports what is not named there`);
  const found = EVALUATION.flatMap((pattern) => findAll(file, pattern));
  return [...imports, ...found.map((text) => `${text} makes code of data`)];
};

/** Heavy files are imported only where they are used. */
export const lateImports: Rule = (file) => {
  const late = LOADED_LATE[roomOf(file.path) ?? file.path];
  if (late === undefined || late.test(file.path)) return [];
  return staticImports(file)
    .filter((target) => late.test(target))
    .map((target) => `${file.path}: may import ${target} only where it is used`);
};

/** What is imported late is imported outside of all calls: a runtime mixes them up otherwise. */
export const apart: Rule = (file) => {
  const room = roomOf(file.path);
  if ((room === undefined && file.path !== "mod.ts") || room === "lib/testing") return [];
  if (NAMED_ELSEWHERE.includes(file.path)) return [];
  return findAll(
    file,
    /(?<![.\w$#]|\btypeof |\b(?:loadOutsideCalls|LateModule)\(\s*\(\) =>\s+)import\s*\(/g,
  )
    .map((found) => `${found} is not in loadOutsideCalls`);
};

/** No default export, enum, `private` or namespace, and no `any` without a written reason. */
export const language: Rule = (file) =>
  Object.entries(LANGUAGE)
    .filter(([what]) => what !== "a default export" || file.path !== LINT_PLUGIN)
    .flatMap(([what, pattern]) =>
      findAll(withoutExcused(file), pattern).map((found) => `${found} is ${what}`)
    );

/** The `pathname` of a file's URL is no path: it has `%20` for a space, and `/C:` on Windows. */
export const filePaths: Rule = (file) =>
  findAll(file, /\bnew URL\([^;()]*(?:import\.meta\.url|[fF]older|root|ROOT),?\s*\)\s*\.pathname/g)
    .map((found) => `${found} is no path, use fileURLToPath`);

/** Blanks the lines whose `any` is excused by the linter's directive with a reason. */
function withoutExcused(file: SourceFile): SourceFile {
  const lines = file.text.split("\n");
  const code = file.code.split("\n").map((line, index) =>
    ANY_EXCUSED.test(lines[index - 1] ?? "") ? line.replace(/\bany\b/g, "   ") : line
  );
  return { ...file, code: code.join("\n") };
}

/** Whether a name is none of the source, or has a hole. */
function isOpen(name: string | undefined): boolean {
  return name === undefined || name.includes("…");
}

/** The outer room of a file. */
function roomOf(path: string): string | undefined {
  return /^(?:transports|lib\/(?:(?:actors|base|databases|operations|services)\/)?\w+)(?=\/)/.exec(
    path,
  )?.[0];
}

export function localImports(file: SourceFile): string[] {
  return file.imports
    .filter((name) => name.startsWith("."))
    .map((name) => posix.join(posix.dirname(file.path), name));
}

/** Finds the circles among the imports that exist at run time, each as the paths along it. */
export function circles(
  files: readonly SourceFile[],
): string[] {
  const unvisited = new Map(files.map((file) => [file.path, staticImports(file)]));
  const visit = (path: string, trail: readonly string[]): string[] => {
    if (trail.includes(path)) return [[...trail.slice(trail.indexOf(path)), path].join(" -> ")];
    const imports = unvisited.get(path) ?? [];
    unvisited.delete(path);
    return imports.flatMap((next) => visit(next, [...trail, path]));
  };
  return files.flatMap(({ path }) => visit(path, []));
}

/**
 * Finds the circles of imports that span several inner rooms, each as the list of those rooms.
 *
 * Imports of types and late imports count too: a reader has to follow them all. A folder inside an
 * inner room counts as part of it.
 */
export function circlesAcrossRooms(files: readonly SourceFile[]): string[] {
  const imports = new Map(files.map((file) => [file.path, localImports(file)]));
  const reachable = new Map(files.map(({ path }) => [path, reachableFrom(path, imports)]));
  const found = new Map<string, string>();
  for (const [path, targets] of reachable) {
    const circle = [...targets].filter((target) => reachable.get(target)?.has(path)).sort();
    const inner = new Set(circle.flatMap((member) => innerRoomOf(member) ?? []));
    if (inner.size > 1) found.set(circle.join(), [...inner].join(", "));
  }
  return [...found.values()].sort();
}

function reachableFrom(path: string, imports: ReadonlyMap<string, readonly string[]>): Set<string> {
  const reached = new Set(imports.get(path));
  for (const one of reached) for (const next of imports.get(one) ?? []) reached.add(next);
  return reached;
}

/** The inner room of a file; `undefined` if it lies directly in its room. */
function innerRoomOf(path: string): string | undefined {
  return RegExp(`^${roomOf(path)}/\\w+(?=/)`).exec(path)?.[0];
}

/** What is loaded together with a file: paths of files, and names of packages and built-ins. */
export function staticImports(file: SourceFile): string[] {
  return [...file.code.matchAll(STATIC_IMPORT)]
    .map((match) => file.literals.get(match.index + match[0].length)?.value ?? "")
    .map((name) => name.startsWith(".") ? posix.join(posix.dirname(file.path), name) : name);
}

/** The package of a path into it. */
function packageOf(name: string): string {
  return name.split("/", name.startsWith("@") ? 2 : 1).join("/");
}

function isBuiltin(name: string): boolean {
  return name.startsWith("node:") || name.startsWith("bun:") || builtinModules.includes(name);
}

function findAll(file: SourceFile, pattern: RegExp): string[] {
  return [...file.code.matchAll(pattern)].map(({ index, 0: found }) =>
    `${file.path}:${lineAt(file, index)}: "${found.replace(/\s+/g, " ")}"`
  );
}
