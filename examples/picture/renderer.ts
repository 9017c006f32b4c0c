/**
 * The actor that renders rows, and the script of the processes that it runs in.
 *
 * @module
 */

import * as pul from "../../mod.ts";
import { joinTestCluster } from "../../lib/testing/mod.ts";
import { type Frame, rowOf } from "./fractal.ts";

class RendererActor {
  /** Streams the rows of a band, so that those that have arrived survive a crash. */
  *render(frame: Frame, from: number, to: number): Generator<Uint16Array> {
    for (let row = from; row < to; row++) yield rowOf(frame, row);
  }
}

/** The actor class; it has the same name on every node. */
export const Renderer: pul.RemoteClass<typeof RendererActor> = pul.remote(RendererActor);

if (import.meta.main) {
  const system = await joinTestCluster({ logger: pul.silentLogger });
  await Renderer.spawn({ system, name: "renderer" });
}
