/** The tools of the agent, and the documents that they search. Jobs embed the documents. */

import * as pul from "@pulsing/core";
import type { DurableToolOptions } from "@pulsing/core/ai";
import { cosineSimilarity, tool } from "ai";
import { z } from "zod";
import { modelId, vectorOf } from "./embeddings.ts";
import { printLine } from "./terminal.ts";

type Document = { id: string; user: string; text: string };

const Library = pul.entity(
  class Library {
    documents = pul.storedMap<{ text: string; embedding: number[] }>();

    add(id: string, text: string, embedding: number[]) {
      this.documents.set(id, { text, embedding });
    }
    async nearest(query: number[]) {
      const found = [];
      for await (const [, { text, embedding }] of this.documents.entries()) {
        found.push({ text, score: cosineSimilarity(query, embedding) });
      }
      return found.sort((a, b) => b.score - a.score).slice(0, 3).map(({ text }) => text);
    }
  },
  { name: "Library", readOnly: ["nearest"] },
);

// The vectors of two models cannot be compared, so each model has its own library.
const libraryOf = (user: string) => Library.at([user, modelId]);

export function embedDocuments() {
  return pul.queue.work<Document>("documents", async ({ id, user, text }) => {
    await libraryOf(user).add(id, text, await vectorOf(text));
  });
}

/** A call may be repeated after a crash, with the same `stepId`. Over MCP there is no step. */
function callIdOf({ stepId }: DurableToolOptions) {
  return stepId ?? crypto.randomUUID();
}

/** A tool without `execute` runs in the page, and the answer waits for its output. */
export const pageTools = {
  localTime: tool({
    description: "Tells the date, the time and the time zone of the user's device",
    inputSchema: z.object({}),
    outputSchema: z.string(),
  }),
};

export function toolsOf(user: string) {
  return {
    addDocument: tool({
      description: "Keeps a text of the user for later searches",
      inputSchema: z.object({ text: z.string() }),
      async execute({ text }, options) {
        const id = callIdOf(options);
        await using documents = await pul.queue.write<Document>("documents");
        await documents.put({ id, user, text }, { jobId: id });
        return "It is kept.";
      },
    }),
    searchDocuments: tool({
      description: "Finds the user's texts that are closest to a query",
      inputSchema: z.object({ query: z.string() }),
      execute: async ({ query }) => await libraryOf(user).nearest(await vectorOf(query)),
    }),
    sendEmail: tool({
      description: "Sends an email in the user's name",
      inputSchema: z.object({ to: z.string(), text: z.string() }),
      needsApproval: true,
      execute({ to, text }, options) {
        // Give the id to a real mail service as its idempotency key.
        printLine(`Email ${callIdOf(options)} from ${user} to ${to}: ${text}`);
        return `The email to ${to} was printed in the server's terminal.`;
      },
    }),
  };
}
