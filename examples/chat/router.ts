/**
 * The router's HTTP app: the OpenAI API, the page, and the buttons that kill and start workers.
 *
 * @module
 */

import { Hono } from "hono";
import { readFile } from "node:fs/promises";
import { openai } from "@pulsing/core/openai";
import type { WorkerProcess } from "./worker_process.ts";

const FILES = [
  { path: "/", file: "index.html", type: "text/html" },
  { path: "/style.css", file: "style.css", type: "text/css" },
  ...["api", "chat", "suggestions", "workers"].map((name) => (
    { path: `/${name}.js`, file: `${name}.js`, type: "text/javascript" }
  )),
];

/** Makes the app. */
export function router(workers: readonly WorkerProcess[]): Hono {
  const api = openai({
    models: {
      chat: { actor: "services/models", maxRequestsPerInstance: 8 },
      embedder: "services/models",
    },
  });

  const app = new Hono();
  app.all("/v1/*", (c) => api.fetch(c.req.raw));
  for (const { path, file, type } of FILES) {
    const url = new URL(`./page/${file}`, import.meta.url);
    const headers = { "content-type": `${type}; charset=utf-8` };
    app.get(path, async () => new Response(await readFile(url, "utf8"), { headers }));
  }
  app.get("/workers", (c) => c.json(workers.map((worker) => worker.status())));
  app.on(["PUT", "DELETE"], "/workers/:name", async (c) => {
    const worker = workers.find(({ name }) => name === c.req.param("name"));
    if (worker === undefined) return c.notFound();
    await (c.req.method === "PUT" ? worker.start() : worker.kill());
    return c.json(worker.status());
  });
  return app;
}
