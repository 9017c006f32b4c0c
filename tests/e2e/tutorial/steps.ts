/** What docs/tutorial.md tells its reader to do. */

/** Save a file, run a command, press Ctrl+C, or type into the page in a browser. */
export type Step =
  | { readonly kind: "save"; readonly name: string; readonly text: string }
  | { readonly kind: "run"; readonly deno: string; readonly bun: string; readonly shown: string }
  | { readonly kind: "interrupt" }
  | {
    readonly kind: "browse";
    readonly url: string;
    readonly typed: string;
    readonly shown: string;
  };

/** Reads the steps from the code blocks. Throws for a block that it cannot turn into steps. */
export function stepsOf(page: string): Step[] {
  const blocks = page.replaceAll("\r\n", "\n").matchAll(/([^]*?)^```(\w+).*\n([^]*?)^```$/gm);
  return [...blocks].flatMap(([, prose = "", language, text = ""]): Step[] => {
    if (language === "console") return text.split(/^(?=\$ |\^C)/m).map(terminalStep);
    const [, name] = /^\/\/ (\w+\.ts)\n/.exec(text) ?? [];
    if (name !== undefined) return [{ kind: "save", name, text }];
    const [, url, typed] = /Open <(.*)>, type `(.*)`/.exec(prose) ?? [];
    if (url && typed) return [{ kind: "browse", url, typed, shown: text.trim() }];
    throw new Error(`Cannot tell what to do with this block of the tutorial:\n${text}`);
  });
}

/**
 * Whether a command printed what the page shows, where `…` stands for any text.
 *
 * Lines of the log go to the standard error stream. So does anything that a first line `…` hides.
 */
export function isShown(printed: { stdout: string; stderr: string }, shown: string): boolean {
  const lines = shown.split("\n");
  const log = lines.filter((line) => line.startsWith("pulsing "));
  // A busy machine can hold any process for seconds, and a node then says so.
  const stderr = printed.stderr.replace(/^\S+Z (?=pulsing )/gm, "").replace(
    /^pulsing warn: (this node was blocked for so long|the event loop was blocked).*\n?/gm,
    "",
  );
  return matches(printed.stdout, lines.filter((line) => !log.includes(line))) &&
    (lines[0] === "…" || matches(stderr, log));
}

function matches(text: string, lines: readonly string[]): boolean {
  const parts = lines.join("\n").split(/…\n?/).map(RegExp.escape);
  return new RegExp(`^${parts.join("[^]*")}$`).test(text.trim());
}

function terminalStep(text: string): Step {
  if (text.trim() === "^C") return { kind: "interrupt" };
  const [, deno, bun, shown = ""] = /^\$ (deno .*?) +# Bun: (bun .*)\n([^]*)/.exec(text) ?? [];
  if (deno && bun) return { kind: "run", deno, bun, shown: shown.trim() };
  throw new Error(`Cannot find a command for Deno and one for Bun in:\n${text}`);
}
