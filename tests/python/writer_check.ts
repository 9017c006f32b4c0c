/** Streams of a real `distilgpt2`. Only the long form downloads and runs it. */

import { canImport, PYTHON } from "../bootstrap/python.ts";
import { Project } from "../e2e/install/project.ts";
import { BUN, DENO } from "../e2e/install/sources.ts";
import { group } from "../tools/check_groups.ts";
import { ROOT } from "../tools/source_file.ts";
import { isLong } from "../tools/test_length.ts";

const SCRIPT = "tests/python/writer_script.ts";

if (isLong) {
  const check = group({ name: "distilgpt2" });
  const checkout = new Project(ROOT, { HF_HUB_DISABLE_TELEMETRY: "1", PULSING_PYTHON: PYTHON });
  const whyNot = canImport("sentence-transformers")
    ? undefined
    : 'transformers is missing, "deno task install:python" installs it';
  const rule = "two streams have the right text while a third caller leaves";
  check(`${rule}, on Deno`, () => checkout.run(DENO, "run", "-A", SCRIPT), whyNot);
  check(`${rule}, on Bun`, () => checkout.run(BUN, SCRIPT), whyNot);
}
