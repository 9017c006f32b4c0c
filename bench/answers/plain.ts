/**
 * The control: the AI SDK alone, which stores nothing.
 *
 * @module
 */

import { compete, plainAnswer } from "./load.ts";

await compete(plainAnswer);
