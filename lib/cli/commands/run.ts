/** `pulsing run` */

import { actorName } from "../../survey/actor_rows.ts";
import { init, shutdown } from "../../system/global.ts";
import type { InitOptions } from "../../system/options/init_options.ts";
import { untilAborted } from "../../system/services/waiting.ts";
import { sleep } from "../../world/clock.ts";
import type { Command, Invocation } from "../command.ts";
import { clusterOptions, DEFAULT_ADDRESS } from "../cluster_options.ts";
import { hostedPaths, parseSpawn, spawnExports } from "../hosted_actors.ts";
import { addressOptions, untilEnd } from "../member_node.ts";
import { checkModule, importModule } from "../machine/user_module.ts";
import { isWatched, startWatched, watchSources } from "../machine/watched_process.ts";

/** An editor saves a file in several steps. */
const SETTLE_MS = 100;
const MAX_SHOWN_NAMES = 20;

export const run: Command = {
  name: "run",
  usage: "<module…>",
  summary: "Start a node with the actors of your modules",
  details:
    "Each exported remote() class gets one actor: that of the class Counter is named counter. A module can also " +
    "spawn actors itself, and must not call init() with options. The node is a " +
    "member of the cluster. Without seeds it starts a new cluster. Ctrl+C and SIGTERM drain the node.",
  flags: {
    addr: {
      value: "address",
      help:
        `Where to listen; default PULSING_ADDR, else ${DEFAULT_ADDRESS}, or a free local port with seeds`,
    },
    advertise: { value: "address", help: "The address at which other nodes reach this one" },
    spawn: {
      value: "name=Class",
      help: "Spawn only these actors; a JSON list of arguments may follow",
    },
    "no-spawn": { help: "Only register the classes, for other nodes to place actors here" },
    "no-stacks": { help: "Send errors to callers without their stacks" },
    watch: {
      short: "w",
      help: "Restart when a source file changes in a module's folder or its subfolders",
    },
  },
  examples: {
    "Develop an actor": "run counter.ts --watch",
    "Choose names and arguments":
      "run counter.ts --spawn visits=Counter --spawn 'stock=Counter[100]'",
    "Add a node to a cluster":
      "run model.ts --addr 0.0.0.0:7700 --seed 10.0.0.1:7700 --passphrase-file secret",
  },
  async run(invocation) {
    const { args, words, terminal } = invocation;
    words.forEach(checkModule);
    try {
      await (args.has("watch") && !isWatched() ? watch : host)(invocation);
    } catch (error) {
      if (!terminal.signal.aborted) throw error;
    }
  },
};

async function host(invocation: Invocation): Promise<void> {
  const { args, words, output, terminal: { signal } } = invocation;
  const wanted = args.all("spawn").map(parseSpawn);
  await using _node = { [Symbol.asyncDispose]: shutdown };
  const system = await untilAborted(init(await nodeOptions(invocation)), signal);
  const exports: [string, unknown][] = [];
  for (const path of words) {
    exports.push(...Object.entries(await untilAborted(importModule(path), signal)));
  }
  const spawns = args.has("spawn") || args.has("no-spawn") ? wanted : undefined;
  await untilAborted(spawnExports(system, exports, spawns, (text) => output.note(text)), signal);
  const { nodeId, addr = "" } = system;
  const actors = hostedPaths(system);
  const names = actors.length > MAX_SHOWN_NAMES
    ? `${actors.length}`
    : actors.map(actorName).join(", ");
  await output.result({ nodeId, addr, actors }, () => [
    ["Listening on ", { text: addr, tone: "accent" }],
    [`Actors: ${names || "none; export a class made with remote() to get one"}`],
  ]);
  await untilEnd(invocation, system);
}

async function nodeOptions(invocation: Invocation): Promise<InitOptions> {
  const { args, terminal } = invocation;
  const options = await clusterOptions(args, terminal);
  const usual = options.seeds || options.discovery || options.headAddr
    ? "127.0.0.1:0"
    : DEFAULT_ADDRESS;
  return {
    ...options,
    ...addressOptions(invocation, usual),
    sendStacks: !args.has("no-stacks"),
    shutdownOnSignal: false, // the command handles the signals, whatever the variable says
  };
}

async function watch({ words, output, terminal: { clock, signal } }: Invocation): Promise<void> {
  const onExit = () => {
    if (!signal.aborted) output.note("The node has ended. It starts again at the next change.");
  };
  while (!signal.aborted) {
    const change = Promise.withResolvers<string>();
    using _sources = watchSources(words, change.resolve);
    await using _node = startWatched(onExit);
    output.note(`Restarting: ${await untilAborted(change.promise, signal)} has changed.`);
    await sleep(clock, SETTLE_MS, signal);
  }
}
