/** The tables of a release open whole, and its nodes share them with today's. */

import { backendTests, SERVER_CHECKS } from "../compatibility/released/durable/backend_tests.ts";
import { PostgresProcess, whyNoPostgres } from "./server.ts";

backendTests("postgres", SERVER_CHECKS, async (stack) => {
  const server = stack.use(await PostgresProcess.start());
  return { backend: "postgres", backendOptions: { url: server.url } };
}, whyNoPostgres);
