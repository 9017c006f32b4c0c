/** One of two modules that declare a class of the same name. */

import * as pul from "../../../mod.ts";

/** Knows where it is from. */
class Namesake {
  from(): string {
    return "two";
  }
}

export const Item: pul.RemoteClass<typeof Namesake> = pul.remote(Namesake, {
  module: import.meta.url,
});
