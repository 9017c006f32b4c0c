/** Prints text that a user or a model has written. */

/** Prints one line without control characters, with which the text could command the terminal. */
export function printLine(text: string) {
  console.log(text.replace(/\p{Cc}/gu, " "));
}
