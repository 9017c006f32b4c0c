/** Texts that were cut inside an emoji, matches of a pattern, and errors with their own fields. */

import assert from "node:assert/strict";
import type { StoredMap } from "../../../../mod.ts";
import { pul } from "../../released/package.ts";
import { assertCalls, reach, type Scene, type Stage, statusOf } from "../scene.ts";

const CUT = "Hi 😀".slice(0, -1);
/** The codec writes short and long texts in different ways. */
const TEXTS = { [CUT]: ["😀".slice(1), CUT.repeat(40)] };

interface Note {
  readonly texts: unknown;
  readonly match: RegExpExecArray;
  readonly error: Error & { readonly status: number };
}

class Pad {
  state: { note?: Note } = {};
  notes: StoredMap<Note> = pul.storedMap();

  write(note: Note): void {
    this.state.note = note;
    this.notes.set("note", note);
  }
  async read(): Promise<Note[]> {
    return [this.state.note!, (await this.notes.get("note"))!];
  }
}

export function declare(stage: Stage): Scene {
  const { system: { queue }, storage, place, calls } = stage;
  const pad = pul.entity(Pad, { ...place, name: "Pad" }).at(CUT);
  const copy = pul.workflow("copy", async (run, given: Note) => {
    const made = await run.step(CUT, () => calls.push("copy") > 0 ? given : undefined);
    await run.waitFor("go");
    return [given, made!];
  }, place).at(CUT);
  const openQueue = () => queue.write("texts", { ...storage, numBuckets: 1 });

  return {
    async write() {
      const error = Object.assign(new Error(CUT), { status: 429 });
      const note = { texts: TEXTS, match: /(?<id>\d+)/.exec("order 42")!, error };
      await pad.write(note);
      await copy.start(note);
      await reach(copy, "waiting");
      await using writer = await openQueue();
      await writer.put(TEXTS);
    },

    read: () => statusOf(copy),

    async finish() {
      await copy.send("go");
      for (const { texts, match, error } of [...await pad.read(), ...await copy.result()]) {
        assert.deepEqual([texts, error.message, error.status], [TEXTS, CUT, 429]);
        assert.deepEqual([match[0], match.index, match.groups!.id], ["42", 6, "42"]);
      }
      await using _writer = await openQueue();
      await using reader = await queue.read("texts");
      assert.deepEqual(await reader.get({ wait: true }), [TEXTS]);
      assertCalls(stage, []);
    },
  };
}
