/** An actor with mistakes, whose lines `error_places_test.ts` knows by their numbers. */

import * as pul from "../../mod.ts";

class FaultyActor {
  label(order: { readonly customer?: { readonly name: string } }): string {
    // deno-lint-ignore no-non-null-assertion -- the mistake
    return order.customer!.name;
  }
  refuse(): never {
    throw new pul.PulsingBusinessError("no", "not today");
  }
  onStop(): void {
    throw new RangeError("another mistake");
  }
}

/** Workers import it from here. */
export const Faulty: pul.RemoteClass<typeof FaultyActor> = pul.remote(FaultyActor, {
  module: import.meta.url,
});
