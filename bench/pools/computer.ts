/** The class of the pool's members. Its threads import this module. */

import * as pul from "../../mod.ts";
import { compute, type Item } from "./item.ts";

class ItemComputer {
  compute(item: Item): number {
    return compute(item);
  }
}

export const Computer: pul.RemoteClass<typeof ItemComputer> = pul.remote(ItemComputer, {
  module: import.meta.url,
});
