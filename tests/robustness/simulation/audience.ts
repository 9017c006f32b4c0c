/** Writers and readers of one topic, of which each message is counted. */

import assert from "node:assert/strict";
import { sleep } from "../../../lib/base/platform/clock.ts";
import type { TopicReader } from "../../../mod.ts";
import type { Trial } from "./trial.ts";

/** The writer, and the number of the message among its own. */
type Said = readonly [writer: string, count: number];

/** How long after the last fault everything has arrived, in milliseconds. */
const ARRIVES_WITHIN_MS = 40_000;

/** A writer that goes on until it is told to stop, or its node ends. */
interface Speaker {
  readonly index: number;
  /** Messages that were published. */
  count: number;
  isSpeaking: boolean;
  readonly over: Promise<void>;
}

/** Everybody who writes or reads a topic in a trial. */
export class Audience {
  readonly topic: string;
  readonly #trial: Trial;
  readonly #speakers = new Map<string, Speaker>();
  /** What the readers got that are there from the beginning on, by their nodes. */
  readonly #heard = new Map<number, Said[]>();
  readonly #readers: TopicReader[] = [];
  /** Messages that all had to hear at once. */
  #calls = 0;

  constructor(trial: Trial, topic = "news") {
    this.#trial = trial;
    this.topic = topic;
  }

  /** Starts a reader on a node. */
  async listen(index: number): Promise<void> {
    const heard: Said[] = [];
    const reader = await this.#trial.system(index).topic.read<Said>(this.topic);
    reader.onMessage((said) => void heard.push(said));
    reader.onEvicted((error) => assert.fail(error));
    await this.#trial.cluster.run(reader.start());
    this.#heard.set(index, heard);
    this.#readers.push(reader);
  }

  /** What is heard on a node does not count any more. */
  forget(index: number): void {
    this.#heard.delete(index);
    for (const [name, speaker] of this.#speakers) {
      if (speaker.index === index) this.#speakers.delete(name);
    }
  }

  /** Starts a writer on a node; it awaits each message, then waits for up to so long. */
  speak(index: number, pauseMs: number): void {
    const name = `${index}-${this.#speakers.size}`;
    const clock = this.#trial.clock(index);
    const speaker = { index, count: 0, isSpeaking: true };
    const speak = async () => {
      const writer = await this.#trial.system(index).topic.write<Said>(this.topic);
      while (speaker.isSpeaking) {
        await writer.publish([name, speaker.count + 1], { timeoutMs: ARRIVES_WITHIN_MS });
        speaker.count++;
        await sleep(clock, this.#trial.int(1, pauseMs));
      }
    };
    const over = speak();
    over.catch(() => {}); // when its node ends nobody waits for it
    this.#speakers.set(name, Object.assign(speaker, { over }));
  }

  /** Ends all writers that are left, and waits until they have. */
  async silence(): Promise<void> {
    const speakers = [...this.#speakers.values()];
    for (const speaker of speakers) speaker.isSpeaking = false;
    await this.#trial.cluster.run(Promise.all(speakers.map(({ over }) => over)));
  }

  /** Everybody has heard everything, once and in the order of each writer. */
  async assertHeardAll(): Promise<void> {
    const { cluster } = this.#trial;
    await this.silence();
    const end = cluster.now() + ARRIVES_WITHIN_MS;
    while (this.#missing().length > 0 && cluster.now() < end) await cluster.advance(100);
    assert.deepEqual(this.#missing(), []);
    this.assertInOrder();
  }

  /** Nobody has heard anything twice, or a writer's messages in another order. */
  assertInOrder(): void {
    for (const [index, heard] of this.#heard) {
      const last = new Map<string, number>();
      for (const [writer, count] of heard) {
        const before = last.get(writer) ?? 0;
        assert.ok(count > before, `node ${index} heard ${count} of ${writer} after ${before}`);
        last.set(writer, count);
      }
    }
  }

  /** Everybody hears what is published now. */
  async assertConnected(): Promise<void> {
    for (const index of this.#trial.running) await this.assertHeardFrom(index);
  }

  /** Everybody hears what a node publishes now. */
  async assertHeardFrom(index: number): Promise<void> {
    const writer = await this.#trial.system(index).topic.write<Said>(this.topic);
    const options = { mode: "wait-all", timeoutMs: ARRIVES_WITHIN_MS } as const;
    const said = [`call-${index}`, ++this.#calls] as const;
    const result = await this.#trial.cluster.run(writer.publish(said, options));
    const { size } = this.#heard;
    assert.equal(result.delivered, size, `from node ${index}: ${JSON.stringify(result)}`);
  }

  /** What has not been heard, in words. */
  #missing(): readonly string[] {
    const missing: string[] = [];
    for (const [index, heard] of this.#heard) {
      for (const [name, { count }] of this.#speakers) {
        const counts = new Set(heard.filter(([writer]) => writer === name).map(([, one]) => one));
        const lost = Array.from({ length: count }, (_, at) => at + 1).filter((one) =>
          !counts.has(one)
        );
        if (lost.length > 0) missing.push(`node ${index} misses ${lost.join(",")} of ${name}`);
      }
    }
    return missing;
  }
}
