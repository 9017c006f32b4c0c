import assert from "node:assert/strict";
import {
  type CollectionHead,
  RecordCodec,
  type RecordContent,
} from "../../../lib/services/entity/storage/record_codec.ts";
import { test } from "../../harness.ts";
import * as fc from "../../tools/properties.ts";

const REFS = { attach: () => undefined, detach: () => undefined };
const TIMER = { name: "ring", method: "ring", dueAt: 1, everyMs: undefined, failures: 0 };
const LENGTH = fc.oneof(fc.nat(300), fc.nat(70_000), fc.maxSafeNat());

function listOf(name: string, length: number): CollectionHead {
  return { name, kind: "list", id: `id of ${name}`, first: 0, length };
}

for (const takesViews of [false, true]) {
  test(`a template gives the record of any later length (views: ${takesViews})`, async () => {
    const codec = new RecordCodec(REFS, { takesViews });
    const names = fc.uniqueArray(fc.string({ unit: "binary" }), { minLength: 1, maxLength: 20 });
    const lengths = fc.array(LENGTH, { minLength: 2 });
    await fc.assert(
      fc.property(names, lengths, fc.uint8Array(), ([last, ...others], lengths, state) => {
        const base = { version: 1, state, timers: [], fields: others };
        const heads = others.map((name) => listOf(name, 7));
        const contents = lengths.map((length) => (
          { ...base, collections: [...heads, listOf(last!, length)] }
        ));
        const template = codec.toTemplate(contents[0]!, codec.toRecord(contents[0]!));
        assert.ok(contents.every((content) => template.fits(content)));
        const records = contents.map((content) => codec.toRecord(content, template));
        assert.deepEqual(records, contents.map((content) => codec.toRecord(content)));
      }),
    );
  });
}

test("a template fits no content that differs in more than its last length", () => {
  const codec = new RecordCodec(REFS);
  const first = listOf("first", 1);
  const last = listOf("last", 1);
  const state = codec.encode({});
  const content = { version: 1, state, timers: [], fields: [], collections: [first, last] };
  const template = codec.toTemplate(content, codec.toRecord(content));
  const changes: Partial<RecordContent>[] = [
    { version: 2 },
    { state: codec.encode({ a: 1 }) },
    { timers: [{ ...TIMER, args: state }] },
    { fields: ["a"] },
    { collections: undefined },
    { collections: [last] },
    { collections: [last, first] },
    { collections: [listOf("first", 2), last] },
    ...[{ name: "other" }, { id: "other" }, { first: 1 }, { kind: "map" as const }]
      .map((change) => ({ collections: [first, { ...last, ...change }] })),
  ];
  for (const change of changes) assert.ok(!template.fits({ ...content, ...change }));
});
