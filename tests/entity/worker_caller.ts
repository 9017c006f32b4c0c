/** An actor that calls an entity from a worker. */

import * as pul from "../../mod.ts";

class Caller {
  async call(other: pul.AnyProxy): Promise<unknown> {
    await pul.entity("Box").at("a").add(1);
    await other.add(2);
    await using changes = other.$changes();
    return (await changes.next()).value;
  }
}

export const WorkerCaller: pul.RemoteClass<typeof Caller> = pul.remote(Caller, {
  module: import.meta.url,
});
