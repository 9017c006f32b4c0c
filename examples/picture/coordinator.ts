/**
 * Distributes the rows of a picture over the processes of a cluster.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import type { ProcessCluster } from "@pulsing/core/testing";
import type { Frame } from "./fractal.ts";
import { Picture } from "./picture.ts";
import { Renderer } from "./renderer.ts";

/**
 * Renders each row on a free process. The pool gives the rows of a lost process to the others.
 *
 * @param mustKill Whether one process is killed when half of the rows are there.
 */
export async function renderOnCluster(
  cluster: ProcessCluster,
  frame: Frame,
  mustKill: boolean,
): Promise<Picture> {
  const picture = new Picture(frame);
  const { system } = cluster;
  await using pool = await Renderer.pool({ system, placement: "remote", args: [frame] });
  const rows = Array(frame.height).keys();
  for await (const steps of pool.$map(rows, (renderer, row) => renderer.render(row))) {
    picture.set(picture.rowCount, steps);
    if (mustKill && picture.rowCount === Math.floor(frame.height / 2)) {
      console.log("half of the rows are there: kill -9 node 2 (bun)");
      await cluster.kill(2);
    }
  }
  return picture;
}
