/** A module for `pulsing run` that exports Python classes. */

import * as pul from "../../mod.ts";

type AnyClass = ReturnType<typeof pul.python>;
const file = new URL("served.py", import.meta.url);

export const Model: AnyClass = pul.python(file, "GPUModel");
export const SameModel: AnyClass = Model;
export const Needy: AnyClass = pul.python(file, "Needy", { restartPolicy: "on-failure" });
export const Elsewhere: AnyClass = pul.python(new URL("absent.py", file), "Elsewhere");
export const Spawned: AnyClass = pul.python(file, "Overlapping");
await Spawned.spawn({ name: "own" });
export const Unnamed: AnyClass = pul.python(file, "Generating");
await Unnamed.spawn();
export const Own: AnyClass = pul.python(file, "Loading");
