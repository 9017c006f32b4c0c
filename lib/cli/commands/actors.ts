/** `pulsing actors` */

import { isReachable } from "../../cluster/membership/member.ts";
import { asError } from "../../errors.ts";
import { type ActorRow, isMatch, sortActors } from "../../survey/actor_rows.ts";
import { age } from "../../survey/number_formats.ts";
import { coreOf, findNode } from "../../survey/node_lookup.ts";
import type { ActorSystem } from "../../system/actor_system.ts";
import type { Command, Invocation } from "../command.ts";
import { CommandError } from "../exit_codes.ts";
import { ACTOR_COLUMNS, figure } from "../text/cluster_tables.ts";
import { type Column, table } from "../text/table.ts";

const SORTS = ["name", "mailbox", "inFlight", "restarts"] as const;

const COLUMNS: readonly Column<ActorRow>[] = [
  ...ACTOR_COLUMNS,
  figure("AGE", 6, ({ ageMs }) => ageMs, age),
  { title: "STATE", rank: 6, cell: ({ state }) => state },
];

export const actors: Command = {
  name: "actors",
  usage: "[name]",
  summary: "List the actors of all nodes",
  details:
    "With a name, lists those whose name, key, class or id contains it, and exits with 4 if there are none.",
  flags: {
    node: { value: "node", help: "Only this node: its address, or the start of its id" },
    sort: { value: "by", help: SORTS.join(", ") },
    limit: { value: "n", help: "Only the first n" },
    all: { help: "Include the runtime's own actors, such as the buckets of queues" },
  },
  examples: {
    "Find the fullest mailboxes": "actors --sort mailbox --limit 10",
    "Count the instances of a service": "actors services/llm | jq length",
  },
  async run(invocation) {
    const { args, words: [match = ""], output, visit } = invocation;
    const [sort = "name", limit] = [args.choice("sort", SORTS), args.integer("limit", Infinity)];
    await using visitor = await visit();
    const lists = await listsOf(visitor.system, invocation);
    const isComplete = !lists.includes(undefined);
    const found = lists.flatMap((list) => list ?? []).filter((one) =>
      isMatch(one, { match, runtime: args.has("all") })
    );
    if (found.length === 0 && match !== "" && isComplete) {
      throw new CommandError(
        "not-found",
        `Cannot find "${match}": no name, key, class or id contains it`,
      );
    }
    const rows = sortActors(found, sort).slice(0, limit);
    await output.result(
      rows,
      (width) => rows.length > 0 ? table(COLUMNS, rows, width) : [["No actors."]],
    );
    return isComplete ? "ok" : "failed";
  },
};

/** The actors of each node; `undefined` for a node that does not answer. */
function listsOf(
  system: ActorSystem,
  { args, output, timeoutMs, terminal: { signal } }: Invocation,
): Promise<(readonly ActorRow[] | undefined)[]> {
  const node = args.text("node");
  const only = node && findNode(system, node);
  const members = system.members().filter((one) => only ? one.nodeId === only : isReachable(one));
  const named = system.allNamedActors().flatMap(({ instances }) => instances);
  const metadata = new Map(named.map((one) => [one.actorId, one.metadata]));
  return Promise.all(members.map(async ({ nodeId, addr }) => {
    try {
      const all = await (await coreOf(system, nodeId, { timeoutMs, signal })).actors();
      return all.map((actor) => ({
        ...actor,
        nodeId,
        addr,
        metadata: metadata.get(actor.actorId),
      }));
    } catch (error) {
      signal.throwIfAborted();
      return void output.note(`The actors of ${addr} are missing: ${asError(error).message}`);
    }
  }));
}
