/** Which actors `run` spawns of the classes that its modules export. */

import type { ActorClass } from "../actor/classes/proxy.ts";
import { definitionNamed, definitionOf } from "../actor/classes/remote_class.ts";
import { SYSTEM_NAMESPACE } from "../address.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import { parseValue } from "./arguments.ts";
import { CommandError } from "./exit_codes.ts";

/** One actor to spawn. */
export interface Spawn {
  readonly name: string;
  /** The name under which its class is exported. */
  readonly exported: string;
  readonly args: unknown[];
}

/** Reads `name=Class` or `name=Class[arguments]`. */
export function parseSpawn(text: string): Spawn {
  const [, name, exported, list = "[]"] = /^([^=]+)=([^[]+)(\[.*)?$/s.exec(text) ?? [];
  const args = parseValue(list);
  if (name && exported && Array.isArray(args)) return { name, exported, args };
  throw new CommandError(
    "usage",
    `Cannot spawn "${text}": expected name=Class or name=Class[arguments]`,
  );
}

/**
 * Spawns the wanted actors, one after another.
 *
 * @param wanted By default one of each class that needs no arguments and has no named actor here.
 */
export async function spawnExports(
  system: ActorSystem,
  exports: readonly (readonly [string, unknown])[],
  wanted: readonly Spawn[] | undefined,
  note: (text: string) => void,
): Promise<void> {
  const classes = classesIn(exports);
  for (const { name, exported, args } of wanted ?? usualSpawns(system, classes, note)) {
    const cls = classes.get(exported);
    const known = [...classes.keys()].join(", ") || "none";
    if (cls === undefined) {
      throw new CommandError(
        "usage",
        `Cannot spawn "${exported}": the exported classes are ${known}`,
      );
    }
    await system.spawnClass(cls, { name, args });
  }
}

/** The public names of the user's actors on this node. */
export function hostedPaths(system: ActorSystem): readonly string[] {
  return hosted(system).map(({ path }) => path).filter((path) =>
    !path.startsWith(`${SYSTEM_NAMESPACE}/`)
  );
}

function hosted(system: ActorSystem): readonly { path: string; className?: string }[] {
  return system.allNamedActors()
    .flatMap(({ path, instances }) => instances.map((instance) => ({ path, ...instance })))
    .filter(({ nodeId }) => nodeId === system.nodeId);
}

function* usualSpawns(
  system: ActorSystem,
  classes: ReadonlyMap<string, ActorClass>,
  note: (text: string) => void,
): Generator<Spawn> {
  for (const [exported, cls] of classes) {
    if (hosted(system).some(({ className }) => className === definitionOf(cls).name)) continue;
    const name = exported.replace(/^[A-Z]+(?![a-z])|^[A-Z]/, (start) => start.toLowerCase());
    if (cls.length === 0) {
      yield { name, exported, args: [] };
    } else {
      const flag = `--spawn '${name}=${exported}[…]'`;
      note(`${exported} is not spawned, since it takes arguments: use ${flag}.`);
    }
  }
}

function classesIn(
  exports: readonly (readonly [string, unknown])[],
): ReadonlyMap<string, ActorClass> {
  const classes = new Map<string, ActorClass>();
  for (const [key, value] of exports) {
    if (!isRemoteClass(value)) continue;
    const { name } = definitionOf(value);
    if (definitionNamed(name)?.cls !== value) {
      const why = definitionNamed(name)
        ? "another class has the same name"
        : "its module imports another copy of the package, run the command of that copy";
      throw new CommandError("usage", `Cannot host "${name}": ${why}`);
    }
    classes.set(key === "default" ? name : key, value);
  }
  return classes;
}

function isRemoteClass(value: unknown): value is ActorClass {
  return typeof value === "function" && Object.hasOwn(value, "spawn") &&
    Object.hasOwn(value, "resolve");
}
