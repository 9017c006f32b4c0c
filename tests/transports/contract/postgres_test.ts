/** The contract of transports, through a real PostgreSQL server. */

import type { Transport } from "../../../lib/base/contracts/transport.ts";
import { systemClock } from "../../../lib/base/platform/clock.ts";
import { silentLogger } from "../../../lib/base/platform/logger.ts";
import { type PostgresTransport, postgresTransport } from "../../../transports/postgres.ts";
import { check, shared, skip } from "../../harness.ts";
import { PostgresProcess, whyNoPostgres } from "../../postgres/server.ts";
import { makeCredentials } from "./secured_transport.ts";
import { transportContract } from "./transport_contract.ts";

const server = shared(() => PostgresProcess.start());
const made: PostgresTransport[] = [];
let url: string | undefined;
let count = 0;

/** All have the same host, so each needs a schema of its own. */
function make(): PostgresTransport {
  const node = { nodeId: `node-${count++}`, clock: systemClock, logger: silentLogger };
  const options = { url, schema: node.nodeId, requestTimeoutMs: 120_000 };
  const transport = postgresTransport(options, node, "127.0.0.1");
  made.push(transport);
  return transport;
}

const credentials = await makeCredentials();

function makeWithTls(): Transport {
  const transport = make();
  return {
    name: transport.name,
    listen: (options) =>
      transport.listen({ ...options, credentials: () => Promise.resolve(credentials) }),
    dial: (address, options) => transport.dial(address, { ...options, credentials }),
  };
}

const withServer: typeof check = (name, body) => {
  if (whyNoPostgres !== undefined) return skip(name, whyNoPostgres);
  check(name, async () => {
    url = (await server()).url;
    try {
      await body();
    } finally {
      await Promise.all(made.splice(0).map((transport) => transport[Symbol.asyncDispose]()));
    }
  });
};

transportContract("postgres", make, "bytes", withServer);
transportContract("TLS inside postgres", makeWithTls, "bytes", withServer);
