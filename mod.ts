/**
 * Distributed actors for TypeScript on Deno, Bun and Node.
 *
 * An actor is an object that other code calls through a typed proxy. The calls look the same
 * whether it runs in this process, in a worker thread or on another machine.
 *
 * ```ts
 * import * as pul from "@pulsing/core";
 * import assert from "node:assert/strict";
 *
 * const Counter = pul.remote(class Counter {
 *   value = 0;
 *   incr(by = 1) {
 *     return this.value += by;
 *   }
 *   *countTo(n: number) {
 *     for (let i = 1; i <= n; i++) yield i;
 *   }
 * });
 *
 * await pul.init();
 * const counter = await Counter.spawn({ name: "counter" });
 * assert.equal(await counter.incr(), 1);
 *
 * const same = await Counter.resolve("counter");
 * for await (const n of same.countTo(3)) assert.ok(n <= 3);
 * await pul.shutdown();
 * ```
 *
 * To use several machines, start each process with `init({ addr, seeds })`: `addr` is the
 * `host:port` it listens on, `seeds` are the addresses of nodes that already run. Every node can
 * then find and call the actors of all others by name.
 *
 * An {@link entity} is the actor for a key, with stored state and timers. {@link queue} stores records
 * and runs jobs, and {@link topic} publishes messages to all subscribers. Browsers call actors through
 * `@pulsing/core/gateway` and `@pulsing/core/client`, and `@pulsing/core/testing` simulates a cluster.
 *
 * Failed calls throw errors of the {@link PulsingError} family. The tutorial and the guarantees about
 * order, delivery and failure are in the manual, `docs/` of the repository.
 *
 * @module
 */

import { loadOutsideCalls } from "./lib/world/async_scope.ts";
import { setWorkerLauncher } from "./lib/system/workers/default_launcher.ts";
import { setNamedTransports } from "./lib/system/options/named_transports.ts";
import { setDashboardLoader } from "./lib/system/dashboard_variable.ts";
import { setPythonLoader } from "./lib/system/placement/placed_class.ts";
import { setDiscoveryLoader } from "./lib/system/options/discovery_options.ts";
import { LateModule } from "./lib/world/late_module.ts";
import { setBackupLoader } from "./lib/system/services/lazy_backups.ts";
import { setHoldRecordLoader, setServiceLoaders } from "./lib/system/services/lazy_services.ts";
import { setStorageTransportLoader } from "./lib/system/options/storage_links.ts";
import { tcp } from "./transports/tcp.ts";
import { websocket } from "./transports/websocket.ts";

setNamedTransports({ tcp, websocket });
setEntityRefs(attachEntity);
setServiceLoaders(
  async () => (await loadOutsideCalls(() => import("./lib/queue/system_queues.ts"))).queuesOf,
  async () => (await loadOutsideCalls(() => import("./lib/topic/system_topics.ts"))).topicsOf,
);
const holdRecord = new LateModule(
  () => import("./lib/entity/storage/hold_record.ts"),
  "in simulations too",
);
setHoldRecordLoader(async (host, storage) => (await holdRecord.load()).holdRecordIn(host, storage));
const backups = new LateModule(
  () => import("./lib/backup/system_backups.ts"),
  "in simulations too",
);
setBackupLoader(() => backups.load());
setDiscoveryLoader(async (discovery, cluster) => {
  const code = await loadOutsideCalls(() => import("./lib/bootstrap/discovery.ts"));
  return code.databaseMeetingPoint(discovery, cluster);
});
setStorageTransportLoader(async () =>
  (await loadOutsideCalls(() => import("./transports/postgres.ts"))).postgresTransport
);
setWorkerLauncher(async () =>
  (await loadOutsideCalls(() => import("./transports/threads/worker_launch.ts"))).workerLauncher()
);
setDashboardLoader(async (port) => {
  const code = await loadOutsideCalls(() => import("./lib/dashboard/own_port.ts"));
  return (system) => code.serveInBackground(system, port);
});
setPythonLoader(async () =>
  (await loadOutsideCalls(() => import("./lib/python/python_actor.ts"))).spawnPython
);

// The first six functions to know.
export { remote } from "./lib/system/remote.ts";
export { init, shutdown } from "./lib/system/global.ts";
export { resolve, spawn } from "./lib/system/global_actors.ts";
export { context } from "./lib/system/global.ts";

// Queues, and publish and subscribe.
export { queue, topic } from "./lib/system/global_services.ts";

// One actor per key, with stored state.
export { entity } from "./lib/entity/entity.ts";
export {
  type StoredList,
  storedList,
  type StoredMap,
  storedMap,
  type StoredMapRange,
} from "./lib/entity/stored_collections.ts";
export type {
  Entities,
  Entity,
  EntityAtOptions,
  EntityClass,
  EntityOptions,
  EntityProxy,
  StateOf,
} from "./lib/entity/entity_types.ts";
export type {
  EntityManagement,
  ExportOptions,
  ImportOptions,
  ImportResult,
  KeysOptions,
  TransferProgress,
} from "./lib/entity/backup/entity_management.ts";
export type {
  EntityContext,
  EntityKey,
  EntityTimer,
  ScheduledCalls,
  ScheduleOptions,
} from "./lib/actor/entity_context.ts";
export type {
  DueEntity,
  EntityBackend,
  EntityOpening,
  EntityRecord,
  EntityStorage,
  ItemChange,
  ItemQuery,
  StoragePlace,
  StoredEntity,
  StoredItem,
} from "./lib/entity/storage/entity_storage.ts";

// Async functions that survive their process.
export { workflow } from "./lib/workflow/workflow.ts";
export { rateLimit, type RateLimitOptions } from "./lib/workflow/rate_limit.ts";
export type {
  AttemptStatus,
  ChildOptions,
  ChildState,
  ConcurrencyOptions,
  ForceOptions,
  ListedState,
  OutputEvent,
  RetryOptions,
  RunAddress,
  RunCounts,
  RunFilter,
  RunKeysOptions,
  RunListOptions,
  RunPause,
  RunRow,
  RunState,
  RunStatus,
  SleepOptions,
  StepContext,
  StepOptions,
  StepRateLimit,
  StepStatus,
  WaitForOptions,
  Workflow,
  WorkflowContext,
  WorkflowOptions,
  WorkflowRun,
  Workflows,
  WorkflowSchedule,
} from "./lib/workflow/workflow_types.ts";

// Several actors of one class behind one proxy.
export type { PoolStatics } from "./lib/system/remote.ts";
export type {
  MapOptions,
  Pool,
  PoolArguments,
  PoolOperations,
  PoolOptions,
} from "./lib/system/pool_types.ts";

// Classes in Python.
export { python } from "./lib/system/remote.ts";
export type { PythonClass, PythonSpawnOptions } from "./lib/system/python_class.ts";
export type { PythonOptions } from "./lib/system/python_declaration.ts";

// Errors.
export {
  type ErrorClassName,
  type ErrorKind,
  type ErrorSubject,
  isPulsingError,
  PulsingActorError,
  type PulsingActorErrorOptions,
  PulsingBusinessError,
  PulsingError,
  type PulsingErrorOptions,
  PulsingRuntimeError,
  PulsingSystemError,
  PulsingTimeoutError,
  PulsingUnsupportedError,
} from "./lib/errors.ts";

// Systems and their options.
export { actorSystem, getSystem, isInitialized } from "./lib/system/global.ts";
export { type ActorContext, ActorSystem, type NamedActor } from "./lib/system/actor_system.ts";
export type {
  AcceptedSocket,
  HttpApplication,
  HttpConnection,
  SocketEvents,
} from "./lib/contracts/http_handler.ts";
export type { HttpHandler, InitOptions } from "./lib/system/options/init_options.ts";
export type { StorageOptions } from "./lib/contracts/storage_options.ts";
export type { Discovery } from "./lib/system/options/discovery_options.ts";
export type { TransportName } from "./lib/system/options/named_transports.ts";
export { DEFAULT_LIMITS, type Limits } from "./lib/limits.ts";
export type { ClusterPreset, ClusterSettings, GossipOptions } from "./lib/cluster/settings.ts";
export {
  consoleLogger,
  type LogFields,
  type Logger,
  type LogLevel,
  type LogLevels,
  silentLogger,
} from "./lib/world/logger.ts";
export { jsonLogger } from "./lib/system/node_log.ts";

// Actor classes: how they are declared, spawned, restarted and found.
export type {
  RemoteClass,
  RemoteResolveOptions,
  RemoteSpawnOptions,
  RemoteStatics,
} from "./lib/system/remote.ts";
export type { BatchOptions, ClassOptions, Concurrency } from "./lib/actor/classes/remote_class.ts";
export type {
  ClassSpawnOptions,
  PlacementOption,
  PlacementRule,
  SpawnArguments,
  SpawnOptions,
} from "./lib/actor/spawn_options.ts";
export type { RestartPolicy, SupervisionOptions } from "./lib/actor/supervision.ts";
export type { MailboxOverflow } from "./lib/actor/mailbox.ts";
export type {
  ResolveOptions,
  TypedResolveOptions,
} from "./lib/system/resolving/resolve_arguments.ts";
export { mount, refer, unmount } from "./lib/system/global_actors.ts";
export type { MountOptions } from "./lib/system/mounted_actors.ts";

// Calls and streams.
export type {
  ActorClass,
  ActorProxy,
  Answer,
  AnyProxy,
  Arrived,
  MethodName,
  ProxyEnding,
  ProxyMethod,
  ProxyOperations,
} from "./lib/actor/classes/proxy.ts";
export type { EndMode, StopOptions } from "./lib/actor/stop_options.ts";
export type { CallOptions } from "./lib/actor/calls/call_options.ts";
export { ReplyStream, type StreamSource } from "./lib/actor/reply_stream.ts";
export { type AnyCall, StreamCall } from "./lib/actor/classes/stream_call.ts";
export { transfer } from "./lib/wire/transfer.ts";

// Actors with a `receive` method, hooks, references and watching.
export {
  Actor,
  type ActorHooks,
  type CallMessage,
  type Receiver,
} from "./lib/actor/actor_interfaces.ts";
export { type ActorOperations, ActorRef, type ActorTarget } from "./lib/actor/actor_ref.ts";
export type { CellContext } from "./lib/actor/context.ts";
export type { DelayedCalls } from "./lib/actor/delayed_calls.ts";
export type { Terminated, TerminationReason, Watcher } from "./lib/actor/termination_notice.ts";
export { type DeadLetter, DeadLetters } from "./lib/actor/dead_letters.ts";

// Queues and topics in detail.
export type {
  QueueGetOptions,
  QueuePutOptions,
  QueueReadOptions,
  QueueRetention,
  QueueStorageOptions,
  QueueWaitOptions,
  QueueWriteOptions,
} from "./lib/contracts/queue_options.ts";
export type {
  BucketStats,
  GroupStats,
  JobWriter,
  QueueReader,
  QueueRecord,
  Queues,
  QueueStats,
  QueueWriter,
  RecordPlace,
  WritableRecord,
} from "./lib/contracts/queues.ts";
export type {
  DeadJob,
  DeadJobListOptions,
  DeadJobPlace,
  Job,
  JobFailure,
  JobHandler,
  LeaseOptions,
  QueueDeadLetterOptions,
  QueueDeadLetters,
  QueueWorker,
  QueueWorkOptions,
  RateLimit,
  TakenRecord,
} from "./lib/contracts/jobs.ts";
export type {
  MessageCallback,
  PublishMode,
  PublishOptions,
  PublishResult,
  TopicReader,
  TopicReadOptions,
  Topics,
  TopicStats,
  TopicWaitOptions,
  TopicWriteOptions,
  TopicWriter,
} from "./lib/contracts/topics.ts";

// The cluster: its members, the instances of a name, and which of them gets a call.
export type { Member, MemberStatus } from "./lib/cluster/membership/member.ts";
export type {
  ActorInstance,
  InstanceEvent,
  SubscribeOptions,
} from "./lib/system/resolving/subscription.ts";
export {
  type Candidate,
  type Policy,
  type PolicyCall,
  PowerOfTwoPolicy,
  RandomPolicy,
  RoundRobinPolicy,
} from "./lib/cluster/policies/policies.ts";
export {
  type ConsistentHashOptions,
  ConsistentHashPolicy,
} from "./lib/cluster/policies/consistent_hash.ts";
export { type CacheAwareOptions, CacheAwarePolicy } from "./lib/cluster/policies/cache_aware.ts";

// Processes that Ray, torchrun or another scheduler has started.
export {
  type Bootstrap,
  bootstrap,
  type BootstrapOptions,
  type BootstrapReport,
} from "./lib/bootstrap/bootstrap.ts";
export type { FailedTry, Launcher } from "./lib/bootstrap/bootstrap_retries.ts";
export {
  cleanupRay,
  initInsideRay,
  initInsideTorchrun,
} from "./lib/bootstrap/init_inside_launcher.ts";
export type { RayOptions } from "./lib/bootstrap/ray/ray.ts";
export type { RayHeadOptions } from "./lib/bootstrap/ray/head.ts";
export type { MeetingPoint, Newcomer } from "./lib/system/meeting_point.ts";

// Monitoring and interceptors.
export { type ObservedNode, SystemActor } from "./lib/system/system_actor.ts";
export type { NameState } from "./lib/system/unique/name_keeper.ts";
export type { PoolMembership, PoolPlace } from "./lib/system/placement/pool_membership.ts";
export type { SpawnRequest } from "./lib/system/placement/spawn_requests.ts";
export type {
  ActorReport,
  ActorStatus,
  CallFigures,
  DeadLetterReport,
  DownServer,
  EntityFigures,
  FollowedCall,
  LinkReport,
  ModelFigures,
  ModelServerFigures,
  NodeMetrics,
  NodeReport,
  QueueFigures,
  ReportQuery,
  ServiceFigures,
  TopicFigures,
  WarningReport,
} from "./lib/system/node_report.ts";
export type {
  BlockReport,
  DeathReport,
  ErrorReport,
  RunningReport,
} from "./lib/system/diagnostic_reports.ts";
export type { ByteCounters } from "./lib/link/sent_byte_counters.ts";
export type { ActorProcess } from "./lib/actor/cell/actor_body.ts";
export type { CellState } from "./lib/actor/cell/actor_lifecycle.ts";
export type { Interceptor, NextCall } from "./lib/actor/calls/interceptors.ts";
export type { CallChanges, InterceptedCall } from "./lib/actor/calls/intercepted_call.ts";
export type { CallHeaders } from "./lib/actor/calls/envelope.ts";
export type { OnRefused } from "./lib/actor/calls/refusal.ts";

// Builders: the same options as chained methods.
export { SystemBuilder } from "./lib/system/builders/system_builder.ts";
export { type Spawn, SpawnBuilder } from "./lib/system/builders/spawn_builder.ts";
export { SupervisionSpec } from "./lib/system/builders/supervision_spec.ts";
export {
  ResolveBuilder,
  type ResolveSteps,
  type Resolving,
} from "./lib/system/builders/resolve_builder.ts";

// Behaviours: actors written as functions.
export {
  become,
  Behavior,
  type BehaviorAction,
  type BehaviorContext,
  next,
  same,
  stateful,
  type StatefulHandler,
  stateless,
  type StatelessHandler,
  stop,
} from "./lib/actor/behavior.ts";

// Ids, and the sources of time, randomness and environment variables that a test can replace.
export type { ActorId, ActorPath, NodeId } from "./lib/address.ts";
export { type Clock, systemClock, type Timer } from "./lib/world/clock.ts";
export { type Random, seededRandom, systemRandom } from "./lib/world/random.ts";
export { type Environment, systemEnvironment } from "./lib/world/environment.ts";

// Objects that are sent as their buffers.
export {
  zerocopy,
  type ZeroCopyContext,
  ZeroCopyDescriptor,
  type ZeroCopyMode,
  type ZeroCopyOptions,
} from "./lib/wire/zero_copy.ts";
export type { BufferLayout, DType } from "./lib/wire/tensor_layout.ts";

// Holding work.
export type { Hold, HoldOptions } from "./lib/contracts/holds.ts";
export type { HoldChange } from "./lib/system/holds/hold_list.ts";
export type { HoldAnswer } from "./lib/system/holds/node_holds.ts";

// Backups.
export type {
  BackupBytes,
  BackupOptions,
  BackupSummary,
  LeftOut,
} from "./lib/contracts/backups.ts";

// Storage backends for queues.
export type { RequestHandler, StoredRequest } from "./lib/contracts/stored_requests.ts";
export { listBackends, registerBackend } from "./lib/queue/backends.ts";
export type {
  Backend,
  BucketOpening,
  BucketStorage,
  ReadLimits,
  RecordBatch,
  StateTable,
  StorageUpkeep,
  StoredBatch,
  TableChanges,
  TableRow,
  VolatileStorage,
} from "./lib/queue/storage.ts";

// Transports, and the contract to write one.
export { tcp } from "./transports/tcp.ts";
export { websocket } from "./transports/websocket.ts";
export { memory, MemoryNetwork } from "./transports/memory.ts";
export type {
  Connection,
  ConnectionHandler,
  DialOptions,
  Listener,
  ListenOptions,
  Transport,
} from "./lib/contracts/transport.ts";
export type {
  CertificateRequest,
  Certifier,
  Credentials,
  Trust,
  TrustFault,
} from "./lib/contracts/tls_credentials.ts";
import { attachEntity } from "./lib/entity/entity.ts";
import { setEntityRefs } from "./lib/system/node/ref_table.ts";
