/**
 * The facts that an actor returns from its `metadata` hook.
 *
 * @module
 */

import { asActorError } from "../errors.ts";
import type { ActorHooks } from "./actor.ts";
import { hasHook } from "./hooks.ts";

/** Strings by name. */
export type Metadata = Record<string, string>;

/**
 * Calls the `metadata` hook of an actor.
 *
 * @returns A promise when the hook is async.
 * @throws {PulsingActorError} The hook threw, or returned something other than strings by name.
 */
export function metadataOf(
  hooks: ActorHooks | undefined,
  actor: string,
): Metadata | Promise<Metadata> {
  try {
    if (!hasHook(hooks, "metadata")) return {};
    const metadata: unknown = hooks?.metadata?.() ?? {};
    if (!(metadata instanceof Promise)) return checked(metadata, actor);
    return metadata.then((value) => checked(value, actor), (error) => {
      throw asActorError(error, actor);
    });
  } catch (error) {
    throw asActorError(error, actor);
  }
}

function checked(metadata: unknown, actor: string): Metadata {
  if (isStringRecord(metadata)) return { ...metadata };
  const error = new TypeError(
    "Cannot read metadata: expected texts by name; metadata() without parameters is a hook, " +
      "so give an ordinary method another name",
  );
  throw asActorError(error, actor);
}

function isStringRecord(value: unknown): value is Metadata {
  return typeof value === "object" && value !== null && !Array.isArray(value) &&
    Object.values(value).every((text) => typeof text === "string");
}
