/**
 * The node of a command that is a member of its cluster: `run`, `router` and `model`.
 *
 * @module
 */

import { isLoopbackHost, parseHostPort } from "../address.ts";
import { looksLikeUrl } from "../wire/node_url.ts";
import { ActorSystem } from "../system/actor_system.ts";
import type { InitOptions } from "../system/options/init_options.ts";
import { defaultTransport } from "../system/options/named_transports.ts";
import { hostOf } from "../system/services/service_host.ts";
import { sleep } from "../world/clock.ts";
import type { Flags } from "./arguments.ts";
import type { Invocation } from "./command.ts";

const DEFAULT_DRAIN_MS = 60_000;

/** The flags of the commands that serve models, besides `--addr`. */
export const SERVING_FLAGS: Flags = {
  advertise: { value: "address", help: "The address at which other nodes reach this one" },
  drain: { value: "time", help: "How long running answers may take after Ctrl+C; default 60s" },
};

/** `addr` and `advertise`: from the flags, else from the variable, else the usual address. */
export function addressOptions(
  { args, terminal }: Invocation,
  usual: string,
): InitOptions & { readonly addr: string } {
  const addr = args.text("addr") ?? (terminal.environment.get("PULSING_ADDR")?.trim() || usual);
  const advertise = args.text("advertise");
  return { addr, ...(advertise !== undefined && { advertise }) };
}

/** Whether only this machine can reach an address or a URL. */
export function isLocal(address: string): boolean {
  const host = looksLikeUrl(address) ? new URL(address).hostname : parseHostPort(address).host;
  return isLoopbackHost(host === "[::1]" ? "::1" : host);
}

/** Runs a node until Ctrl+C, and then lets its answers finish. */
export async function serveUntilSignal(
  invocation: Invocation,
  options: InitOptions,
  onStart: (system: ActorSystem) => Promise<void>,
): Promise<void> {
  const { args, terminal: { signal } } = invocation;
  const limits = { shutdownTimeoutMs: args.durationMs("drain", DEFAULT_DRAIN_MS) };
  await using system = await ActorSystem.start(
    { ...options, limits },
    defaultTransport,
    undefined,
    signal,
  );
  await onStart(system);
  await untilEnd(invocation, system);
}

/** Waits for Ctrl+C, or for the end of the system. */
export async function untilEnd({ terminal }: Invocation, system: ActorSystem): Promise<void> {
  const end = AbortSignal.any([terminal.signal, hostOf(system).ended]);
  await sleep(terminal.clock, Infinity, end).catch(() => {}); // both are normal ends
}
