/** `pulsing dashboard` */

import { loadOutsideCalls } from "../../world/async_scope.ts";
import { sleep } from "../../world/clock.ts";
import type { Command } from "../command.ts";
import { toned } from "../text/style.ts";

export const dashboard: Command = {
  name: "dashboard",
  usage: "",
  summary: "Serve the live page on 127.0.0.1",
  details: "The page has no login: everybody on this machine can open it, and nobody else.",
  flags: {
    port: { value: "port", short: "p", help: "Default 7790; 0 takes a free one" },
    "allow-calls": { help: "Let the page call actors" },
  },
  examples: {
    "Watch a cluster in the browser": "dashboard --seed 10.0.0.1:7700",
    "Call actors by hand too": "dashboard --allow-calls",
  },
  async run({ args, output, terminal: { clock, signal }, visit }) {
    const { DEFAULT_PORT, servePage } = await loadOutsideCalls(() =>
      import("../../dashboard/own_port.ts")
    );
    const port = args.integer("port", DEFAULT_PORT, 0, 65_535);
    await using visitor = await visit();
    const calls = args.has("allow-calls") && { allow: () => true };
    await using server = await servePage(
      { system: visitor.system, port, ...calls },
      visitor.failure,
    );
    const { url } = server;
    await output.result(
      { url },
      () => [["The live page is at ", toned("accent", url)], [toned("dim", "Ctrl+C stops.")]],
    );
    await sleep(clock, Infinity, signal).catch(() => {}); // the signal is the normal end
  },
};
