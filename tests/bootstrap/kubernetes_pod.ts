/** Reads the manifest for Kubernetes, and runs its program in processes that stand for pods. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Deployment } from "kubernetes-models/apps/v1/Deployment";
import type { PodDisruptionBudget } from "kubernetes-models/policy/v1/PodDisruptionBudget";
import type { ConfigMap } from "kubernetes-models/v1/ConfigMap";
import type { Service } from "kubernetes-models/v1/Service";
import { parseAllDocuments } from "yaml";
import {
  ChildProcess,
  type Runtime,
  runtimeCommand,
} from "../../lib/testing/processes/child_process.ts";

export const MANIFEST: URL = new URL("../../examples/kubernetes/pulsing.yaml", import.meta.url);
const CONFIG = `--config=${fileURLToPath(new URL("../../deno.json", import.meta.url))}`;

/** The value of all variables that Kubernetes would fill in. */
export const SECRET = "the-secret-of-the-pods-in-this-test";

interface Manifest {
  readonly service: Service;
  readonly program: ConfigMap;
  readonly deployment: Deployment;
  readonly httpService: Service;
  readonly budget: PodDisruptionBudget;
}

export function read(text: string = readFileSync(MANIFEST, "utf8")): Manifest {
  const documents = parseAllDocuments(text, { strict: true, uniqueKeys: true });
  for (const { errors, warnings } of documents) assert.deepEqual([...errors, ...warnings], []);
  const [service, program, deployment, httpService, budget] = documents.map((document) =>
    document.toJS()
  );
  return { service, program, deployment, httpService, budget };
}

/** Writes the program to a folder, with imports of this checkout. */
export function writeProgram(folder: string): URL {
  const script = pathToFileURL(join(folder, "main.ts"));
  const local = (_: string, entry?: string) =>
    new URL(`../../${entry ? `lib${entry}/` : ""}mod.ts`, import.meta.url).href;
  writeFileSync(
    script,
    read().program.data!["main.ts"]!.replace(/jsr:@pulsing\/core@[\d.]+(\/\w+)?/g, local),
  );
  return script;
}

/** Starts the program as a pod does, but for the addresses: all pods of a test have one. */
export async function startPod(
  runtime: Runtime,
  script: URL,
  port: number,
  seedPort: number,
): Promise<ChildProcess> {
  const { deployment } = read();
  const { args = [], env = [] } = deployment.spec!.template.spec!.containers[0]!;
  const { command, args: usual } = await runtimeCommand(runtime);
  const variables = env.map(({ name, value = SECRET }) => [
    name,
    value.replace("$(POD_IP)", "127.0.0.1").replace("pulsing:7700", `127.0.0.1:${seedPort}`)
      .replace("0.0.0.0", "127.0.0.1").replace(/\b7700$/, String(port)),
  ]);
  return new ChildProcess({
    // The packages of the library are those of this project, as long as it comes from here.
    command: { command, args: runtime === "deno" ? [...args.slice(0, -1), CONFIG] : usual },
    script,
    env: Object.fromEntries(variables),
    // deno-lint-ignore no-console -- what went wrong in the program
    onLine: (line, stream) => stream === "stderr" && console.error(line),
  });
}
