/** Inner names that the tests of the releases import from one module, wherever they are today. */

export * from "../../../lib/actors/actor/current_call.ts";
export {
  enterEnvelope as enterTurn,
  leaveEnvelope as leaveTurn,
  runInEnvelope as runAcrossTurns,
} from "../../../lib/actors/actor/current_call.ts";
export { routerOf } from "../../../lib/services/entity/node_entities.ts";
export { followRun, startNew } from "../../../lib/services/workflow/run_handle.ts";
export * from "../../../lib/services/workflow/workflow.ts";
