/** The views (screens) of the dashboard, by their names in the URL. */

import type { ViewLocation } from "../view_location.ts";
import type { View } from "../view.ts";
import { actor } from "./actor.ts";
import { actors } from "./actors.ts";
import { calls } from "./calls.ts";
import { entities } from "./entities.ts";
import { log } from "./log.ts";
import { models } from "./models.ts";
import { overview } from "./overview.ts";
import { queues } from "./queues.ts";
import { workflows } from "./workflows.ts";

export const VIEWS: Readonly<Record<ViewLocation["view"], View>> = {
  overview,
  actors,
  actor,
  calls,
  queues,
  entities,
  workflows,
  models,
  log,
};
