/**
 * Installs the working tree as users install the package, and uses every part of it.
 *
 * ```sh
 * deno task check install
 * ```
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { readCommandLine, runTool, UsageError } from "../../tools/command_line.ts";
import { NatsProcess, whyNoNats } from "../../nats/nats_server.ts";
import { PostgresProcess, whyNoPostgres } from "../../postgres/server.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { Checks } from "./checks.ts";
import { parts } from "./probe.ts";
import { Sources } from "./sources.ts";
import { TYPE_CHECKS } from "./type_checks.ts";
import { WAYS } from "./ways.ts";

const ALL_WAYS = [...WAYS, ...TYPE_CHECKS];

/** One part needs the files of the package, the other one its dependencies. */
const FEW_PARTS = ["worker", "websocket+tls"];

const HELP = `deno task check install [--short] [WORD...]

Installs the package into fresh projects, and prints one line for each part. JSR is played by a
server on the loopback; other packages come from your npm registry. Needs npm, git and tar.

--short  all parts from JSR on each runtime, two parts from each other source
WORD     only the ways that have one of the words in their name:

${ALL_WAYS.map(({ name }) => `  ${name}`).join("\n")}`;

await runTool(async (args) => {
  const options = { short: { type: "boolean" }, help: { type: "boolean" } } as const;
  const { values: { short, help }, positionals: words } = readCommandLine(args, options);
  if (help) {
    console.log(HELP);
    return 0;
  }
  const ways = ALL_WAYS.filter((way) => !short || way.short !== "none")
    .filter(({ name }) => words.length === 0 || words.some((word) => name.includes(word)));
  if (ways.length === 0) throw new UsageError(`Cannot find a way with "${words.join(" ")}"`);

  await using folder = await temporaryFolder();
  await using nats = whyNoNats === undefined ? await NatsProcess.start() : undefined;
  await using postgres = whyNoPostgres === undefined ? await PostgresProcess.start() : undefined;
  await using sources = new Sources(folder.path, {
    ...nats && { PROBE_NATS: nats.address },
    ...postgres && { PROBE_POSTGRES: postgres.url },
  });
  const checks = new Checks();
  for (const way of ways) {
    checks.begin(way.name, short && way.short === "few" ? FEW_PARTS : Object.keys(parts));
    await way.check(sources, checks).catch((error) => checks.note("FAIL", String(error)));
  }
  const { OK, FAIL, SKIP } = checks.counts;
  for (const failure of checks.failures) console.log(`FAILED ${failure}`);
  console.log(`install: ${OK} ok, ${FAIL} failed, ${SKIP} skipped`);
  return FAIL === 0 ? 0 : 1;
});
