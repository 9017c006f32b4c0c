/**
 * Distributes the rows of a picture over the processes of a cluster.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "../../mod.ts";
import type { ProcessCluster, ProcessNode } from "../../lib/testing/mod.ts";
import type { Frame } from "./fractal.ts";
import { Picture } from "./picture.ts";
import { Renderer } from "./renderer.ts";

/** Rows that a process renders before it is given more. */
const BAND = 10;

/** Rows that somebody still has to render. */
type Band = readonly [from: number, to: number];

/**
 * Gives each process one band after the other. Rows that a lost process has not sent go to the
 * others; those that have arrived are kept.
 *
 * @param mustKill Whether one process is killed when half of the rows are there.
 */
export async function renderOnCluster(
  cluster: ProcessCluster,
  frame: Frame,
  mustKill: boolean,
): Promise<Picture> {
  const picture = new Picture(frame);
  const bands: Band[] = [];
  for (let row = 0; row < frame.height; row += BAND) {
    bands.push([row, Math.min(row + BAND, frame.height)]);
  }
  const renderOn = async ({ index, runtime, nodeId }: ProcessNode) => {
    const options = { system: cluster.system, nodeId, timeoutMs: 10_000 };
    const renderer = await Renderer.resolve("renderer", options);
    for (let band = bands.shift(); band !== undefined; band = bands.shift()) {
      let [next, to] = band;
      try {
        for await (const steps of renderer.render(frame, next, to)) picture.set(next++, steps);
      } catch (error) {
        if (!pul.isPulsingError(error) || !error.retryable) throw error;
        bands.unshift([next, to]);
        return console.log(
          `node ${index} (${runtime}) is lost, "${error.kind}": others do its work`,
        );
      }
      if (mustKill && picture.rowCount > frame.height / 2) {
        mustKill = false;
        console.log("half of the rows are there: kill -9 node 2 (bun)");
        void cluster.kill(2);
      }
    }
  };
  while (picture.rowCount < frame.height) { // again when a process was lost with the last band
    const running = cluster.nodes.filter(({ state }) => state === "running");
    if (running.length === 0) throw new Error("Cannot finish the picture: every process is lost");
    await Promise.all(running.map(renderOn));
  }
  return picture;
}
