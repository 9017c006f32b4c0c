/**
 * The ways to install the package, and what must work after each.
 *
 * Deno itself installs neither tarballs nor git URLs. There it uses what npm has installed.
 *
 * @module
 */

import { renameSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import process from "node:process";
import config from "../../deno.json" with { type: "json" };
import type { Checks } from "./checks.ts";
import type { Command, Project } from "./project.ts";
import { BUN, DENO, NODE, type Source, type Sources } from "./sources.ts";

/** One way to install the package, on one runtime. */
export interface Way {
  readonly name: string;
  /** What `--short` runs of it: all parts, the few that depend most on the way, or nothing. */
  readonly short: "all" | "few" | "none";
  check(sources: Sources, checks: Checks): Promise<void>;
}

const JSR = `jsr:${config.name}@${config.version}`;

const RUN = { Deno: [DENO, "run", "-q", "-A"], Bun: [BUN], Node: [NODE] } as const;

const ESBUILD: Command = [
  "npx",
  ...["-y", "esbuild@0.28.2", "--bundle", "--format=esm", "--platform=node"],
  // Every ES module of esbuild needs this if it contains CommonJS packages, here ws and pg.
  '--banner:js=const require = process.getBuiltinModule("module").createRequire(import.meta.url);',
];

const PROBE_TEST = `import { parts } from "./probe.ts";
for (const name of Deno.args) {
  Deno.test(name, () => parts[name]().then(() => console.log("OK    " + name)));
}`;

/** Deno's own ways. */
const OF_DENO: readonly Way[] = [{
  name: "jsr, one file, cached and then offline, on Deno",
  short: "all",
  async check(sources, checks) {
    const project = sources.project({}, JSR); // the first way, so the cache is empty
    await project.run(DENO, "cache", "probe.ts");
    await checks.probe(project, [...RUN.Deno, "--cached-only", "probe.ts"]);
    await checks.succeeds("local actors need no permission", project, [DENO, "run", "hello.ts"]);
  },
}, {
  name: "jsr, with the permissions of the manual, on Deno",
  short: "none",
  async check(sources, checks) {
    const allowed = ["--allow-net", "--allow-env", "--allow-read", "--allow-write"];
    const command: Command = [DENO, "run", "-q", ...allowed, "probe.ts"];
    await checks.probe(sources.project({}, JSR), command, ["processes", "blocking job"]);
  },
}, {
  name: "jsr, deno add and deno test",
  short: "few",
  async check(sources, checks) {
    const project = sources.project({ "deno.json": {}, "probe_test.ts": PROBE_TEST });
    await project.run(DENO, "add", `jsr:${config.name}`);
    await checks.probe(project, [DENO, "test", "-A", "--no-check", "--"]);
    await checks.commandLine(project, [...RUN.Deno, `jsr:${config.name}/cli`], config.name);
  },
}, {
  name: "jsr, deno add with node_modules and vendor",
  short: "none",
  async check(sources, checks) {
    const project = sources.project({ "deno.json": { nodeModulesDir: "auto", vendor: true } });
    await project.run(DENO, "add", `jsr:${config.name}`);
    await checks.probe(project, [...RUN.Deno, "probe.ts"]);
  },
}, {
  name: "jsr, deno compile",
  short: "few",
  async check(sources, checks) {
    if (process.env.DENORT_BIN === undefined) {
      return checks.note("SKIP", "set DENORT_BIN to the denort of this version of Deno");
    }
    const [project, elsewhere] = [sources.project({}, JSR), sources.empty()];
    const program = join(elsewhere.path, "probe");
    await project.run(DENO, "compile", "-A", "--no-check", "-o", program, "probe.ts");
    renameSync(project.path, `${project.path} gone`);
    // A compiled program has no script for other processes.
    await checks.probe(elsewhere.with({ DENO_DIR: elsewhere.path }), [program], [
      "processes",
      "blocking job",
    ]);
  },
}, {
  name: "path, links, on Deno",
  short: "few",
  async check(sources, checks) {
    const settings = { imports: { [config.name]: JSR }, links: [sources.checkout().path] };
    const project = sources.project({ "deno.json": settings });
    const JSR_URL = `${sources.registry.url}nothing/`;
    await checks.probe(project.with({ JSR_URL }), [...RUN.Deno, "probe.ts"]);
  },
}];

/** All ways to run the package, in the order in which they are checked. */
export const WAYS: readonly Way[] = [
  ...OF_DENO,
  installed("jsr", "Bun", "all"),
  installed("jsr", "Node", "all"),
  installed("jsr", "Deno", "none"),
  installed("tarball", "Bun", "none"),
  installed("tarball", "Node", "few"),
  installed("tarball", "Deno", "none"),
  installed("git", "Bun", "few"),
  installed("git", "Node", "none"),
  installed("git", "Deno", "none"),
  installed("path", "Bun", "none"),
  installed("path", "Node", "none"),
  bundled("bun build", "Bun", [BUN, "build", "--target=bun"], `--external=${config.name}`),
  bundled("esbuild", "Node", ESBUILD, `--external:${config.name}`),
];

function installed(source: Source, runtime: keyof typeof RUN, short: Way["short"]): Way {
  const manager = runtime === "Bun" ? "bun" : "npm";
  return {
    name: `${source}, ${manager} install, on ${runtime}`,
    short,
    async check(sources, checks) {
      const project = await sources.installed(manager, source);
      await checks.probe(project, [...RUN[runtime], "probe.ts"]);
      if (runtime === "Deno") return; // it runs the command from JSR
      const module = `node_modules/${config.name}/lib/cli/mod.${source === "jsr" ? "js" : "ts"}`;
      const hasBin = source !== "jsr" && runtime === "Node";
      const pulsing: Command = hasBin
        ? [join(project.path, "node_modules/.bin/pulsing")]
        : [...RUN[runtime], module];
      const PATH = `${dirname(NODE)}${delimiter}${process.env.PATH}`;
      await checks.commandLine(project.with({ PATH }), pulsing, config.name);
      if (source === "jsr" && runtime === "Node") await withoutDriver(project, checks);
    },
  };
}

/** Only the backend "postgres" loads its driver. */
async function withoutDriver(project: Project, checks: Checks): Promise<void> {
  const [driver, probe] = [join(project.path, "node_modules/pg"), [NODE, "probe.ts"] as const];
  renameSync(driver, `${driver} gone`);
  try {
    const others: Command = [...probe, "local", "queue sqlite", "entity sqlite"];
    await checks.succeeds("other backends need no driver of PostgreSQL", project, others);
    await checks.advises('needs the package "pg"', project, [...probe, "entity postgres"]);
  } finally {
    renameSync(`${driver} gone`, driver);
  }
}

/** In a bundle everything works but threads. The error of a worker says what makes them work. */
function bundled(name: string, runtime: "Bun" | "Node", bundler: Command, external: string): Way {
  return {
    name: `bundle, ${name}, on ${runtime}`,
    short: "few",
    async check(sources, checks) {
      const project = await sources.installed(runtime === "Bun" ? "bun" : "npm", "jsr");
      const elsewhere = sources.empty();
      await project.run(...bundler, "probe.ts", `--outfile=${join(elsewhere.path, "whole.mjs")}`);
      const whole: Command = [...RUN[runtime], "whole.mjs"];
      await checks.probe(elsewhere, whole, ["worker", "blocking job"]);
      await checks.advises(`mark "${config.name}" as external`, elsewhere, [...whole, "worker"]);
      await project.run(...bundler, "probe.ts", external, "--outfile=own.mjs");
      await checks.probe(project, [...RUN[runtime], "own.mjs"]);
    },
  };
}
