/** The first bytes of a connection. */

import assert from "node:assert/strict";
import { isPulsingError } from "../../../lib/base/errors.ts";
import { judge } from "../../../lib/actors/link/handshake/compatibility.ts";
import {
  decodeIntroduction,
  decodeRejection,
  encodeIntroduction,
  encodeRejection,
  HandshakeRejected,
  type Introduction,
} from "../../../lib/actors/link/handshake/handshake_messages.ts";
import { VERSION } from "../../../lib/base/version.ts";
import { openLink } from "../../../lib/actors/link/handshake/link_opening.ts";
import { ManualClock } from "../../../lib/testing/mod.ts";
import { memory, MemoryNetwork } from "../../../transports/memory.ts";
import { encodeValue } from "../../../lib/actors/wire/codec.ts";
import { MAGIC } from "../../../lib/actors/wire/frame.ts";
import { proofsWith } from "../../link/proofs.ts";
import { rawFrame } from "../hostile/raw_peer.ts";
import { BareNode } from "../leak/bare_node.ts";
import vectors from "../../compatibility/vectors/handshake.json" with { type: "json" };
import type { Dice } from "./dice.ts";
import { FakeConnection, PIECES } from "./fake_connection.ts";
import { describe, fromHex, outcomeOf, type Target, wordsOf } from "./target.ts";
import { frame, value } from "./wire_bytes.ts";

const clock = new ManualClock();
const node = new BareNode({ clock, transport: memory(new MemoryNetwork(clock)) });
const PROOFS = proofsWith(new Uint8Array(32).fill(1));

/** Bytes that a stranger may make a node write. */
const MOST_WRITTEN = 6_000;

const OURS: Introduction = {
  release: VERSION,
  cluster: "pulsing",
  nodeId: "00000001".repeat(4),
  incarnation: 3,
  addr: "10.0.0.1:1",
  window: { items: 4, bytes: 100 },
  isOnlyLink: false,
};

const HEX = /^[0-9a-f]+$/;
const golden = Object.values(vectors).filter((hex): hex is string =>
  typeof hex === "string" && HEX.test(hex)
);

/** A record as nodes write them, with some fields that are not. */
function record(dice: Dice): Uint8Array | number[] {
  if (dice.onceIn(4)) return value(dice);
  const more = { expects: "0".repeat(32), seenAs: "10.0.0.1", role: "head", message: "m" };
  const rest = { reason: dice.of(["dead", "duplicate", "busy", "new"]), nonce: new Uint8Array(32) };
  const said: Record<string, unknown> = { ...OURS, address: OURS.addr, ...more, ...rest };
  for (const field of Object.keys(said)) {
    if (dice.onceIn(4)) delete said[field];
    else if (dice.onceIn(12)) said[field] = dice.of(ODD)(dice);
  }
  return encodeValue(said);
}

const ODD: readonly ((dice: Dice) => unknown)[] = [
  (dice) => dice.number(),
  (dice) => -dice.number(),
  (dice) => "x".repeat(dice.number() % 400),
  (dice) => dice.bytes(dice.below(40)),
  (dice) => Uint8Array.from(dice.bytes(dice.of([0, 31, 32, 33]))),
  (dice) => ({ oldest: dice.number(), newest: dice.number(), items: dice.number(), bytes: -1 }),
  () => ({ toString: 1, valueOf: 1, length: -1 }),
  () => [[], null, NaN],
];

/** Introductions and rejections as records; the first byte says which. */
export const recordTarget: Target = {
  name: "handshake record",
  promise: "a record that is written as it was read and can be judged, or a typed error",
  seeds: [...golden].flatMap((hex) => {
    const bytes = fromHex(hex);
    const body = bytes.subarray(bytes[0] === MAGIC[0] ? MAGIC.length + 5 : 5);
    return [0, 1].map((which) => Uint8Array.of(which, ...body));
  }),
  generate: (dice) => Uint8Array.from([dice.below(2), ...record(dice)]),
  run: (input) => {
    const kinds = ["handshake-failed"] as const;
    const body = input.subarray(1);
    if ((input[0] ?? 0) % 2 === 0) {
      const outcome = outcomeOf(kinds, () => decodeIntroduction(body));
      if (outcome.refusal !== undefined) return outcome.refusal;
      const said = outcome.value;
      assert.deepEqual(decodeIntroduction(encodeIntroduction(said)), said);
      return `introduction ${judge(said, OURS)?.reason} ${judge(OURS, said)?.reason}`;
    }
    const outcome = outcomeOf(kinds, () => decodeRejection(body));
    if (outcome.refusal !== undefined) return outcome.refusal;
    assert.deepEqual(decodeRejection(encodeRejection(outcome.value)), outcome.value);
    return "rejection";
  },
};

function reasonOf({ reason }: HandshakeRejected): string {
  return `rejected: ${REASONS.includes(reason) ? reason : "otherwise"}`;
}

const REASONS: readonly string[] = [
  ...[
    "version",
    "protocol",
    "cluster",
    "passphrase",
    "certificate",
    "self",
    "other-node",
    "duplicate",
  ],
  ...["busy", "shutdown", "dead", "taken"],
];

/** Whole openings; the first byte says who has dialled, whether there is a passphrase, and the pieces. */
export const openingTarget: Target = {
  name: "opening",
  promise: "a link or a typed error, no timer left, and little said to strangers",
  seeds: golden.flatMap((hex) => [0, 1, 2, 3].map((mode) => Uint8Array.of(mode, ...fromHex(hex)))),
  generate: (dice) => {
    const said = { ...OURS, nodeId: "00000002".repeat(4), cluster: dice.of(["pulsing", "leak"]) };
    const nonce = dice.onceIn(2) ? { nonce: new Uint8Array(32) } : {};
    const hello = rawFrame(dice.of([1, 2]), encodeIntroduction({ ...said, ...nonce }));
    const rest = Array.from({ length: dice.below(3) }, () => frame(dice)).flat();
    const magic = dice.onceIn(2) ? MAGIC : [];
    return Uint8Array.from([dice.below(256), ...magic, ...hello, ...rest]);
  },
  run: async (input) => {
    const mode = input[0] ?? 0;
    const proofs = (mode & 2) === 0 ? undefined : PROOFS;
    const connection = new FakeConnection();
    const { signal } = new AbortController();
    const opening = openLink({
      host: { ...node.host, proofs, onDown: () => {}, onControl: () => {} },
      connection,
      isDialler: (mode & 1) === 1,
      introduction: proofs === undefined ? OURS : { ...OURS, nonce: new Uint8Array(32) },
      signal,
      refuseHello: () => undefined,
      refuseLink: () => undefined,
      hasOtherLinks: () => false,
      onUp: () => {},
      onEnded: () => {},
    }).then((link) => `a link to ${link.peer.cluster === OURS.cluster}`, (error: unknown) => {
      assert.ok(isPulsingError(error), `an untyped error: ${describe(error)}`);
      assert.ok(
        ["handshake-failed", "node-unreachable"].includes(error.kind),
        `${error.kind}: ${error.message}`,
      );
      // What a rejection says is the peer's text.
      return error instanceof HandshakeRejected ? reasonOf(error) : wordsOf(error.message);
    });
    connection.bring(input.subarray(1), PIECES[(mode >> 2) % PIECES.length] ?? 1);
    await clock.settle();
    connection.abort();
    await clock.settle();
    const outcome = await opening;
    if (!outcome.startsWith("a link")) assert.ok(connection.written < MOST_WRITTEN);
    assert.equal(clock.pendingTimers, 0, "a timer is left");
    return outcome;
  },
};
