/**
 * The actor that renders rows, and the script of the processes that it runs in.
 *
 * @module
 */

import * as pul from "@pulsing/core";
import { joinTestCluster } from "@pulsing/core/testing";
import { type Frame, rowOf } from "./fractal.ts";

class RendererActor {
  readonly #frame: Frame;

  constructor(frame: Frame) {
    this.#frame = frame;
  }

  render(row: number): Uint16Array {
    return rowOf(this.#frame, row);
  }
}

/** The actor class; it has the same name on every node. */
export const Renderer: pul.RemoteClass<typeof RendererActor> = pul.remote(RendererActor);

if (import.meta.main) await joinTestCluster({ logger: pul.silentLogger });
