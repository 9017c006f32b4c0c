/** Is `pulsing`, but each write to the standard output waits forever, as for a stuck reader. */

import { runCommandLine } from "../../lib/cli/command_line.ts";
import { runAsProcess } from "../../lib/cli/machine/process_terminal.ts";

setInterval(() => {}, 60_000); // a real write would keep the process alive

await runAsProcess((args, terminal) =>
  runCommandLine(args, {
    ...terminal,
    write() {
      terminal.writeError("stuck\n");
      return new Promise(() => {});
    },
  })
);
