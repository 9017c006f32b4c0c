/** Passphrase proofs from a ready key, which saves a test the slow derivation. */

import { proofsFor } from "../../lib/actors/link/handshake/passphrase.ts";
import type { PassphraseProofs } from "../../lib/actors/link/handshake/passphrase_proofs.ts";

/** Makes proofs with one key, and accepts no other. */
export function proofsWith(key: Uint8Array): PassphraseProofs {
  return proofsFor(key, []);
}
