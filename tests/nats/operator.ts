/** A NATS server that trusts an operator's JWTs, and a `.creds` file for it. */

import { Buffer } from "node:buffer";
import { nkeys } from "@nats-io/transport-node";

type KeyPair = ReturnType<typeof nkeys.createUser>;

const NO_LIMITS = { subs: -1, data: -1, payload: -1 };

/** Makes an operator with one JetStream account and one user. */
export function operatorSetup(): { readonly config: string; readonly creds: string } {
  const [operator, user] = [nkeys.createOperator(), nkeys.createUser()];
  const [system, account] = [nkeys.createAccount(), nkeys.createAccount()];
  const limits = { ...NO_LIMITS, conn: -1, disk_storage: -1, streams: -1 };
  const config = `operator: "${jwt(operator, operator, { type: "operator" })}"
    system_account: ${system.getPublicKey()}
    resolver: MEMORY
    resolver_preload {
      ${system.getPublicKey()}: "${jwt(operator, system, { type: "account" })}"
      ${account.getPublicKey()}: "${jwt(operator, account, { type: "account", limits })}"
    }`;
  const creds = block("NATS USER JWT", jwt(account, user, { type: "user", ...NO_LIMITS })) +
    block("USER NKEY SEED", new TextDecoder().decode(user.getSeed()));
  return { config, creds };
}

function jwt(issuer: KeyPair, subject: KeyPair, nats: object): string {
  const signed = [
    { typ: "JWT", alg: "ed25519-nkey" },
    { iss: issuer.getPublicKey(), sub: subject.getPublicKey(), nats: { ...nats, version: 2 } },
  ].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${Buffer.from(issuer.sign(Buffer.from(signed))).toString("base64url")}`;
}

function block(name: string, text: string): string {
  return `-----BEGIN ${name}-----\n${text}\n------END ${name}------\n\n`;
}
