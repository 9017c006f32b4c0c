/**
 * How an actor is restarted after a failure, while it keeps its name and waiting messages.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

const Parser = pul.remote(
  class Parser {
    parsed = 0;
    onStart() {
      console.log("a new instance starts");
    }
    onStop(reason: pul.TerminationReason) {
      console.log("an instance ends:", reason);
    }
    parse(text: string) {
      if (text === "?") throw new pul.PulsingBusinessError(400, "no question, please");
      const value: unknown = JSON.parse(text); // throws on bad input
      return `${++this.parsed}: ${JSON.stringify(value)}`;
    }
  },
  { restartPolicy: "on-failure", maxRestarts: 2, minBackoffMs: 10, maxBackoffMs: 100 },
);

await using system = await pul.actorSystem({ logger: pul.silentLogger });
const parser = await Parser.spawn({ system, name: "parser" });
console.log(await parser.parse("[1, 2]"));

// A `PulsingBusinessError` is an answer, not a failure: the actor is not restarted.
await parser.parse("?").catch((error) => console.log("refused:", error.message));
console.log(await parser.parse("[3]"));

// The caller gets the error. The next message is handled by the new instance.
const failed = parser.parse("[oops").catch((error) => console.log("failed:", error.errorName));
const queued = parser.parse("[4]");
await failed;
console.log(await queued);

// It may be restarted twice in a row: the third failure without an answer in between ends it.
// Without `maxRestarts`, no number of failed calls does.
for (const _ of [1, 2, 3]) await parser.parse("").catch(() => console.log("failed again"));
const gone = await parser.parse("[5]").catch((error: unknown) => error);
if (pul.isPulsingError(gone)) {
  console.log("gone:", gone.kind, "because of", gone.cause instanceof Error);
}
