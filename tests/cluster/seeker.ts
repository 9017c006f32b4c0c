/** A service, and an actor that looks for it, in a module that workers can load. */

import * as pul from "../../mod.ts";

class WriterActor {
  where(): string {
    return pul.context().nodeId;
  }
}

export const Writer: pul.RemoteClass<typeof WriterActor> = pul.remote(WriterActor, {
  module: import.meta.url,
});

class SeekerActor {
  async seek(timeoutMs: number): Promise<string> {
    return await (await pul.resolve<typeof Writer>("writer", { timeoutMs })).where();
  }
}

export const Seeker: pul.RemoteClass<typeof SeekerActor> = pul.remote(SeekerActor, {
  module: import.meta.url,
});
