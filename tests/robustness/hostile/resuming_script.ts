/**
 * Connects twice with somebody's certificate, and resumes the session of the first time.
 *
 * On Bun, whose client can.
 */

import type { Buffer } from "node:buffer";
import process from "node:process";
import { connect } from "node:tls";
import { parseHostPort } from "../../../lib/base/address.ts";
import type { Credentials } from "../../../lib/base/contracts/tls_credentials.ts";
import { FrameKind, MAGIC } from "../../../lib/actors/wire/frame.ts";
import { rawFrame } from "./raw_peer.ts";

const [, , address = "", shown = ""] = process.argv;
const { certificate: cert, privateKey: key } = JSON.parse(shown) as Credentials; // from the test
const hello = Uint8Array.of(...MAGIC, ...rawFrame(FrameKind.hello, new Uint8Array(0)));
let session: Buffer | undefined;

function visit(): Promise<{ kind: number | undefined; isResumed: boolean }> {
  const heard: number[] = [];
  let isResumed = false;
  return new Promise((resolve) => {
    const socket = connect({
      ...parseHostPort(address),
      cert,
      key,
      rejectUnauthorized: false,
      ALPNProtocols: ["pulsing/1"],
      ...(session !== undefined && { session }),
    });
    socket.on("secureConnect", () => {
      isResumed = socket.isSessionReused();
      socket.write(hello);
    });
    socket.on("session", (known) => session = known);
    socket.on("data", (bytes: Uint8Array) => heard.push(...bytes));
    socket.on("error", () => {});
    socket.on("close", () => resolve({ kind: heard[4], isResumed }));
  });
}

const first = await visit();
const hadSession = session !== undefined;
const second = await visit();
const { isResumed } = second;
const kinds = [first.kind, second.kind];
// deno-lint-ignore no-console -- the first line is what the test waits for
console.log(JSON.stringify({ hadSession, isResumed, kinds }));
