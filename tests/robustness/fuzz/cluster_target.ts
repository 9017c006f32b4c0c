/** News between the cluster parts of nodes. */

import assert from "node:assert/strict";
import { GossipView } from "../../../lib/actors/cluster/views/gossip_view.ts";
import { type ClusterMessage, readMessage } from "../../../lib/actors/cluster/messages.ts";
import { HeadView } from "../../../lib/actors/cluster/views/head_view.ts";
import { MAX_INCARNATION, type Member } from "../../../lib/actors/cluster/membership/member.ts";
import type { ViewOptions, ViewTables } from "../../../lib/actors/cluster/views/view_tables.ts";
import type { ClusterView } from "../../../lib/actors/cluster/views/cluster_view.ts";
import { FollowerView } from "../../../lib/actors/cluster/views/follower_view.ts";
import { resolveLimits } from "../../../lib/base/limits.ts";
import { seededRandom } from "../../../lib/base/platform/random.ts";
import { decodeValue, encodeValue } from "../../../lib/actors/wire/codec.ts";
import { DEFAULT_CLUSTER_SETTINGS as settings } from "../../cluster/default_settings.ts";
import { entry, id, member } from "../../cluster/unit/fixtures.ts";
import vectors from "../../compatibility/vectors/cluster.json" with { type: "json" };
import type { Dice } from "./dice.ts";
import { fromHex, outcomeOf, type Target } from "./target.ts";
import { value } from "./wire_bytes.ts";

const limits = resolveLimits({ maxMembers: 8, maxRegistryEntries: 20 });
const OWN = { path: "actors/own", actorId: id(9) };

/** What a node sends for each byte that it hears, in pieces of news, and besides. */
const MOST_TIMES = 4;
const AND = 300;

type State = ViewTables & ClusterView;

const STATES: readonly ((options: ViewOptions) => State)[] = [
  (options) => new GossipView(options),
  (options) => new HeadView(options),
  (options) => {
    const worker = new FollowerView(options);
    worker.follow(member(2), 0);
    return worker;
  },
];

/** A node that knows two others, one of them the peer, and some names. */
function stateOf(which: number): State {
  const options = { self: member(1), limits, settings, random: seededRandom(which), now: 0 };
  const state = (STATES[which % STATES.length] as (typeof STATES)[0])(options); // there are some
  state.linkUp(member(2), false, 0);
  state.receive(id(2), { kind: "gossip", members: [member(2), member(3)] }, 1);
  state.receive(id(2), { kind: "gossip", entries: [1, 2].map((n) => entry(2, n)) }, 1);
  state.register(OWN);
  state.takeOutgoing();
  return state;
}

/** Messages behind each other, each with its length before it. */
function joined(which: number, messages: readonly (readonly number[])[]): Uint8Array {
  return Uint8Array.from([
    which,
    ...messages.flatMap((bytes) => [bytes.length >> 8, bytes.length & 0xff, ...bytes]),
  ]);
}

function* messagesIn(input: Uint8Array): Generator<Uint8Array> {
  for (let start = 1; start + 2 <= input.length;) {
    const length = ((input[start] ?? 0) << 8) + (input[start + 1] ?? 0);
    yield input.subarray(start + 2, start + 2 + length);
    start += 2 + length;
  }
}

/** A message as nodes write them, with fields that are drawn. */
function message(dice: Dice): number[] {
  if (dice.onceIn(4)) return value(dice);
  const some = <T>(make: () => T) => Array.from({ length: dice.below(4) }, make);
  const node = () => id(1 + dice.below(5));
  const count = () => dice.onceIn(4) ? dice.number() : dice.below(6);
  const memberNews = () => ({
    nodeId: node(),
    addr: dice.of(["", "10.0.0.1:1", "127.0.0.1:7001", "[::1]:1", "0.0.0.0:1"]),
    status: dice.of(["alive", "suspect", "dead", "left"]),
    incarnation: count(),
    ...(dice.onceIn(3) && { by: node() }),
  });
  const name = () => ({
    path: dice.of(["actors/own", "actors/a1", "actors/a2", "system/core", "a"]),
    actorId: node(),
    nodeId: node(),
    version: count(),
    state: dice.of(["live", "stopped"]),
  });
  const load = () => ({ nodeId: node(), seq: count(), actors: count() });
  const row = () => ({ member: memberNews(), floor: count(), hash: count(), load: load() });
  const list = () => ({ owner: node(), floor: count(), versions: some(count) });
  return [...encodeValue({
    kind: dice.of(["gossip", "probe", "ack", "probe-for", "nack", "sync", "summary", "names"]),
    ...(dice.onceIn(2) && { members: some(memberNews) }),
    ...(dice.onceIn(2) && { entries: some(name) }),
    ...(dice.onceIn(3) && { loads: some(load) }),
    seq: count(),
    target: node(),
    digest: Array.from({ length: 32 }, count),
    bucket: dice.below(17),
    rows: some(row),
    lists: some(list),
    answer: dice.onceIn(2),
  })];
}

/** News: which node hears it, and the messages. */
export const clusterTarget: Target = {
  name: "cluster",
  promise: "a node that is itself, within its limits, and sends only what others can read",
  seeds: [0, 1, 2].flatMap((which) =>
    Object.values(vectors.messages).map((hex) => joined(which, [[...fromHex(hex)]]))
  ),
  generate: (dice) =>
    joined(dice.below(3), Array.from({ length: 1 + dice.below(4) }, () => message(dice))),
  run: (input) => {
    const state = stateOf(input[0] ?? 0);
    const words: string[] = [];
    let now = 2;
    for (const bytes of messagesIn(input)) {
      const outcome = outcomeOf(["not-decodable"], () => decodeValue(bytes, limits));
      if (outcome.refusal !== undefined) words.push(outcome.refusal);
      else {
        state.receive(id(2), outcome.value, now += 10);
        words.push(readMessage(outcome.value)?.kind ?? "no message");
      }
    }
    state.tick(now + 1_000);
    words.push(`${checkSends(state, input.length)}`);
    checkState(state);
    return words.slice(-4).join();
  },
};

function checkState(state: State): void {
  const { self, members } = state;
  assert.deepEqual([self.nodeId, self.status, self.addr], [id(1), "alive", member(1).addr]);
  assert.ok(self.incarnation <= MAX_INCARNATION, `incarnation ${self.incarnation}`);
  assert.ok(members.length <= limits.maxMembers, `${members.length} members`);
  assert.equal(
    state.instances(OWN.path).find(({ nodeId }) => nodeId === id(1))?.actorId,
    OWN.actorId,
  );
  assert.ok(state.entries().length <= limits.maxRegistryEntries + 1);
}

/** What is sent can be read by those who get it, and does not multiply what was heard. */
function checkSends(state: State, heard: number): number {
  let pieces = 0;
  for (const { message } of state.takeOutgoing()) {
    const read = readMessage(decodeValue(encodeValue(message)));
    assert.deepEqual(sizesOf(read), sizesOf(credible(message)), "not all of it can be read");
    pieces += Object.values(sizesOf(message)).reduce((sum, count) => sum + count, 1);
  }
  assert.ok(pieces <= MOST_TIMES * heard + AND, `${pieces} pieces of news for ${heard} bytes`);
  return Math.floor(Math.log2(pieces + 1));
}

/** Without accusations of the highest incarnation: who is accused of it could not refute them. */
function credible(message: ClusterMessage): ClusterMessage {
  const isRefutable = ({ status, incarnation }: Member) =>
    status === "alive" || incarnation < MAX_INCARNATION;
  const { members } = message;
  const rest = members === undefined
    ? message
    : { ...message, members: members.filter(isRefutable) };
  if (rest.kind !== "summary") return rest;
  return { ...rest, rows: rest.rows.filter(({ member }) => isRefutable(member)) };
}

function sizesOf(message: ClusterMessage | undefined): Record<string, number> {
  const lists = Object.entries(message ?? {}).filter(([, field]) => Array.isArray(field));
  return Object.fromEntries(lists.map(([key, field]) => [key, (field as unknown[]).length]));
}
