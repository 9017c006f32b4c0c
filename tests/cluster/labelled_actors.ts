/** An actor that reports the members which its thread knows. */

import * as pul from "../../mod.ts";

class OnlookerClass {
  members(): readonly pul.Member[] {
    return pul.context().system.members();
  }
}

export const Onlooker: pul.RemoteClass<typeof OnlookerClass> = pul.remote(OnlookerClass, {
  module: import.meta.url,
});
