/** What must hold for the agents of the examples when their process is killed. */

import assert from "node:assert/strict";
import type { Question } from "../../../examples/frameworks/ask.ts";
import type { OutputEvent, WorkflowRun } from "../../../mod.ts";
import { eventually } from "../../harness.ts";
import type { WatchedServer } from "./watched_server.ts";

/** What a case works with. No other case has its run or its order. */
export interface Scene {
  readonly run: WorkflowRun;
  readonly order: string;
  readonly server: WatchedServer;
}

/** All cases of an example share one `kill -9`. */
export interface CrashCase {
  /** Brings the run to the place where its process is to die. */
  before(scene: Scene): Promise<void>;
  /** Checks the run in the next process. */
  after(scene: Scene): Promise<void>;
}

type Cases = Readonly<Record<string, CrashCase>>;

/** The words with which the scripted model takes each way to the tool. */
const HANDOFF = "Refund";
const AS_TOOL = "I complain and want";
/** The scripted bank declines this order. */
const DECLINED = "13";
const timeoutMs = 60_000;

export const OPENAI_AGENTS_CASES: Cases = {
  "a tool behind a handoff pays once": paysOnce(HANDOFF, { modelCalls: 3 }),
  "a tool behind asTool() pays once": paysOnce(AS_TOOL, { modelCalls: 4 }),
  "a tool behind a handoff waits for its approval": waitsForApprovals(HANDOFF),
  "a tool behind asTool() waits for its approval": waitsForApprovals(AS_TOOL),
  "an approved tool behind asTool() pays once": paysOnceIfApproved(AS_TOOL),
  "a finished streamed answer is not asked for again, and a broken one is void": streams(),
  ...commonCases(),
  "a tool that throws runs once, and again at a retry": {
    async before({ run }) {
      await run.start(`Refund $40 for order ${DECLINED}`);
      await assert.rejects(run.result(), /has expired/);
    },
    async after({ run, server }) {
      assert.equal(server.requests("bank", DECLINED).length, 1);
      await run.retry();
      await assert.rejects(run.result(), /has expired/);
      assert.equal(server.requests("bank", DECLINED).length, 2);
      assert.equal(server.requests("model", DECLINED).length, 2);
    },
  },
};

export const LANGGRAPH_CASES: Cases = {
  "a tool pays once": paysOnce("Refund", { modelCalls: 2 }),
  "a node that runs again after interrupt() repeats no step": waitsForApprovals("Refund"),
  "an approved tool pays once": paysOnceIfApproved("Refund"),
  ...commonCases(),
  "the model is told that the bank has declined": {
    async before({ run, server }) {
      const told = server.hold("model", "has expired");
      await run.start(`Refund $40 for order ${DECLINED}`);
      await told;
    },
    async after({ run, server }) {
      assert.match(String(await run.result()), /has expired/);
      assert.equal(server.requests("bank", DECLINED).length, 1);
    },
  },
};

function commonCases(): Cases {
  return {
    "a payment that the crash has cut off is repeated with its stepId": {
      async before({ run, order, server }) {
        const paying = server.hold("bank", `"${order}"`);
        await run.start(`Refund $40 for order ${order} and $5 for order ${order}b`);
        await paying;
      },
      async after({ run, order, server }) {
        assert.match(String(await run.result()), /^Refunded \$40 .* Refunded \$5 /);
        const [first, ...repeats] = server.requests("bank", order);
        assert.deepEqual(repeats, [first]);
        const [other] = server.requests("bank", `${order}b`);
        assert.notEqual(first?.idempotencyKey, other?.idempotencyKey);
      },
    },
    "two refunds for one order are both paid": {
      async before({ run, order }) {
        await run.start(`Refund $40 for order ${order} and $5 for order ${order}`);
        await run.result();
      },
      async after({ run, order, server }) {
        assert.match(String(await run.result()), /^Refunded \$40 .* Refunded \$5 /);
        assert.equal(server.requests("bank", order).length, 2);
      },
    },
    "a cancel ends a run that waits for an approval": {
      async before({ run, order }) {
        await run.start(`Refund $400 for order ${order}`);
        await untilWaiting(run);
      },
      async after({ run, order, server }) {
        const asked = server.requests("model", order).length;
        await run.cancel();
        await assert.rejects(run.result(), { kind: "cancelled" });
        assert.equal(server.requests("model", order).length, asked);
        assert.deepEqual(server.requests("bank", order), []);
      },
    },
  };
}

/** The process dies while the model reads the receipt. */
function paysOnce(words: string, { modelCalls }: { modelCalls: number }): CrashCase {
  return {
    async before({ run, order, server }) {
      const paid = server.hold("model", `Refunded $40 for order ${order}.`);
      await run.start(`${words} $40 for order ${order}`);
      await paid;
    },
    async after({ run, order, server }) {
      assert.equal(await run.result(), `Refunded $40 for order ${order}.`);
      assert.equal(server.requests("bank", order).length, 1);
      assert.equal(server.requests("model", order).length, modelCalls + 1);
    },
  };
}

/** The replay has to pass the question and its answer. */
function paysOnceIfApproved(words: string): CrashCase {
  return {
    async before({ run, order, server }) {
      const paid = server.hold("model", `Refunded $400 for order ${order}.`);
      await run.start(`${words} $400 for order ${order}`);
      await untilWaiting(run);
      for (const event of (await run.status()).waitingFor) await run.send(event, true);
      await paid;
    },
    async after({ run, order, server }) {
      assert.equal(await run.result(), `Refunded $400 for order ${order}.`);
      assert.equal(server.requests("bank", order).length, 1);
    },
  };
}

/** Of three calls in one answer, one is approved, one needs no approval, and one is rejected. */
function waitsForApprovals(words: string): CrashCase {
  const paymentsOf = ({ order, server }: Scene) =>
    ["a", "b", "c"].map((letter) => server.requests("bank", order + letter).length);
  return {
    async before({ run, order }) {
      await run.start(
        `${words} $400 for order ${order}a, $40 for order ${order}b, $900 for order ${order}c`,
      );
      await untilWaiting(run);
    },
    async after(scene) {
      const { run, order } = scene;
      assert.deepEqual(paymentsOf(scene), [0, 1, 0]);
      let questions = 0;
      for await (const item of run.output<string | Question>()) {
        if (item.kind !== "item" || typeof item.value === "string") continue;
        questions++;
        const { event, question } = item.value;
        await run.send(event, JSON.stringify(question).includes(`${order}a`));
      }
      assert.match(String(await run.result()), /not approved/);
      assert.deepEqual(paymentsOf(scene), [1, 1, 0]);
      assert.equal(questions, 2);
    },
  };
}

/** The process dies after two finished answers and the first word of the third. */
function streams(): CrashCase {
  return {
    async before({ run, order, server }) {
      const held = server.hold("model", `Refunded $40 for order ${order}.`);
      await run.start(`Refund $40 for order ${order}`);
      await held;
      await eventually(async () => (await run.status()).outputLength > 0, { timeoutMs });
    },
    async after({ run, order, server }) {
      const output = await Array.fromAsync(run.output<string>());
      const textOf = (event: OutputEvent<string>) => event.kind === "item" ? event.value : "|";
      assert.equal(output.map(textOf).join(""), `Refunded|Refunded $40 for order ${order}.`);
      const bodies = server.requests("model", order).map(({ body }) => body);
      assert.ok(bodies.every((body) => JSON.parse(body).stream));
      assert.deepEqual(bodies.map((body) => bodies.indexOf(body)), [0, 1, 2, 2]);
    },
  };
}

async function untilWaiting(run: WorkflowRun): Promise<void> {
  await eventually(async () => (await run.status()).state === "waiting", { timeoutMs });
}
