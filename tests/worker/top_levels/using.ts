/** Starts a pool at its top level, in a system that it disposes. */
import * as pul from "../../../mod.ts";

const Item = pul.remote(class Item {}, { module: import.meta.url });
await using _system = await pul.init();
await Item.pool({ placement: "worker" });
