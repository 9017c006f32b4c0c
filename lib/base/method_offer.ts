/** The end of the message for an unknown method, which names the class and its methods. */

/** The most methods that a message lists. */
const SHOWN_METHODS = 40;

const START = "; the methods of ";

/** Returns the text to append to the message. */
export function methodOffer(className: string | undefined, names: readonly string[]): string {
  const owner = className === undefined ? "the actor" : `class "${className}"`;
  const shown = names.slice(0, SHOWN_METHODS).join(", ") || "none";
  const more = names.length > SHOWN_METHODS ? ` and ${names.length - SHOWN_METHODS} more` : "";
  return `${START}${owner} are ${shown}${more}`;
}

/** Returns a message without that text. */
export function withoutMethodOffer(message: string): string {
  const start = message.indexOf(START);
  return start < 0 ? message : message.slice(0, start);
}
