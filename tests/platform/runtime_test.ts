/** Errors name the real cause: a permission of Deno, an old runtime, or too many open files. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import { isMainScript } from "../../lib/cli/machine/process_terminal.ts";
import {
  checkPermission,
  isMainThread,
  isTestedRuntime,
  oldRuntimeError,
  TESTED_RUNTIMES,
} from "../../lib/base/platform/runtime.ts";
import { TESTED_VERSIONS } from "../../lib/testing/processes/child_process.ts";
import * as pul from "../../mod.ts";
import { runtime, test } from "../harness.ts";
import { startScript } from "../tools/other_runtime.ts";
import { ROOT } from "../tools/source_file.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { pretendUserAgent } from "../tools/user_agent.ts";

const PROGRAM = fileURLToPath(new URL("./limited_program.ts", import.meta.url));

/** Runs the program, and compares what it prints for each part. Returns its standard error. */
async function expectEnds(
  [command = "", ...args]: readonly string[],
  ends: Readonly<Record<string, RegExp>>,
): Promise<string> {
  await using folder = await temporaryFolder();
  await using peer = await pul.actorSystem({ addr: "127.0.0.1:0", logger: pul.silentLogger });
  const all = [...args, folder.path, peer.addr!, ...Object.keys(ends)];
  const [out, err] = await new Promise<[string, string]>((resolve) =>
    execFile(command, all, { timeout: 120_000 }, (_error, out, err) => resolve([out, err]))
  );
  for (const [part, end] of Object.entries(ends)) {
    assert.match(out.split("\n").find((line) => line.startsWith(`${part}:`)) ?? out + err, end);
  }
  return err;
}

test("oldRuntimeError names the version that is needed, and only for older runtimes", () => {
  const old = { "Bun/1.3.14": "Bun 1.4", "Deno/2.5.7": "Deno 2.9", "Node.js/24": "Node.js 26" };
  for (const [agent, needed] of Object.entries(old)) {
    const { kind, message } = oldRuntimeError("listen", agent)!;
    const state = `it needs ${needed} or later, and this is ${agent.replace("/", " ")}`;
    assert.deepEqual([kind, message], ["unsupported", `Cannot listen: ${state}`]);
  }
  for (const agent of ["Bun/1.4.0", "Bun/1.10.1", "Deno/2.10.0", "Node.js/26", "Other/1", ""]) {
    assert.equal(oldRuntimeError("listen", agent), undefined, agent);
  }
});

test("a runtime that is too old is refused, even if it has all that a start needs", async () => {
  using _old = pretendUserAgent("Deno/2.8.0");
  await assert.rejects(pul.actorSystem(), { kind: "unsupported", message: /needs Deno 2\.9/ });
});

if (runtime === "deno") {
  test("a permission that is granted is not requested, which would slow every later check", () => {
    const { requestSync } = Deno.permissions;
    const requested: unknown[] = [];
    Deno.permissions.requestSync = (permission) => {
      requested.push(permission);
      return requestSync.call(Deno.permissions, permission);
    };
    try {
      checkPermission({ name: "read", path: PROGRAM });
    } finally {
      Deno.permissions.requestSync = requestSync;
    }
    assert.deepEqual(requested, []);
  });
}

test("isTestedRuntime holds for the versions that the tests run on, and for no newer one", () => {
  const { deno, bun, node } = TESTED_VERSIONS;
  const others = readFileSync(`${ROOT}.ci/run`, "utf8").match(/\b(?:bun|node)@[\d.]+/g)!;
  const agents = [
    `Deno/${deno}`,
    ...[`bun@${bun}`, `node@${node}`, ...others].map((name) =>
      name.replace("bun@", "Bun/").replace("node@", "Node.js/")
    ),
  ];
  for (const agent of agents) assert.ok(isTestedRuntime(agent), agent);
  const isRun = (tested: string) => agents.some((agent) => agent.startsWith(`${tested}.`));
  assert.deepEqual(TESTED_RUNTIMES.filter((tested) => !isRun(tested)), []);
  for (const agent of ["Bun/1.6.0", "Bun/1.40.0", "Deno/2.90.0", "Deno/3.0.0", "Node.js/27", ""]) {
    assert.ok(!isTestedRuntime(agent), agent);
  }
});

test("on a runtime like Node 20, starting a system names the version that is needed", async () => {
  const program = new URL("./old_node_program.ts", import.meta.url);
  await using script = await startScript(runtime, program);
  const state = "it needs Node.js 26 or later, and this is Node.js 20.19.0";
  assert.equal(script.line, `unsupported: Cannot start a system: ${state}`);
});

test("isMainScript follows the link that npm makes for a command", async () => {
  await using folder = await temporaryFolder();
  const link = `${folder.path}/pulsing`;
  symlinkSync(fileURLToPath(import.meta.url), link);
  const scripts = [link, PROGRAM, "--version", ""];
  assert.deepEqual(scripts.filter((script) => isMainScript(import.meta.url, script)), [link]);
}, { needs: ["symbolic links"] });

test("without descriptors, sockets and databases say that too many files are open", async () => {
  const run = [process.execPath, "run", ...runtime === "deno" ? ["-A"] : [], PROGRAM];
  const parts = ["node", "dial", "websocket", "entity", "queue"];
  await expectEnds(
    ["sh", "-c", 'ulimit -n 200; exec "$@"', "sh", ...run, "--no-files"],
    Object.fromEntries(parts.map((part) => [part, /too many open files, raise .*ulimit -n/])),
  );
}, { needs: ["sh"] });

if (runtime === "deno") {
  const deno = (...flags: string[]) => [process.execPath, "run", ...flags, PROGRAM];
  const warningsIn = (text: string) => text.split("\n").filter((line) => /PULSING_\*/.test(line));

  test("without permissions, each part names the flag that it needs", async () => {
    await expectEnds(deno("--allow-sys=hostname"), { // without any flag, `execFile` would grant all
      node: /Deno allows no net access .* --allow-net$/,
      lookup: /Deno allows no net access to "localhost", run again with --allow-net/,
      dial: /Deno allows no net access .* --allow-net/,
      websocket: /Deno allows no env access .* --allow-env/,
      queue: /--allow-read --allow-write.*"memory"/,
      entity: /--allow-read --allow-write.*"memory"/,
      torchrun: /Deno hides RANK without --allow-env/,
      ray: /Deno hides RAY_ADDRESS without --allow-env/,
      head: /--allow-net/,
      bootstrap: /--allow-env/,
    });
    await expectEnds(deno("--allow-env", "--allow-read"), {
      websocket: /Deno allows no net access .* --allow-net/,
      queue: /--allow-write/,
      entity: /--allow-write/,
    });
  }, { tier: "slow" });

  test(
    "at a terminal, Deno asks for the network and for files, and never for variables",
    async () => {
      await using folder = await temporaryFolder();
      await using peer = await pul.actorSystem({ addr: "127.0.0.1:0", logger: pul.silentLogger });
      const parts = ["node", "dial", "queue", "worker"];
      const line = [...deno(), folder.path, peer.addr!, ...parts].map((word) => `'${word}'`).join(
        " ",
      );
      const shown = await new Promise<string>((resolve) => {
        const options = { timeout: 120_000, env: { ...process.env, DENO_NO_PROMPT: undefined } };
        const child = execFile("script", ["-qec", line, "/dev/null"], options, (_, out) => {
          clearInterval(typing);
          resolve(out);
        });
        // Deno drops what was typed before it asks.
        const typing = setInterval(() => child.stdin!.write("A\n"), 200);
        child.stdin!.on("error", () => {});
      });
      for (const part of parts) assert.match(shown, new RegExp(`${part}: works`));
      assert.doesNotMatch(shown, /env access/);
    },
    { needs: ["script of util-linux"] },
  );

  test("a node that cannot read PULSING_* runs, and names the flag in one line", async () => {
    const warnings = async (...flags: string[]) =>
      warningsIn(await expectEnds(deno("--allow-net", ...flags), { node: /works/, dial: /works/ }));
    assert.match((await warnings()).join("\n"), /^.*seeds.* --allow-env.*$/);
    assert.equal((await warnings("--allow-env=PULSING_ADDR")).length, 1);
    assert.deepEqual(await warnings("--allow-env=PULSING_*"), []);
  }, { tier: "slow" });
}

test("only the first thread of a process is the main thread", async () => {
  await using folder = await temporaryFolder();
  const module = new URL("../../lib/base/platform/runtime.ts", import.meta.url);
  const path = `${folder.path}/thread.mjs`;
  writeFileSync(
    path,
    `import { parentPort } from "node:worker_threads";
    import { isMainThread } from "${module}";
    parentPort.postMessage(isMainThread());`,
  );
  const thread = new Worker(path);
  const [answer] = await once(thread, "message");
  await thread.terminate();
  assert.deepEqual([isMainThread(), answer], [true, false]);
});

if (runtime === "deno") {
  // A handler in a Web Worker would take SIGTERM, and then end only its own thread.
  test("a Web Worker is not the main thread", async () => {
    const module = new URL("../../lib/base/platform/runtime.ts", import.meta.url);
    const code = `import { isMainThread } from "${module}"; postMessage(isMainThread());`;
    const url = `data:text/javascript,${encodeURIComponent(code)}`;
    const worker = new globalThis.Worker(url, { type: "module" });
    const { data } = await new Promise<MessageEvent>((resolve) => worker.onmessage = resolve);
    worker.terminate();
    assert.equal(data, false);
  });
}
