/** The manifest for Kubernetes: what the API server would refuse, and whether its program runs. */

import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Deployment } from "kubernetes-models/apps/v1/Deployment";
import { ConfigMap } from "kubernetes-models/v1/ConfigMap";
import { PodDisruptionBudget } from "kubernetes-models/policy/v1/PodDisruptionBudget";
import { Service } from "kubernetes-models/v1/Service";
import { eventually, mixedTest, test } from "../harness.ts";
import { freePort } from "../transports/loopback.ts";
import { MANIFEST, read, SECRET, startPod, writeProgram } from "./kubernetes_pod.ts";

const MODELS = { ConfigMap, Deployment, PodDisruptionBudget, Service };

/**
 * The fields that Kubernetes does not know, which `kubectl` refuses: its schema never reads them.
 *
 * @throws What is missing, or of a wrong type.
 */
function unknownFields(resource: Service | ConfigMap | Deployment | PodDisruptionBudget): string[] {
  const unread = new Set<string>();
  const watched = (value: unknown, path: string): unknown => {
    if (typeof value !== "object" || value === null) return value;
    const copy: object = Array.isArray(value) ? [] : {};
    for (const [key, inner] of Object.entries(value)) {
      const name = `${path}/${key}`;
      const kept = watched(inner, name);
      unread.add(name);
      Object.defineProperty(copy, key, {
        enumerable: true,
        get: () => (unread.delete(name), kept),
      });
    }
    return copy;
  };
  MODELS[resource.kind].prototype.validate.call(watched(resource, "") as never);
  return [...unread];
}

test("kubernetes: every part of the manifest has the fields of its kind, and no others", () => {
  for (const part of Object.values(read())) assert.deepEqual(unknownFields(part), []);
});

const WRONG = [
  ["containerPort: 7700", 'containerPort: "7700"', /containerPort must be integer/],
  ["image: ", "imag: ", "/spec/template/spec/containers/0/imag"],
  ["readinessProbe:", "readynessProbe:", "/spec/template/spec/containers/0/readynessProbe"],
  ["    matchLabels: { app: pulsing }", "    matchLabels: [app]", /must be object/],
] as const;

for (const [right, wrong, finding] of WRONG) {
  test(`kubernetes: "${wrong.trim()}" would be refused`, () => {
    const { deployment } = read(readFileSync(MANIFEST, "utf8").replace(right, wrong));
    if (typeof finding === "string") assert.ok(unknownFields(deployment).includes(finding));
    else assert.throws(() => unknownFields(deployment), finding);
  });
}

test("kubernetes: what the manifest refers to is there", () => {
  const { service, program, deployment } = read();
  const { selector, template } = deployment.spec!;
  const [container] = template.spec!.containers;
  const { env = [], ports = [], volumeMounts = [], readinessProbe, livenessProbe } = container!;
  const names = env.map(({ name }) => name);
  const valueOf = (name: string) => env.find((variable) => variable.name === name)?.value;
  assert.deepEqual(selector.matchLabels, template.metadata?.labels);
  assert.deepEqual(service.spec?.selector, template.metadata?.labels);
  assert.equal(service.spec?.clusterIP, "None");
  const { port } = service.spec?.ports?.[0] ?? {};
  assert.equal(valueOf("PULSING_SEEDS"), `${service.metadata?.name}:${port}`);
  assert.equal(valueOf("PULSING_ADDR"), `0.0.0.0:${port}`);
  assert.deepEqual(ports.map(({ containerPort }) => containerPort), [port]);
  assert.ok(names.indexOf("POD_IP") < names.indexOf("PULSING_ADVERTISE"), "else it is no text");
  for (const probe of [readinessProbe, livenessProbe]) {
    assert.equal(probe?.httpGet?.port, ports[0]?.name);
  }
  const [volume] = template.spec?.volumes ?? [];
  assert.equal(volume?.configMap?.name, program.metadata?.name);
  assert.equal(volumeMounts[0]?.name, volume?.name);
  assert.ok(
    container?.args?.includes(`${volumeMounts[0]?.mountPath}/${Object.keys(program.data!)}`),
  );
});

test("kubernetes: a pod is not killed before its sleep and its shutdown are over", () => {
  const { program, deployment } = read();
  const { containers, terminationGracePeriodSeconds } = deployment.spec!.template.spec!;
  const shutdown = Number(/shutdownTimeoutMs: (\d+)_000/.exec(program.data!["main.ts"]!)![1]);
  assert.ok(
    containers[0]!.lifecycle!.preStop!.sleep!.seconds + shutdown < terminationGracePeriodSeconds!,
  );
});

async function membersAt(port: number): Promise<number> {
  const headers = { authorization: `Bearer ${SECRET}` };
  const response = await fetch(`http://127.0.0.1:${port}/health`, { headers });
  return (await response.json()).members;
}

async function isReady(port: number): Promise<boolean> {
  const response = await fetch(`http://127.0.0.1:${port}/ready`);
  await response.text();
  return response.ok;
}

for (const runtime of ["deno", "bun"] as const) {
  mixedTest(
    `kubernetes: on ${runtime} two pods join, and leave when they are told to end`,
    async () => {
      const folder = mkdtempSync(join(tmpdir(), "pod-"));
      const script = writeProgram(folder);
      const port = await freePort();
      try {
        await using first = await startPod(runtime, script, port, port);
        await eventually(async () => await membersAt(port) === 1, { timeoutMs: 60_000 });
        const otherPort = await freePort();
        await using second = await startPod(runtime, script, otherPort, port);
        await eventually(async () => await membersAt(port) === 2, { timeoutMs: 60_000 });
        await eventually(() => isReady(otherPort), { timeoutMs: 60_000 });
        second.signal("SIGTERM");
        assert.equal(await second.ended, "with code 143");
        await eventually(async () => await membersAt(port) === 1);
        first.signal("SIGTERM");
        assert.equal(await first.ended, "with code 143");
      } finally {
        rmSync(folder, { recursive: true });
      }
    },
    { needs: ["POSIX signals"], tier: "slow" },
  );
}
