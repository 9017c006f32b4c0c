/**
 * Tests of the releases that assert behaviour which today's code does not have.
 *
 * A new entry needs one of two reasons: the test asserts a wrong result that is corrected, or a
 * failure that now succeeds. Entries with other reasons are changes up to 0.6.0, which stay.
 *
 * @module
 */

/** Tests that fail for one reason. */
export interface OutdatedTests {
  /** What holds today. */
  readonly reason: string;
  /** How their names begin. */
  readonly tests: readonly string[];
}

const URL_IS_A_VALUE: OutdatedTests = {
  reason: "a URL is sent and stored as itself, also in the details of an error",
  tests: [
    "a URL is refused, it would arrive as an empty object",
    "an error whose details cannot be stored keeps its class and code",
  ],
};

const CALLS_ARE_KEPT: OutdatedTests = {
  reason: "later requests keep the tool calls of an answer that was too long",
  tests: ["a turn whose tool results are too long by themselves fails in the same way"],
};

const STRAY_IS_LOGGED: OutdatedTests = {
  reason: "a rejection that a workflow awaits too late is logged, and does not end the process",
  tests: ["a promise that rejects before it is awaited kills a real process only a few times"],
};

const FIRST: readonly OutdatedTests[] = [
  URL_IS_A_VALUE,
  {
    reason: "the death of a member is logged as a warning",
    tests: ["a member that dies and comes back is one line each on every other node"],
  },
  {
    reason: "Deno's watcher can miss a change right after a restart; today's test writes it again",
    tests: ["a server under --watch listens again on its port after each change"],
  },
  {
    reason: "readers of a group keep their buckets where they can, and have 30 s to commit",
    tests: [
      "readers of a group share the buckets as if their places were ranks",
      "what a reader commits that has not given a bucket back in time does not count",
    ],
  },
  {
    reason: "maxRestarts counts failures in a row, and by default only failed starts",
    tests: [
      "case 34 an actor's life is that of the model",
      "a child that is restarted does not concern its parent, one out of restarts fails it",
      "supervision, name and mailbox travel: the actor restarts there",
      "a supervised actor restarts on its node, keeps id and name, and its end is told",
      "worker faults: out of restarts the actor ends as failed, with the loss",
      "worker faults: a failure restarts the actor where it is, by its policy",
    ],
  },
  {
    reason: "a shutdown handles the messages that wait in mailboxes",
    tests: ["readers end at shutdown, after the letters that the shutdown made"],
  },
  {
    reason: "a node that listens has a timer of its own, and these tests count all timers",
    tests: [
      "AC-21 delayed calls come at their time, in its order, cancelled ones never",
      "case 21 20 000 calls within a bound one leave no listener on it",
    ],
  },
  {
    reason: "simulate repeats a failed seed, goes on after it, and names its timeline",
    tests: [
      "simulate runs each seed once, in order, up to the first that fails",
      "simulate shows what happened before the failure, not the disposal of the cluster",
      "simulate disposes of clusters that the scenario has left",
      "a seed that fails is told with the end of its history and the command that repeats it",
    ],
  },
  {
    reason: "several calls can let the time of a test cluster pass at once",
    tests: ["TestCluster: its end while time passes ends that, and hides no error of the test"],
  },
  {
    reason: "GET /pulsing without an upgrade gets 426 instead of 404, which explains a wrong proxy",
    tests: ["GET /health is answered over HTTP and HTTPS, whoever asks, and calls are not"],
  },
  {
    reason: "calls wait for room on their link",
    tests: [
      "tells of large messages wait for each other, and are refused above the capacity",
      "many large messages that are given away and not awaited are refused, not piled up",
    ],
  },
  {
    reason: "an unknown or private name of a proxy throws when it is called, not when it is read",
    tests: [
      "AC-17 a typed proxy refuses unknown and private names at once, without a call",
      "AC-19 awaiting a name of an untyped proxy reads the attribute",
      "AC-19 an untyped proxy reads attributes by awaiting them",
    ],
  },
  {
    reason: 'error messages call a node under a head a "follower"',
    tests: [
      "init of a worker fails in time, with the head's error",
      "a worker is no head, and gossip is no head mode: init says so",
    ],
  },
  {
    reason:
      "the messages about wrong options have one form; the classes of the errors are the same",
    tests: [
      "options that Pulsing takes without effect, or as another queue, are refused",
      "a reader with other options than its queue was not told what differs",
      "misuse is refused at once: interceptors, policies, handlers, options and changes",
    ],
  },
  {
    reason: 'a request target of "//" is a path and never a host, so it gets 404 instead of 400',
    tests: ["an upgrade request with a path that is no URL is refused"],
  },
];

const STORAGE_PATH: OutdatedTests = {
  reason: "storagePath alone selects SQLite for an entity",
  tests: ["entity: wrong keys and options are refused at once"],
};

const ANY_BUCKET: OutdatedTests = {
  reason: 'a record without "id" goes to any bucket, unless "bucketColumn" names a column',
  tests: ["gateway: a wrong request is told what was expected"],
};

const V0_2_0: readonly OutdatedTests[] = [
  ANY_BUCKET,
  URL_IS_A_VALUE,
  STORAGE_PATH,
  {
    reason: "a node that joins no longer aborts steps, so their readers get no retry event",
    tests: ["a node that joins takes runs over, and their readers lose and repeat nothing"],
  },
  {
    reason:
      "a further death counts only for a step that ran alone, so a guilty one dies more often",
    tests: ["a step that kills its process does not use up the attempts of others"],
  },
  {
    reason: "the values of a run may have 16 MiB",
    tests: [
      "the mistakes of a workflow end it with an error that says what to do",
      "gateway: each refusal of a run has its status, and its errors stay hidden",
    ],
  },
  {
    reason: "responses join leading system messages and leave hosted tools out, as Codex needs",
    tests: [
      "responses: the model gets the request as a chat",
      "responses: what needs storage or is malformed gets a 400",
    ],
  },
  {
    reason: "a server that keeps failing comes last, so it no longer gets its share of requests",
    tests: ["upstream: a request that a server has not begun goes to another"],
  },
];

const FORCE_KEEPS_STEPS: OutdatedTests = {
  reason: "after a bug in the workflow's own code, force keeps the results of the steps left out",
  tests: ["a forced retry forgets the steps after the failure and those left out"],
};

const V0_3_0: readonly OutdatedTests[] = [
  STRAY_IS_LOGGED,
  ANY_BUCKET,
  URL_IS_A_VALUE,
  FORCE_KEEPS_STEPS,
  STORAGE_PATH,
  {
    reason: "a batched method may return a matrix",
    tests: ["batch: for a matrix, the error asks for its rows"],
  },
  {
    reason: "a numpy array of strings arrives as an array, and no longer fails its call",
    tests: ["typed arrays are numpy arrays, and other arrays are descriptors"],
  },
  {
    reason: "a retry continues the children that the parent's failure has cancelled",
    tests: ["a retry continues the failed child, restarts the cancelled ones"],
  },
  {
    reason: "a stopped answer keeps the text that the page has shown",
    tests: ["readAnswer: after a cancel it saves what had ended, with a denied call as denied"],
  },
];

const V0_4_0: readonly OutdatedTests[] = [
  STRAY_IS_LOGGED,
  ANY_BUCKET,
  URL_IS_A_VALUE,
  FORCE_KEEPS_STEPS,
  {
    reason: 'a "telemetry" that is given both to durable and to the SDK no longer warns',
    tests: ["telemetry: a run warns of each option of the SDK that bypasses durable"],
  },
  {
    reason: "a request that is refused with 400 is repeated once without its provider fields",
    tests: ["as in the plain SDK: a refused request"],
  },
  {
    reason: "a file stays in the history as long as its message does",
    tests: ["only the newest files reach the model, for two more questions or until a failure"],
  },
];

const V0_5_0: readonly OutdatedTests[] = [
  STRAY_IS_LOGGED,
  ANY_BUCKET,
  URL_IS_A_VALUE,
  {
    reason: "a backup reads the smallest file first, which is not always that of a queue",
    tests: ["both commands show their progress"],
  },
  {
    reason: "the removal of a summarized message rebuilds the summary at the next answer",
    tests: [
      "removing a summarized message drops the summary, and removing a later one does not",
      "the cut after a removal summarizes the remaining messages again",
    ],
  },
  {
    reason: "a retry from a failed item with a key repairs that item",
    tests: ["a retry from a failed item advises a plain retry, and not force"],
  },
];

const V0_6_0: readonly OutdatedTests[] = [
  CALLS_ARE_KEPT,
  URL_IS_A_VALUE,
  STRAY_IS_LOGGED,
  {
    reason: "a repaired item waits for an event of its own, and no longer fails the run",
    tests: ["a repaired item does not take the event of a later item"],
  },
];

/** Any other failure means that a released program may break. */
export const OUTDATED: Readonly<
  Record<"first" | "0.2.0" | "0.3.0" | "0.4.0" | "0.5.0" | "0.6.0", readonly OutdatedTests[]>
> = {
  first: FIRST,
  "0.2.0": V0_2_0,
  "0.3.0": V0_3_0,
  "0.4.0": V0_4_0,
  "0.5.0": V0_5_0,
  "0.6.0": V0_6_0,
};
