/** All scenarios of the simulation, by theme. */

import { CALL_SCENARIOS } from "./call_scenarios.ts";
import { DELIVERY_SCENARIOS } from "./delivery_scenarios.ts";
import { ENTITY_SCENARIOS } from "./entity_scenarios.ts";
import { JOIN_SCENARIOS } from "./join_scenarios.ts";
import { LARGE_SCENARIOS } from "./large_scenarios.ts";
import { NAME_SCENARIOS } from "./name_scenarios.ts";
import { NETWORK_SCENARIOS } from "./network_scenarios.ts";
import { OVERLAP_SCENARIOS } from "./overlap_scenarios.ts";
import { PAUSE_SCENARIOS } from "./pause_scenarios.ts";
import { POOL_SCENARIOS } from "./pool_scenarios.ts";
import { QUEUE_SCENARIOS } from "./queue_scenarios.ts";
import { RATE_LIMIT_SCENARIOS } from "./rate_limit_scenarios.ts";
import { REFUSAL_SCENARIOS } from "./refusal_scenarios.ts";
import type { Scenario } from "./scenario.ts";
import { SCHEDULE_SCENARIOS } from "./schedule_scenarios.ts";
import { TOPIC_SCENARIOS } from "./topic_scenarios.ts";
import { TURN_SCENARIOS } from "./turn_scenarios.ts";
import { WORKFLOW_SCENARIOS } from "./workflow_scenarios.ts";

/** Those of which one seed takes seconds. */
export const LONG_SCENARIOS: readonly Scenario[] = [...SCHEDULE_SCENARIOS, ...LARGE_SCENARIOS];

export const SCENARIOS: readonly Scenario[] = [
  ...NETWORK_SCENARIOS,
  ...PAUSE_SCENARIOS,
  ...REFUSAL_SCENARIOS,
  ...JOIN_SCENARIOS,
  ...NAME_SCENARIOS,
  ...CALL_SCENARIOS,
  ...DELIVERY_SCENARIOS,
  ...POOL_SCENARIOS,
  ...QUEUE_SCENARIOS,
  ...RATE_LIMIT_SCENARIOS,
  ...TOPIC_SCENARIOS,
  ...ENTITY_SCENARIOS,
  ...WORKFLOW_SCENARIOS,
  ...OVERLAP_SCENARIOS,
  ...TURN_SCENARIOS,
  ...LONG_SCENARIOS,
];
