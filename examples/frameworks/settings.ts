/** The flags of the examples. */

import process from "node:process";
import { parseArgs } from "node:util";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    "port": { type: "string", default: "7700" },
    "model": { type: "string", default: "scripted" },
    "model-url": { type: "string" },
    "bank-url": { type: "string" },
  },
});

export const message: string = positionals.join(" ");
export const addr: string = `127.0.0.1:${values.port}`;
export const storage: string = process.env.PULSING_STORAGE || "sqlite:frameworks_storage";

// Without these flags, the scripts answer on the node's own port.
export const bankUrl: string = values["bank-url"] ?? `http://${addr}`;
export const baseURL: string = values["model-url"] ?? `http://${addr}`;
export const modelName: string = values.model;
export const apiKey: string = process.env.OPENAI_API_KEY || "none";
