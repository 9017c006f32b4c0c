/** The tools of the agent, and the documents that they search. Jobs embed the documents. */

import * as pul from "@pulsing/core";
import { cosineSimilarity } from "ai";
import { z } from "zod";
import { modelId, vectorOf } from "./embeddings.ts";
import { storage } from "./settings.ts";

export interface Tool {
  description: string;
  inputSchema: z.ZodObject;
  /** Whether the user has to approve each call. */
  asksFirst?: boolean;
  /** A call may be repeated after a crash, with the same `callId`. */
  run(input: unknown, call: { user: string; callId: string }): Promise<unknown>;
}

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
  { ...storage, readOnly: ["nearest"] },
);

// The vectors of two models cannot be compared, so each model has its own library.
const libraryOf = (user: string) => Library.at([user, modelId]);

export function embedDocuments() {
  return pul.queue.work<Document>("documents", async ({ id, user, text }) => {
    await libraryOf(user).add(id, text, await vectorOf(text));
  }, storage);
}

export const tools: Record<string, Tool> = {
  addDocument: {
    description: "Keeps a text of the user for later searches",
    inputSchema: z.object({ text: z.string() }),
    async run({ text }: { text: string }, { user, callId }) {
      await using documents = await pul.queue.write<Document>("documents", storage);
      await documents.put({ id: callId, user, text }, { jobId: callId });
      return "It is kept.";
    },
  },
  searchDocuments: {
    description: "Finds the user's texts that are closest to a query",
    inputSchema: z.object({ query: z.string() }),
    async run({ query }: { query: string }, { user }) {
      return await libraryOf(user).nearest(await vectorOf(query));
    },
  },
  sendEmail: {
    description: "Sends an email in the user's name",
    inputSchema: z.object({ to: z.string(), text: z.string() }),
    asksFirst: true,
    run({ to, text }: { to: string; text: string }, { user, callId }) {
      // Give `callId` to a real mail service as its idempotency key.
      console.log(`Email ${callId} from ${user} to ${to}: ${text}`);
      return Promise.resolve(`The email to ${to} was printed in the server's terminal.`);
    },
  },
};
