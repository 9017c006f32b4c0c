/** An actor that publishes and listens from wherever it lives. */

import * as pul from "../../mod.ts";

class TalkerActor {
  readonly #heard: unknown[] = [];
  async listen(topic: string): Promise<void> {
    const reader = await pul.context().system.topic.read(topic);
    reader.onMessage((message) => void this.#heard.push(message));
    await reader.start();
  }
  async say(topic: string, message: unknown): Promise<number> {
    const writer = await pul.context().system.topic.write(topic);
    return (await writer.publish(message, { mode: "wait-all" })).delivered;
  }
  async *follow(topic: string): AsyncGenerator<unknown> {
    const { system, signal } = pul.context();
    yield* await system.topic.read(topic, { signal });
  }
  block(durationMs: number): void {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
  }
  heard(): unknown[] {
    return this.#heard;
  }
}

export const Talker: pul.RemoteClass<typeof TalkerActor> = pul.remote(TalkerActor, {
  module: import.meta.url,
});
