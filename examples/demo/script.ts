/**
 * What the agents are asked, and what the scripted model answers. No real model is involved.
 *
 * @module
 */

/** One question and its answer, by the user who asks. */
export const SCRIPT: Readonly<Record<string, readonly [question: string, answer: string]>> = {
  ann: [
    "Why is the sky blue?",
    "Air scatters short waves the most, so blue light comes from all sides.",
  ],
  bob: [
    "Why do we have seasons?",
    "The Earth's axis is tilted, so its two halves take turns in the sun.",
  ],
  cem: [
    "Why does ice float?",
    "Water freezes into an open lattice, which is less dense than the liquid.",
  ],
  dee: [
    "What causes the tides?",
    "The Moon pulls harder on the near side of the Earth than on the far one.",
  ],
  eve: [
    "Why does bread rise?",
    "Yeast turns sugar into gas, and the dough holds that gas in bubbles.",
  ],
  fay: [
    "Why is thunder late?",
    "Light arrives almost at once, but sound takes three seconds a kilometre.",
  ],
};

/** What an agent emits: a piece of its answer, and the process that has written it. */
export interface Token {
  readonly text: string;
  readonly pid: number;
}

/** The tokens of the answer to a question. Joined, they are its text. */
export function tokensOf(question: string): string[] {
  const [, answer = ""] = Object.values(SCRIPT).find(([asked]) => asked === question) ?? [];
  return answer.match(/ ?\S{1,4}/g) ?? [];
}
