/**
 * The actor that each worker runs. It is both the chat model and the embedder.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import process from "node:process";
import * as pul from "@pulsing/core";
import type { ChatDelta, ChatRequest, Embeddings } from "@pulsing/core/openai";
import { loadChat, loadEmbedder } from "./real_models.ts";
import { sampleChat, sampleEmbed } from "./sample_models.ts";

const EMBEDDER = "Xenova/all-MiniLM-L6-v2";

class ModelsActor {
  readonly #worker: string;
  readonly #model: string;
  #chat: ((request: ChatRequest) => AsyncIterable<ChatDelta>) | undefined;
  #embed: ((texts: readonly string[]) => Promise<Embeddings>) | undefined;

  /** @param model The chat model; empty for samples. */
  constructor(worker: string, model: string) {
    this.#worker = worker;
    this.#model = model;
  }

  async onStart(): Promise<void> {
    if (this.#model === "") return;
    this.#chat = await this.#load(this.#model, loadChat);
    this.#embed = await this.#load(EMBEDDER, loadEmbedder);
  }

  async *chat(request: ChatRequest): AsyncGenerator<ChatDelta> {
    let label: object = { worker: this.#worker }; // an extra field of the first delta, for the page
    for await (const delta of (this.#chat ?? sampleChat)(request)) {
      yield { ...delta, ...label };
      label = {};
    }
  }

  async embed(texts: readonly string[]): Promise<Embeddings> {
    return await (this.#embed ?? sampleEmbed)(texts);
  }

  metadata(): Record<string, string> {
    const [chat, embedder] = [this.#chat ? this.#model : "", this.#embed ? EMBEDDER : ""];
    return { pid: `${process.pid}`, chat, embedder };
  }

  async #load<T>(model: string, loader: (model: string) => Promise<T>): Promise<T | undefined> {
    console.log(`${this.#worker}: loading ${model}`);
    try {
      return await loader(model);
    } catch (error) {
      console.log(`${this.#worker}: cannot load ${model}, and serves samples instead: ${error}`);
      return undefined;
    }
  }
}

/** `module` lets the actor run in a thread of its own. */
export const Models: pul.RemoteClass<typeof ModelsActor> = pul.remote(ModelsActor, {
  module: import.meta.url,
});
