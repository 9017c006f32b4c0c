import assert from "node:assert/strict";
import { EventStream } from "../../../lib/openai/event_stream.ts";
import { eventually, test } from "../../harness.ts";

test("event stream: a writer that begins to wait after the client has read on is not forgotten", async () => {
  for (let lag = 0; lag < 8; lag++) {
    const stream = new EventStream(() => {});
    const reader = stream.response.body!.getReader();
    const first = reader.read();
    stream.write("a");
    await first;
    const second = reader.read();
    for (let tick = 0; tick < lag; tick++) await undefined;
    let isWanted = false;
    void stream.wanted().then(() => isWanted = true);
    await eventually(() => isWanted);
    stream.close("b");
    assert.equal(new TextDecoder().decode((await second).value), "b");
  }
});
