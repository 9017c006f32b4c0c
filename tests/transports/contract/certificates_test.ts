/** The content of the certificates of nodes, as `node:crypto` reads it. */

import assert from "node:assert/strict";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { test } from "../../harness.ts";
import { AUTHORITY, makeCredentials, STRANGE_AUTHORITY } from "./secured_transport.ts";

const NODE_ID = "00112233445566778899aabbccddeeff";
const SECOND_MS = 1_000;

test("a certificate has the id of its node, its validity and its purpose", async () => {
  const now = Math.floor(Date.now() / SECOND_MS) * SECOND_MS;
  const [notBefore, notAfter] = [now - 5_000, now + 7_000];
  const { certificate, serverName } = await makeCredentials({
    nodeId: NODE_ID,
    notBefore,
    notAfter,
  });
  const read = new X509Certificate(certificate);
  assert.equal(read.subject, `CN=${NODE_ID}`);
  assert.equal(read.issuer, "CN=Pulsing cluster");
  assert.equal(read.subjectAltName, `DNS:${serverName}`);
  assert.equal(serverName, "pulsing.internal");
  assert.deepEqual([Date.parse(read.validFrom), Date.parse(read.validTo)], [notBefore, notAfter]);
  assert.equal(read.ca, false);
});

test("a certificate is signed by the first authority, for the key that comes with it", async () => {
  const options = { authoritySeeds: [AUTHORITY, STRANGE_AUTHORITY] } as const;
  const { certificate, privateKey, authorities } = await makeCredentials(options);
  const read = new X509Certificate(certificate);
  const [own, other] = authorities.map((authority) => new X509Certificate(authority));
  assert.ok(read.verify(own!.publicKey) && !read.verify(other!.publicKey));
  assert.ok(read.checkPrivateKey(createPrivateKey(privateKey)));
  for (const authority of [own!, other!]) {
    assert.ok(authority.ca && authority.verify(authority.publicKey));
  }
  assert.notEqual(own!.fingerprint256, other!.fingerprint256);
});

test("equal seeds make equal authorities, and each node gets a new key", async () => {
  const [one, two] = [await makeCredentials(), await makeCredentials()];
  assert.deepEqual(one.authorities, two.authorities);
  assert.notEqual(one.privateKey, two.privateKey);
  const numbers = [one, two].map(({ certificate }) =>
    new X509Certificate(certificate).serialNumber
  );
  assert.notEqual(numbers[0], numbers[1]);
});
