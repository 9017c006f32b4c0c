/** A process with one instance of the scripted model. */

import { joinTestCluster } from "../../lib/testing/mod.ts";
import { ScriptedModel } from "./scripted_model.ts";

const system = await joinTestCluster();
await system.spawnClass(ScriptedModel, { name: "llm" });
