/**
 * The Mandelbrot set, row by row: a job that only computes.
 *
 * @module
 */

/** Part of the plane, and how finely it is drawn. */
export interface Frame {
  readonly width: number;
  readonly height: number;
  /** The centre, and the width of what is shown. */
  readonly x: number;
  readonly y: number;
  readonly span: number;
  /** Steps after which a point counts as part of the set. */
  readonly maxSteps: number;
}

/** For each pixel of a row, after how many steps its point leaves the circle of radius 2. */
export function rowOf({ width, height, x, y, span, maxSteps }: Frame, row: number): Uint16Array {
  const steps = new Uint16Array(width);
  const size = span / width;
  const ci = y + (row - height / 2) * size;
  for (let column = 0; column < width; column++) {
    const cr = x + (column - width / 2) * size;
    let [re, im, step] = [0, 0, 0];
    for (; step < maxSteps && re * re + im * im <= 4; step++) {
      const next = re * re - im * im + cr;
      im = 2 * re * im + ci;
      re = next;
    }
    steps[column] = step;
  }
  return steps;
}
