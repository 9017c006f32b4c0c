/**
 * A picture of the rows that have arrived: as a PNG file, and as a preview in the terminal.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { crc32, deflateSync } from "node:zlib";
import type { Frame } from "./fractal.ts";

type Colour = readonly [red: number, green: number, blue: number];

/** Rows of steps, coloured when they are looked at. */
export class Picture {
  readonly #frame: Frame;
  readonly #rows: Uint16Array[] = [];

  constructor(frame: Frame) {
    this.#frame = frame;
  }

  /** How many rows are there. */
  rowCount = 0;

  /** Takes a row. */
  set(row: number, steps: Uint16Array): void {
    if (this.#rows[row] === undefined) this.rowCount++;
    this.#rows[row] = steps;
  }

  /** Whether two pictures have the same pixels. */
  equals(other: Picture): boolean {
    return this.rowCount === other.rowCount &&
      this.#rows.every((steps, row) => steps.every((step, at) => step === other.#rows[row]?.[at]));
  }

  /** The picture as a PNG file. */
  toPng(): Uint8Array {
    const { width, height } = this.#frame;
    const pixels = Buffer.alloc((1 + width * 3) * height); // each row begins with the filter "none"
    let at = 0;
    for (let row = 0; row < height; row++) {
      at++;
      for (let column = 0; column < width; column++) {
        for (const part of this.#colourAt(row, column)) pixels[at++] = part;
      }
    }
    const header = Buffer.from([0, 0, 0, 0, 0, 0, 0, 0, 8, 2, 0, 0, 0]); // 8 bits, RGB
    header.writeUInt32BE(width, 0);
    header.writeUInt32BE(height, 4);
    const signature = Buffer.from([0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a]);
    const chunks = [chunk("IHDR", header), chunk("IDAT", deflateSync(pixels)), chunk("IEND")];
    return Buffer.concat([signature, ...chunks]);
  }

  /** The picture in so many characters a line; without colours it is drawn in shades. */
  toText(columns: number, hasColours: boolean): string {
    const { width, height } = this.#frame;
    const scale = width / columns;
    const colourAt = (line: number, column: number) =>
      this.#colourAt(Math.floor(line * scale), Math.floor(column * scale));
    const lines: string[] = [];
    for (let line = 0; (line + 1) * scale < height; line += 2) { // a character is twice as high as wide
      let text = "";
      for (let column = 0; column < columns; column++) {
        const [upper, lower] = [colourAt(line, column), colourAt(line + 1, column)];
        text += hasColours
          ? `\x1b[38;2;${upper.join(";")}m\x1b[48;2;${lower.join(";")}m▀`
          : shadeOf(upper);
      }
      lines.push(hasColours ? `${text}\x1b[0m` : text.trimEnd());
    }
    return lines.join("\n");
  }

  #colourAt(row: number, column: number): Colour {
    const steps = this.#rows[row]?.[column] ?? 0;
    if (steps >= this.#frame.maxSteps) return [0, 0, 0];
    const wave = (shift: number) =>
      Math.round(128 - 127 * Math.cos(Math.sqrt(steps) * 0.45 + shift));
    return [wave(0), wave(0.5), wave(1.1)];
  }
}

const SHADES = " .:-=+*#%@";

function shadeOf([red, green, blue]: Colour): string {
  return SHADES[Math.floor((red + green + blue) / 766 * SHADES.length)] ?? " ";
}

function chunk(type: string, data: Uint8Array = Buffer.alloc(0)): Uint8Array {
  const body = Buffer.concat([Buffer.from(type), data]);
  const [length, check] = [Buffer.alloc(4), Buffer.alloc(4)];
  length.writeUInt32BE(data.length);
  check.writeUInt32BE(crc32(body));
  return Buffer.concat([length, body, check]);
}
