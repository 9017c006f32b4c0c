/** Loses tells in a script that ends soon, with or without a shutdown. */

import process from "node:process";
import * as pul from "../../mod.ts";

const error: pul.Logger["error"] = (_, fields) => {
  process.stdout.write(`${fields?.["reason"]} ${fields?.["count"]}\n`);
};
const system = await pul.init({ storage: "memory", logger: { ...pul.silentLogger, error } });
if (process.env["ENDING"] === "shutdown") {
  const Progress = pul.entity(
    class {
      add(): void {}
    },
    { name: "Progress" },
  );
  void pul.tell(Progress.at("a")).add();
  await pul.shutdown();
} else {
  const ref = await system.spawn({ receive() {} });
  await system.stop(ref.actorId);
  for (let count = 0; count < 10; count++) void ref.tell(count);
}
