// Suggests the questions whose embeddings are closest to what is being typed.

import { embed } from "./api.js";

const QUESTIONS = [
  "Why is the sky blue?",
  "Write a short poem about the sea",
  "What is a distributed system?",
  "How do I bake bread?",
  "Suggest a quick dinner",
  "What should I see in Paris?",
  "How do I pack for a long trip?",
  "Explain recursion simply",
  "What does a load balancer do?",
  "What is a black hole?",
  "How do I train a puppy?",
  "How can I sleep better?",
];

let vectors;

/** Keeps three suggestions up to date with an input, and calls `onPick` with the clicked one. */
export function suggest(input, onPick) {
  const button = (textContent) =>
    Object.assign(document.createElement("button"), {
      textContent,
      onclick: () => onPick(textContent),
    });
  const show = (questions) =>
    document.querySelector("#suggestions").replaceChildren(...questions.slice(0, 3).map(button));
  let timer;
  input.addEventListener("input", () => {
    clearTimeout(timer);
    const text = input.value;
    timer = setTimeout(async () => {
      const questions = await closestTo(text).catch(() => QUESTIONS); // no worker is up
      if (input.value === text) show(questions);
    }, 250);
  });
  show(QUESTIONS);
}

async function closestTo(text) {
  if (text.trim() === "") return QUESTIONS;
  vectors ??= await embed(QUESTIONS);
  const [typed] = await embed([text]);
  const scores = vectors.map((vector) => vector.reduce((sum, x, i) => sum + x * typed[i], 0));
  return [...scores.keys()].sort((a, b) => scores[b] - scores[a]).map((i) => QUESTIONS[i]);
}
