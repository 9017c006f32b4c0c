/**
 * What the code that runs a workflow needs of the entity of its run.
 *
 * @module
 */

import type { Envelope } from "../../actor/calls/envelope.ts";
import type { EntityKey } from "../../actor/entity_context.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import type { LogFields } from "../../world/logger.ts";
import type { WorkflowDefinition } from "../workflow_types.ts";
import type { Journal } from "./journal.ts";
import type { Step } from "./step.ts";

/** One run on the node that has its key. */
export interface RunHome {
  readonly services: ServiceHost;
  readonly definition: WorkflowDefinition;
  readonly id: EntityKey;
  /** Such as `run "7" of workflow "refund"`. */
  readonly label: string;
  /** Makes the context for the workflow, or for an attempt. Its payload is the step. */
  envelopeFor(journal: Journal, step?: Step): Envelope;
  warn(message: string, fields?: LogFields): void;
  /** Writes what the journal has gathered. Resolves with `false` if the instance has ended. */
  write(): Promise<boolean>;
}
