/** The option `discovery`, and the way to the code behind it. */

import { PulsingRuntimeError } from "../../../base/errors.ts";
import { type Check, check, isObject, isText, secret } from "../../../base/options.ts";
import type { MeetingPoint, Newcomer } from "../meeting_point.ts";

/**
 * The database in which nodes find each other: its URL, or the options of a storage.
 *
 * @category Systems
 */
export type Discovery = string | {
  /** Only PostgreSQL is supported. */
  readonly backend: "postgres";
  /** How to connect to PostgreSQL, as in the `backendOptions` of entities and queues. */
  readonly backendOptions?: Readonly<Record<string, unknown>>;
};

/** The database of `discovery`. Members meet there, and visitors only read it. */
export interface NodeDirectory extends MeetingPoint {
  /** The addresses of the running members. */
  addresses(reader: Pick<Newcomer, "nodeId" | "clock" | "logger" | "signal">): Promise<string[]>;
}

/** Makes the meeting point of a cluster. It is built on the system, so `mod.ts` passes it in. */
type DiscoveryLoader = (discovery: Discovery, cluster: string) => Promise<NodeDirectory>;

/** The check of the option. */
export const DISCOVERY: Check<Discovery> = secret(check(
  'a PostgreSQL URL, or { backend: "postgres", backendOptions }',
  (one) => isText(one) ? isPostgresUrl(one) : isObject(one) && one["backend"] === "postgres",
));

let loader: DiscoveryLoader | undefined;

/** Sets how to load discovery; called once by `mod.ts`. */
export function setDiscoveryLoader(load: DiscoveryLoader): void {
  loader = load;
}

/** Loads the meeting point for a value of the option. */
export async function meetingPointOf(
  discovery: Discovery,
  cluster: string,
): Promise<NodeDirectory> {
  if (loader !== undefined) return await loader(discovery, cluster);
  throw new PulsingRuntimeError('Cannot use "discovery": import "@pulsing/core" first', {
    kind: "unsupported",
  });
}

/** Whether a text begins as the URL of a PostgreSQL database does. */
export function isPostgresUrl(text: string): boolean {
  return /^\s*postgres(?:ql)?:\/\//i.test(text);
}
