/**
 * Three processes render a picture, one of them is killed half way, and the picture is complete.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";
import * as pul from "@pulsing/core";
import { ProcessCluster } from "@pulsing/core/testing";
import { renderOnCluster } from "./coordinator.ts";
import { type Frame, rowOf } from "./fractal.ts";
import { Picture } from "./picture.ts";

const HELP = `deno run -A examples/picture/main.ts [--out FILE] [--width N] [--no-kill] [--help]

Renders the Mandelbrot set on three processes, two of Deno and one of Bun. One of them is killed
half way and the others do its work. Then one process alone renders the same picture, and the two
are compared.

  --out FILE  where the picture is written, as PNG; mandelbrot.png in the folder for temporary
              files when absent
  --width N   pixels of a row, 2400 when absent
  --no-kill   lets every process live
  --help      shows this text`;

const OPTIONS = {
  "out": { type: "string" },
  "width": { type: "string" },
  "no-kill": { type: "boolean" },
  "help": { type: "boolean", short: "h" },
} as const;

const PREVIEW_COLUMNS = 76;

function renderHere(frame: Frame): Picture {
  const picture = new Picture(frame);
  for (let row = 0; row < frame.height; row++) picture.set(row, rowOf(frame, row));
  return picture;
}

function frameOf(width = "2400"): Frame {
  const pixels = Number(width);
  if (!Number.isInteger(pixels) || pixels < 100 || pixels > 20_000) {
    throw new RangeError(`Cannot use --width ${width}: expected 100 to 20000`);
  }
  const view = { x: -0.74335, y: 0.13125, span: 0.0023, maxSteps: 5_000 };
  return { width: pixels, height: Math.round(pixels / 1.6), ...view };
}

/** Reads the command line. If it is wrong, the process ends with code 2. */
function readSettings() {
  try {
    const { values } = parseArgs({ options: OPTIONS });
    const { help, out = join(tmpdir(), "mandelbrot.png") } = values;
    return { help, out, frame: frameOf(values.width), kills: !values["no-kill"] };
  } catch (error) {
    console.error(`${error}\nSee --help for all options`);
    return process.exit(2);
  }
}

const { help, out, frame, kills } = readSettings();
if (help) {
  console.log(HELP);
} else {
  await using cluster = await ProcessCluster.start({
    script: new URL("./renderer.ts", import.meta.url),
    runtimes: ["deno", "deno", "bun"],
    system: { logger: pul.silentLogger },
  });
  const names = cluster.nodes.map(({ index, runtime }) => `node ${index} (${runtime})`);
  console.log(`the cluster is up: ${names.join(", ")}`);
  const picture = await renderOnCluster(cluster, frame, kills);
  if (!picture.equals(renderHere(frame))) {
    throw new Error("Cannot confirm the picture: pixels differ");
  }

  const hasColours = process.stdout.isTTY && process.env.NO_COLOR === undefined;
  console.log(picture.toText(PREVIEW_COLUMNS, hasColours));
  await writeFile(out, picture.toPng());
  console.log("one process alone renders the same picture");
  console.log(`written to ${out}`);
}
