/**
 * The worker that Comlink calls.
 *
 * @module
 */

import { load } from "../packages.ts";

load("comlink").expose({ echo: (value: number) => value });
