/** One of the three nodes of the shop. On Deno it has no code for telemetry. */

// deno-lint-ignore-file no-console -- the test reads the address

import process from "node:process";
import * as pul from "../../../mod.ts";
import { gateway } from "../../../lib/gateway/mod.ts";
import { Packer, Shop, Stock } from "./shop_actors.ts";

const [role, collector] = process.argv.slice(2);
const needsSdk = !("Deno" in globalThis);
if (needsSdk) {
  const { registerTracing } = await import("../../tools/tracing_sdk.ts");
  const { OTLPTraceExporter } = await import("@opentelemetry/exporter-trace-otlp-http");
  registerTracing(new OTLPTraceExporter({ url: new URL("/v1/traces", collector).href }));
}

const system = await pul.init({
  storage: "memory",
  ...(needsSdk && { telemetry: true }),
  http: gateway({ actors: { shop: ["order"] } }).fetch,
});
if (role === "shop") await Shop.spawn({ name: "shop" });
if (role === "stock") await Stock.spawn({ name: "stock" });
if (role === "packer") {
  await Packer.spawn({ name: "packer", placement: "worker" });
  const shop = await Shop.resolve("shop", { timeoutMs: 30_000 });
  await pul.queue.work("parcels", () => shop.shipped());
}
console.log(system.addr);
