import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "../harness.ts";
import { shellLine } from "./shell_line.ts";

test("shellLine: sh gets each word as it is", () => {
  const words = ["/my répo/a.ts", "Ann's", "$HOME *", '"', ""];
  const line = shellLine(["printf", "%s|", ...words]);
  assert.equal(execFileSync("sh", ["-c", line], { encoding: "utf8" }), `${words.join("|")}|`);
}, { needs: ["sh"] });
