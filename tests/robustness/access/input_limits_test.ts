/**
 * Input that is cheap to send and costly to parse, on every route of a process with 512 MB.
 *
 * `ulimit -d` caps the process. Deno gets 512 MiB more, which V8 maps for code at its start and
 * never fills. So the peak of the resident memory is checked as well.
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { connect } from "../../../lib/client/mod.ts";
import { runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { eventually, runtime, test, type TestOptions } from "../../harness.ts";
import { type ReadyChild, startScript } from "../../tools/other_runtime.ts";

const OPTIONS: TestOptions = { tier: "slow", needs: ["sh", "/proc"] };
const MIB = 2 ** 20;
const CAP_BYTES = (runtime === "deno" ? 1_024 : 512) * MIB;
/**
 * For a long series of large bodies. Under a low cap Bun maps more and more, and runs out of memory
 * with 150 MB resident. Under this one it reuses what it has mapped.
 */
const SERIES_CAP_BYTES = runtime === "bun" ? 4_096 * MIB : CAP_BYTES;

interface Desk {
  take(value: unknown): void;
  drain(items: AsyncIterable<unknown>): void;
}

interface Route {
  readonly path: string;
  readonly maxBytes: number;
  readonly type?: string;
  readonly method?: string;
  /** The status for a body within the limits. */
  readonly status?: number;
  /** A valid body that contains a value. */
  body(json: string): string;
}

const HELLO = '"messages":[{"role":"user","content":"hi"}]';
const QUESTION = '"messages":[{"id":"q","role":"user","parts":[{"type":"text","text":"hi"}]}]';
const inList = (json: string) => `[${json}]`;
const beside = (fields: string) => (json: string) => `{${fields},"extra":${json}}`;
const ofModel = (path: string, fields: string, status = 200): Route => ({
  path: `/v1/${path}`,
  maxBytes: 20 * MIB,
  status,
  body: beside(`"model":"desk",${fields}`),
});

const TAKE: Route = { path: "/actors/desk/take", maxBytes: MIB, body: inList };
const QUEUE: Route = { path: "/queues/mail", maxBytes: MIB, body: (json) => json };
const COMPLETIONS = ofModel("chat/completions", HELLO);
/** The model is an actor, so a forwarded request gets 400 after it was read. */
const FORWARDED = ofModel("completions", HELLO, 400);
const ROUTES: readonly Route[] = [
  COMPLETIONS,
  ofModel("responses", '"input":"hi"'),
  ofModel("embeddings", '"input":"hi"'),
  FORWARDED,
  ...["messages", "messages/count_tokens", "rerank"].map((path) => ofModel(path, HELLO, 400)),
  TAKE,
  { ...TAKE, path: "/cached/actors/desk/take" },
  { ...TAKE, path: "/actors/desk/drain", type: "application/x-ndjson" },
  { ...QUEUE, body: beside('"id":"1"') },
  { path: "/topics/news", maxBytes: MIB, body: inList },
  {
    path: "/ops",
    maxBytes: MIB,
    body: (json) => `{"actor":"desk","method":"take","args":[${json}]}`,
  },
  { path: "/api/chat", maxBytes: 8 * MIB, body: beside(`"id":"1",${QUESTION}`) },
  {
    path: "/api/chat/1",
    maxBytes: 8 * MIB,
    method: "PATCH",
    status: 204,
    body: beside('"title":"a"'),
  },
];

const repeated = (item: string, count: number) => `[${`${item},`.repeat(count - 1)}${item}]`;
const textOf = (bytes: number) => `"${"a".repeat(bytes)}"`;
const numbered = (count: number, item: (name: string) => string) =>
  Array.from({ length: count }, (_, index) => item(index.toString(36))).join();

/** JSON that is compressed once, for many bodies. Parts of gzip can be joined. */
interface Value {
  readonly json: string;
  readonly zipped: Uint8Array;
}

const valueOf = (json: string): Value => ({ json, zipped: gzipSync(json, { level: 1 }) });

/** The process of `input_limits_script.ts`. */
class Capped implements AsyncDisposable {
  readonly url: string;
  readonly limits: { readonly maxMessageBytes: number; readonly maxHeldBytes: number };
  readonly #child: ReadyChild;

  constructor(child: ReadyChild) {
    const { addr, ...limits } = JSON.parse(child.line);
    this.#child = child;
    this.url = `http://${addr}`;
    this.limits = limits;
  }

  static async start(capBytes = CAP_BYTES): Promise<Capped> {
    const { command, args } = await runtimeCommand(runtime);
    const line = `ulimit -d ${capBytes / 1_024} && exec "$@"`;
    const shell = { command: "sh", args: ["-c", line, "sh", command, ...args] };
    const script = new URL("input_limits_script.ts", import.meta.url);
    // Bun would map 1 GiB for compiled code, and run without its compiler if that fails.
    const env = { BUN_JSC_jitMemoryReservationSize: `${32 * MIB}` };
    return new Capped(await startScript(shell, script, [], env));
  }

  async get(path: string): Promise<string> {
    return await (await fetch(this.url + path)).text();
  }

  /** The status and the text of the answer. A middleware would read gzip as text, so it gets none. */
  async send(route: Route, { json, zipped }: Value): Promise<string> {
    const isPlain = route.path.startsWith("/cached");
    const [before = "", after = ""] = route.body("…").split("…");
    const response = await fetch(this.url + route.path, {
      method: route.method ?? "POST",
      body: isPlain ? route.body(json) : Buffer.concat([gzipSync(before), zipped, gzipSync(after)]),
      headers: {
        "content-type": route.type ?? "application/json",
        "content-encoding": isPlain ? "identity" : "gzip",
      },
    });
    return `${response.status} ${await response.text()}`;
  }

  /** Checks that a refusal takes less than a second of CPU time, and little memory. */
  async expectRefusal(what: string, refusal: string, ask: () => Promise<unknown>): Promise<void> {
    const before = this.#cpuMs();
    const answer = `${await ask()}`;
    assert.match(answer, new RegExp(refusal), `${what}: ${answer}`);
    const spentMs = this.#cpuMs() - before;
    assert.ok(spentMs < 1_000, `${what}: ${spentMs} ms`);
    this.expectSmall(what);
  }

  expectSmall(what: string): void {
    const peakBytes = 1_024 * Number(/VmHWM:\s*(\d+)/.exec(this.#read("status"))?.[1]);
    assert.ok(peakBytes < 512e6, `${what}: ${peakBytes} bytes`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child[Symbol.asyncDispose]();
  }

  #cpuMs(): number {
    const [user, system] = this.#read("stat").split(" ").slice(13, 15);
    return 10 * (Number(user) + Number(system));
  }

  #read(file: string): string {
    return readFileSync(`/proc/${this.#child.pid}/${file}`, "utf8");
  }
}

// Promise in security.md: A body past its limits
test(
  "each route refuses a body past its limits of size, objects and depth, in a second and 512 MB",
  async () => {
    await using node = await Capped.start(SERIES_CAP_BYTES);
    for (const [maxBytes, routes] of Map.groupBy(ROUTES, (route) => route.maxBytes)) {
      const room = maxBytes - 1_000;
      const past = {
        maxBodyBytes: valueOf(textOf(maxBytes)),
        maxBodyObjects: valueOf(repeated("{}", Math.floor(room / 3))),
        maxBodyDepth: valueOf("[".repeat(room / 2) + "]".repeat(room / 2)),
      };
      for (const route of routes) {
        for (const [limit, value] of Object.entries(past)) {
          await node.expectRefusal(route.path, `^413 .*${limit}`, () => node.send(route, value));
        }
      }
    }
    const flat = {
      numbers: repeated("0", 10_000_000),
      strings: repeated('"ab"', 4_000_000),
      keys: `{${numbered(500_000, (name) => `"${name}":0`)}}`,
    };
    for (const [what, json] of Object.entries(flat)) {
      await node.expectRefusal(
        what,
        "^413 .*maxBodyObjects",
        () => node.send(COMPLETIONS, valueOf(json)),
      );
    }
    const path = `/actors/desk/drain?args=${"[".repeat(4_000)}`;
    const query = { ...TAKE, path, type: "application/octet-stream" };
    await node.expectRefusal(
      "a query",
      "^413 .*maxBodyDepth",
      () => node.send(query, valueOf("1")),
    );
  },
  OPTIONS,
);

// Promise in security.md: A body past its limits
test("a connection of the client library refuses arguments and items past the limits", async () => {
  await using node = await Capped.start();
  const past: [limit: string, value: unknown][] = [
    ["maxBodyBytes", "a".repeat(MIB)],
    ["maxBodyObjects", Array.from({ length: 140_000 }, () => ({}))],
    ["maxBodyObjects", Array(300_000).fill("")],
    ["maxBodyDepth", JSON.parse("[".repeat(200) + "]".repeat(200))],
  ];
  for (const transport of ["websocket", "http"] as const) {
    await using client = await connect(node.url, { transport });
    const desk = await client.resolve<Desk>("desk");
    for (const [limit, value] of past) {
      const items = async function* () {
        yield value;
      };
      for (const call of [() => desk.take(value), () => desk.drain(items())]) {
        const ask = () => call().catch((error) => `${error.kind} ${error.message}`);
        await node.expectRefusal(transport, `^limit-exceeded .*${limit}`, ask);
      }
    }
    await desk.take(Array.from({ length: 20_000 }, (_, id) => ({ id, to: "ann", tags: [1, 2] })));
  }
}, OPTIONS);

test("a request of ten times the usual size passes", async () => {
  await using node = await Capped.start();
  const record = '{"to":"ann@example.com","subject":"Your order","tags":["a","b"],"total":12.5}';
  const records = valueOf(repeated(record, 1_000));
  for (const route of ROUTES) {
    assert.match(
      await node.send(route, records),
      new RegExp(`^${route.status ?? 200} `),
      route.path,
    );
  }
  assert.match(await node.send(QUEUE, valueOf(repeated(record, 10_000))), /^200 /);
  // 2 000 calls of tools, whose arguments are JSON in a string, and 500 tools with 20 parameters.
  const call = {
    id: "1",
    type: "function",
    function: { name: "send", arguments: repeated(record, 5) },
  };
  const turn = [{ role: "assistant", tool_calls: [call] }, {
    role: "tool",
    tool_call_id: "1",
    content: "[{".repeat(500),
  }];
  const properties = JSON.parse(
    `{${numbered(20, (name) => `"${name}":{"type":"string","description":"a"}`)}}`,
  );
  const tool = {
    type: "function",
    function: { name: "send", parameters: { type: "object", properties } },
  };
  const agent = {
    model: "desk",
    messages: Array(2_000).fill(turn).flat(),
    tools: Array(500).fill(tool),
  };
  assert.match(
    await node.send({ ...COMPLETIONS, body: (json) => json }, valueOf(JSON.stringify(agent))),
    /^200 /,
  );
  const tokens = valueOf(repeated("50256", 2_000_000));
  assert.match(await node.send(FORWARDED, tokens), /^400 .*model server/);
  node.expectSmall("large requests");
}, OPTIONS);

// Promise in security.md: A body past its limits
test(
  "a node's limits follow its memory, so that many requests within theirs do not fill it",
  async () => {
    const holding = ofModel("chat/completions", `${HELLO},"user":"holds"`);
    const floods: [Route, Value][] = [
      [{ ...TAKE, path: "/actors/desk/hold" }, valueOf(repeated("{}", 115_000))],
      [holding, valueOf(repeated("{}", 230_000))],
      [holding, valueOf(textOf(19 * MIB))],
    ];
    for (const [route, value] of floods) {
      await using node = await Capped.start();
      const { maxMessageBytes, maxHeldBytes } = node.limits;
      assert.equal(maxMessageBytes, maxHeldBytes);
      assert.ok(maxHeldBytes > 32 * MIB && maxHeldBytes <= 128 * MIB, `${maxHeldBytes}`);
      let answered = 0;
      const answers = Array.from(
        { length: 40 },
        () => node.send(route, value).finally(() => answered++),
      );
      const isSettled = async () => Number(await node.get("/waiting")) + answered === 40;
      await eventually(isSettled, { timeoutMs: 60_000 });
      await node.get("/open");
      const all = await Promise.all(answers);
      for (const answer of all) assert.match(answer, /^200 |^429 .*maxHeldBytes/);
      assert.ok(all.some((answer) => answer.startsWith("200")));
      node.expectSmall(`40 times ${route.path}`);
    }
  },
  OPTIONS,
);
