/** What a release stores on a NATS server opens whole, and its nodes share that server with today's. */

import { backendTests, SERVER_CHECKS } from "../compatibility/released/durable/backend_tests.ts";
import { NatsProcess, whyNoNats } from "./nats_server.ts";

backendTests("nats", SERVER_CHECKS, async (stack) => {
  const server = stack.use(await NatsProcess.start());
  return { backend: "nats", backendOptions: { servers: server.address } };
}, whyNoNats);
