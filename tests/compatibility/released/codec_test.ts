/**
 * Today's codec and that of 0.6.0, which has none of its shortcuts, agree on bytes, values
 * and errors. The long form takes some minutes:
 *
 * ```sh
 * deno task test --long tests/compatibility/released/codec_test.ts
 * ```
 */

import assert from "node:assert/strict";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { releaseFolder, test } from "./release.ts";
import { ByteWriter } from "../../../lib/actors/wire/byte_writer.ts";
import * as today from "../../../lib/actors/wire/codec.ts";
import { Ext } from "../../../lib/actors/wire/codec_hooks.ts";
import { Decoder } from "../../../lib/actors/wire/decoder.ts";
import { FastReader } from "../../../lib/actors/wire/fast_reader.ts";
import { ShapeCache } from "../../../lib/actors/wire/shapes.ts";
import { CODEC_LIMITS, type CodecLimits } from "../../../lib/base/codec_limits.ts";
import { Dice } from "../../robustness/fuzz/dice.ts";
import { mutated } from "../../robustness/fuzz/mutations.ts";
import * as fc from "../../tools/properties.ts";
import { repetitions } from "../../tools/test_length.ts";
import { ValueMaker } from "./codec_values.ts";

/** The encoder and the decoder live through a test, so that what an error leaves in them shows. */
interface Codec {
  readonly encoder: today.Encoder;
  readonly decoder: Decoder;
}

const LIMITS: readonly CodecLimits[] = [
  CODEC_LIMITS,
  { ...CODEC_LIMITS, maxDepth: 4 },
  ...[15, 16, 17, 33].map((maxMessageObjects) => ({ ...CODEC_LIMITS, maxMessageObjects })),
];

const SEEDS = fc.noShrink(fc.noBias(fc.nat()));
const RUNS = { numRuns: repetitions({ short: 1_000, long: 40_000 }) };

/** Learns every object, so that it has the shapes of the last values, and is often emptied. */
class EagerCache extends ShapeCache {
  override isTimeToLearn(): boolean {
    return true;
  }
}

test("the encoder gives the bytes and errors of 0.6.0, and reads a value in the same order", async () => {
  const codecs = await codecsByLimits();
  const writer = new ByteWriter();
  fc.assert(
    fc.property(SEEDS, (seed) => {
      assertAgree(chosen(codecs, new Dice(~seed)).slice(0, 2), ({ encoder }) => {
        const maker = new ValueMaker(seed);
        const value = maker.value();
        const outcome = outcomeOf(() => encoder.encode(value, writer));
        return [outcome, writer.take(), maker.reads];
      });
    }),
    RUNS,
  );
});

test("the decoder gives the values and errors of 0.6.0, also for damaged and truncated bytes", async () => {
  const codecs = await codecsByLimits();
  let previous = new Uint8Array(0);
  fc.assert(
    fc.property(SEEDS, (seed) => {
      const dice = new Dice(~seed);
      const whole = bytesOf(new ValueMaker(seed).value());
      const damaged = Array.from({ length: 4 }, () => mutated(whole, dice, previous));
      const inputs = [whole, ...damaged].map((bytes) => ({ bytes, end: bytes.length }));
      // The bytes after the end are still there, as in a socket's buffer.
      const cuts = [dice.below(whole.length), whole.length - 1 - dice.below(10)];
      for (const end of cuts) inputs.push({ bytes: whole, end: Math.max(0, end) });
      for (const { bytes, end } of inputs) {
        const start = dice.below(4);
        const placed = new Uint8Array(1 + start + bytes.length).subarray(1);
        placed.set(bytes, start);
        assertAgree(chosen(codecs, dice), ({ decoder }) => {
          return [outcomeOf(() => decoder.decode(placed, start, start + end)), decoder.objects];
        });
      }
      previous = whole.slice();
    }),
    RUNS,
  );
});

test("strings of any bytes are decoded as in 0.6.0", async () => {
  const [codecs = []] = await codecsByLimits();
  const telling = [0, 0x61, 0x80, 0x9f, 0xa0, 0xbb, 0xbf, 0xc0, 0xc3, 0xe0, 0xed, 0xef, 0xf0, 0xf4];
  fc.assert(
    fc.property(SEEDS, (seed) => {
      const dice = new Dice(seed);
      const length = dice.below(dice.of([4, 16, 32, 200]));
      const text = Array.from({ length }, () => dice.of(telling));
      if (dice.onceIn(10)) text.unshift(0xef, 0xbb, 0xbf); // a byte order mark
      const string = [...text.length < 32 ? [0xa0 | text.length] : [0xd9, text.length], ...text];
      for (const bytes of [Uint8Array.from(string), Uint8Array.of(0x81, ...string, ...string)]) {
        assertAgree(codecs, ({ decoder }) => [decoder.decode(bytes, 0, bytes.length)]);
      }
    }),
    { numRuns: 5 * RUNS.numRuns },
  );
});

/** For each of the limits: the codec of 0.6.0, of a node, of a browser, and an eager one. */
async function codecsByLimits(): Promise<Codec[][]> {
  const path = join(await releaseFolder("0.6.0"), "lib/actors/wire/codec.ts");
  const released: typeof today = await import(pathToFileURL(path).href);
  const shapes = new EagerCache();
  const hooks = { hasValueForms: true, detach: () => undefined, attachRef() {}, attachStream() {} };
  return LIMITS.map((limits) => [
    ...[released, today, { ...today, Decoder }].map((classes) => ({
      encoder: new classes.Encoder(limits, hooks),
      decoder: new classes.Decoder(limits, hooks),
    })),
    {
      encoder: new today.Encoder(limits, hooks),
      decoder: new Decoder(limits, hooks, shapes, new FastReader()),
    },
  ]);
}

function chosen(codecs: readonly Codec[][], dice: Dice): readonly Codec[] {
  return dice.of(dice.onceIn(3) ? codecs : codecs.slice(0, 1));
}

function assertAgree(codecs: readonly Codec[], run: (codec: Codec) => unknown[]): void {
  const [expected, ...others] = codecs.map(run);
  if (expected?.[0] === INSTANCE) return;
  for (const actual of others) assert.deepEqual(actual, expected);
}

/** The outcome for the extension that 0.6.0 does not have. */
const INSTANCE = "an instance";

function outcomeOf(run: () => unknown): unknown {
  try {
    return partsOf(run());
  } catch (error) {
    if (String(error).endsWith(`extension ${Ext.instance} is unknown`)) return INSTANCE;
    return ["thrown", partsOf(error)];
  }
}

/** The bytes of a value, or of a stand-in if it has none. */
function bytesOf(value: unknown): Uint8Array {
  try {
    return today.encodeValue(value, undefined, { hasValueForms: true });
  } catch {
    return today.encodeValue("refused");
  }
}

/** A flat list that also has the order of keys, and which objects are the same. */
function partsOf(value: unknown): unknown[] {
  const numbers = new Map<object, number>();
  const parts: unknown[] = [];
  const add = (part: unknown): unknown => {
    if (typeof part !== "object" || part === null) return parts.push(part);
    if (numbers.has(part)) return parts.push(`object ${numbers.get(part)}`);
    numbers.set(part, numbers.size);
    const content = contentOf(part);
    parts.push(Object.getPrototypeOf(part).constructor.name, content.length);
    return content.forEach(add);
  };
  add(value);
  return parts;
}

function contentOf(value: object): unknown[] {
  const own = Object.entries(value).flat();
  if (value instanceof Error) {
    return [value.name, withoutAdvice(value.message), value.cause, ...own];
  }
  if (value instanceof Date) return [value.getTime()];
  if (value instanceof RegExp) return [String(value)];
  if (value instanceof ArrayBuffer) return [...new Uint8Array(value)];
  if (value instanceof Map) return [...value].flat();
  return value instanceof Set || value instanceof Iterator ? [...value] : own;
}

/** The advice to declare a class is newer than 0.6.0. */
function withoutAdvice(message: string): string {
  return message.replace(", or declare its class with valueClass()", "");
}
