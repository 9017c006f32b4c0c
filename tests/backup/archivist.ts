/** An actor that makes a backup from a worker thread. */

import * as pul from "../../mod.ts";

export class Archivist {
  async backUp(): Promise<Uint8Array> {
    return new Uint8Array(await new Response(pul.context().system.backup()).arrayBuffer());
  }
}
pul.remote(Archivist, { module: import.meta.url });
