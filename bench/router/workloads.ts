/** The servers and the clients of each comparison. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Hardware } from "./simulated_server.ts";

/** Sends one request of a session and reads its stream to the end. */
export type Chat = (session: string, messages: readonly object[]) => Promise<void>;

/** One comparison. */
export interface Workload {
  readonly title: string;
  readonly servers: readonly Hardware[];
  run(chat: Chat): Promise<unknown>;
}

/** The length of every answer. */
export const ANSWER_TOKENS = 8;

const EQUAL: Hardware = { slots: 4, promptTokenMs: 0.5, answerTokenMs: 40 };

const words = (word: string, count: number): string => `${word} `.repeat(count);

/** All comparisons. */
export const WORKLOADS: readonly Workload[] = [
  {
    title: "a burst of 40 requests; two servers with one slot, one of them ten times slower",
    servers: [10, 100].map((answerTokenMs) => ({ slots: 1, promptTokenMs: 0, answerTokenMs })),
    run: (chat) =>
      times(40, (n) => chat(`user-${n}`, [{ role: "user", content: words(`text${n}`, 50) }])),
  },
  conversations(12, 8),
  conversations(36, 4),
];

function conversations(users: number, turns: number): Workload {
  const converse = async (chat: Chat, user: number) => {
    const messages = [{ role: "system", content: words("rule", 2_000) }];
    for (let turn = 0; turn < turns; turn++) {
      await sleep((37 * user + 61 * turn) % 250); // the users do not keep in step
      messages.push({ role: "user", content: words(`u${user}t${turn}`, turn === 0 ? 1_000 : 200) });
      await chat(`user-${user}`, messages);
      messages.push({ role: "assistant", content: words("word", ANSWER_TOKENS) });
    }
  };
  return {
    title:
      `${users} conversations of ${turns} turns with one system prompt; 4 servers with 4 slots`,
    servers: [EQUAL, EQUAL, EQUAL, EQUAL],
    run: (chat) => times(users, (user) => converse(chat, user)),
  };
}

function times(count: number, run: (n: number) => Promise<void>): Promise<unknown> {
  return Promise.all(Array.from({ length: count }, (_, n) => run(n)));
}
