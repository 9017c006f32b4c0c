/** The transport of a page: turns the SDK's requests into streams of answers, and ends them. */

import { type Random, randomId } from "../../world/random.ts";
import type { ChatServer } from "./chat_server.ts";
import type { ChatRequest, ChatTransport } from "./chat_transport.ts";
import type { KnownMessages } from "./known_messages.ts";
import { PageAnswer, type Reading } from "./page_answer.ts";

/** The page, as its transport sees it. */
interface Page {
  readonly id: string;
  readonly server: ChatServer;
  readonly known: KnownMessages;
  readonly random: Random;
  /** Whether the page wants to go on reading an answer. */
  wants(answer: PageAnswer): boolean;
}

type Start = Pick<Reading, "question" | "roundCount"> & { readonly questionId?: string };
type SdkRequest = Partial<ChatRequest> & Pick<Reading, "headers">;

export class PageTransport implements ChatTransport {
  readonly resumeStreamIsReplay = true as const;
  /** What the SDK's next `resumeStream` gets: an answer to read, or an error to show. */
  resumed: PageAnswer | Error | undefined;
  /** How many streams were opened. */
  streamCount = 0;
  /** Whether the last stream has failed before the server had its question. */
  wasRefused = false;
  readonly #page: Page;
  /** The answers that may be open, by their ids. */
  readonly #answers = new Map<string, PageAnswer>();
  /** The open streams: what ends each, and its answer. */
  readonly #streams = new Map<AbortController, PageAnswer>();

  constructor(page: Page) {
    this.#page = page;
  }

  get isStreaming(): boolean {
    return this.#streams.size > 0;
  }

  get answers(): PageAnswer[] {
    return [...this.#answers.values()];
  }

  answer(id: string): PageAnswer {
    const answer = this.#answers.get(id) ?? new PageAnswer(id);
    this.#answers.set(id, answer);
    return answer;
  }

  /** Forgets all answers, once none is open. */
  forgetAnswers(): void {
    this.#answers.clear();
  }

  sendMessages(request: ChatRequest): Promise<ReadableStream<never>> {
    const { messages, messageId, trigger } = request;
    const message = messages.find(({ id }) => id === messageId) ?? messages.at(-1);
    if (message === undefined) return Promise.reject(new TypeError("Cannot send: no message"));
    if (message.role === "assistant" && trigger === "submit-message") {
      const roundCount = message.parts.filter(({ type }) => type === "step-start").length;
      return this.#open(this.answer(message.id), { roundCount }, request);
    }
    const answer = this.answer(randomId(this.#page.random));
    answer.isOwn = true;
    answer.mayRunTools = true;
    const pulsingRequest = { answerId: answer.id, seen: this.#page.known.ask(message, answer.id) };
    const question = { trigger, messages: [message], pulsingRequest };
    return this.#open(answer, { question, questionId: message.id, roundCount: 0 }, request);
  }

  reconnectToStream(request: SdkRequest): Promise<ReadableStream<never> | null> {
    const { resumed } = this;
    this.resumed = undefined;
    if (resumed instanceof PageAnswer) return this.#open(resumed, { roundCount: 0 }, request);
    return resumed === undefined ? Promise.resolve(null) : Promise.reject(resumed);
  }

  /** Ends the streams that the page no longer wants, unless they have something to deliver. */
  endUnwanted(): void {
    for (const [ending, answer] of this.#streams) {
      if (answer.isDelivered && !this.#page.wants(answer)) ending.abort();
    }
  }

  /** Ends all streams, and drops what they have not delivered. */
  endAll(): void {
    for (const answer of this.answers) answer.dropReplies();
    for (const ending of this.#streams.keys()) ending.abort();
  }

  #open(answer: PageAnswer, start: Start, request: SdkRequest): Promise<ReadableStream<never>> {
    const { id, server, known } = this.#page;
    const ending = new AbortController();
    const end = () => ending.abort();
    this.streamCount++;
    this.wasRefused = false;
    this.#streams.set(ending, answer);
    ending.signal.addEventListener("abort", () => this.#streams.delete(ending));
    request.abortSignal?.addEventListener("abort", end);
    let { questionId } = start;
    const chunks = answer.read(server, {
      ...start,
      fields: { ...request.body, id },
      headers: request.headers,
      signal: ending.signal,
      onDelivered: () => {
        if (questionId !== undefined) known.confirm(questionId, answer.id);
        questionId = undefined;
        this.endUnwanted();
      },
    });
    const onRefused = () => {
      this.wasRefused = true;
    };
    const stream = new ReadableStream<unknown>({
      async pull(controller) {
        const next = await chunks.next().catch((error) => {
          if (questionId !== undefined && !ending.signal.aborted) onRefused();
          end();
          throw error;
        });
        if (!next.done) return controller.enqueue(next.value);
        end();
        controller.close();
      },
      cancel() {
        end();
        void chunks.return(undefined);
      },
    }, { highWaterMark: 0 });
    return Promise.resolve(stream as ReadableStream<never>); // only the SDK can name its chunks
  }
}
