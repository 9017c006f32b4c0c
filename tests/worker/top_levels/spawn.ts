/** Starts workers at its top level, which a worker would do without end. */
import { Counter } from "../worker_actors.ts";

await Counter.spawn({ placement: "worker" });
