/** Reads the environment variables with which torchrun tells a process about its run. */

import { formatHostPort, isLoopbackHost } from "../../../base/address.ts";
import { type Environment, hintIfHidden } from "../../../base/platform/environment.ts";
import { PulsingRuntimeError } from "../../../base/errors.ts";

/** What torchrun tells a process about itself and its run. */
export interface TorchrunSettings {
  /** The id of the run. It is the same for all its processes, also after a restart. */
  readonly runId: string;
  /** The number of the process, from 0. The others join through rank 0. */
  readonly rank: number;
  /** `host:port` on the machine of rank 0. All processes get the same. */
  readonly master: string;
  /** The host part of `master`. */
  readonly masterHost: string;
  /** The port part of `master`. */
  readonly masterPort: number;
  /** Whether torchrun's store listens at `master`. Otherwise the port is free for rank 0. */
  readonly hasStore: boolean;
  /** Whether all processes are on the same machine. */
  readonly isOneMachine: boolean;
}

/** The variables that torchrun sets. Other launchers of PyTorch set all but the last one. */
const VARIABLES = ["RANK", "WORLD_SIZE", "MASTER_ADDR", "MASTER_PORT", "TORCHELASTIC_RUN_ID"];

/** Whether torchrun has started this process. It looks only at environment variables. */
export function isInsideTorchrun(environment: Environment): boolean {
  return VARIABLES.every((name) => textOf(environment, name) !== "");
}

/**
 * Reads the settings of this process.
 *
 * @throws {PulsingRuntimeError} Kind `"unsupported"`: a variable is missing or malformed. The
 * message tells which one.
 */
export function readTorchrunSettings(environment: Environment): TorchrunSettings {
  const missing = VARIABLES.find((name) => textOf(environment, name) === "");
  if (missing !== undefined) {
    const hint = hintIfHidden(environment, missing);
    throw notInside(`${missing} is not set, which torchrun does${hint}`);
  }
  const masterHost = textOf(environment, "MASTER_ADDR");
  const masterPort = numberOf(environment, "MASTER_PORT", 65_535);
  const worldSize = numberOf(environment, "WORLD_SIZE");
  const localSize = textOf(environment, "LOCAL_WORLD_SIZE");
  return {
    runId: textOf(environment, "TORCHELASTIC_RUN_ID"),
    rank: numberOf(environment, "RANK"),
    master: formatHostPort({ host: masterHost, port: masterPort }),
    masterHost,
    masterPort,
    hasStore: textOf(environment, "TORCHELASTIC_USE_AGENT_STORE") === "True",
    // With a loopback address all processes are on one machine, even if it has several agents.
    isOneMachine: isLoopbackHost(masterHost) || localSize === String(worldSize),
  };
}

function textOf(environment: Environment, name: string): string {
  return environment.get(name)?.trim() ?? "";
}

function numberOf(environment: Environment, name: string, highest = 2 ** 31): number {
  const text = textOf(environment, name);
  const value = Number(text);
  if (/^\d+$/.test(text) && value <= highest) return value;
  throw notInside(`${name} is "${text}" and not a number up to ${highest}`);
}

function notInside(reason: string): PulsingRuntimeError {
  return new PulsingRuntimeError(`Cannot start inside torchrun: ${reason}`, {
    kind: "unsupported",
  });
}
