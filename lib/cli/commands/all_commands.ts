/** All subcommands of `pulsing`, in the order in which the help lists them. */

import type { Command } from "../command.ts";
import { actors } from "./actors.ts";
import { backup, restore } from "./backup.ts";
import { bench } from "./bench.ts";
import { call } from "./call.ts";
import { calls } from "./calls.ts";
import { dashboard } from "./dashboard.ts";
import { hold, resume } from "./hold.ts";
import { log } from "./log.ts";
import { model } from "./model.ts";
import { entity } from "./entity.ts";
import { queue } from "./queue.ts";
import { router } from "./router.ts";
import { run } from "./run.ts";
import { sql } from "./sql.ts";
import { status } from "./status.ts";
import { top } from "./top.ts";
import { topic } from "./topic.ts";
import { workflow } from "./workflow.ts";

export const COMMANDS: readonly Command[] = [
  status,
  actors,
  call,
  topic,
  queue,
  entity,
  workflow,
  hold,
  resume,
  backup,
  restore,
  top,
  calls,
  log,
  dashboard,
  run,
  router,
  model,
  bench,
  sql,
];
