/**
 * Runs the tests of the gateway, the client, the node's HTTP port and the OpenAI router on Node:
 * `deno task test:node`.
 *
 * @module
 */

import { spawnSync } from "node:child_process";
import process from "node:process";
import { runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { testFiles } from "../parts.ts";

const { command, args } = await runtimeCommand("node");
const files = [
  ...testFiles("tests/gateway/"),
  "tests/transports/http_handler_test.ts",
  "tests/openai/official_client_test.ts",
];
const options = ["--test", "--test-isolation=none", "--test-reporter=spec"];
process.exitCode =
  spawnSync(command, [...args, ...options, ...files], { stdio: "inherit" }).status ?? 1;
