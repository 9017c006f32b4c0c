/** Collects the warnings of code that has no logger. */

// deno-lint-ignore-file no-console -- it is replaced

/** The texts that `console.warn` gets until the result is disposed of. */
export function consoleWarnings(): { readonly texts: string[] } & Disposable {
  const { warn } = console;
  const texts: string[] = [];
  console.warn = (text) => texts.push(String(text));
  return {
    texts,
    [Symbol.dispose]() {
      console.warn = warn;
    },
  };
}
