/** A chat on a simulated cluster, and pages with the SDK's own `Chat` logic and transport. */

import * as ai from "ai";
import { z } from "zod";
import * as pul from "../../../mod.ts";
import {
  type Chat,
  chat,
  type ChatAnswer,
  type ChatHandle,
  type ChatOptions,
  durable,
} from "../../../lib/ai/mod.ts";
import type { ModelRequest } from "../../../lib/ai/model_parts.ts";
import { TestCluster, type TestClusterOptions } from "../../../lib/testing/mod.ts";
import { type Line, outline, scripted, toolResults } from "../script.ts";

const API = "http://chat.invalid/api/chat";

type Answer = ChatAnswer<ai.UIMessage, string>;

export const inputSchema: z.ZodType<object> = z.object({});

export function question(id: string, text: string = id): ai.UIMessage {
  return { id, role: "user", parts: [{ type: "text", text }] };
}

export function reply(id: string, text: string = id): ai.UIMessage {
  return { ...question(id, text), role: "assistant" };
}

export function photo(length = 400, filename = "photo.png"): ai.FileUIPart {
  const url = `data:image/png;base64,${"A".repeat(length)}`;
  return { type: "file", mediaType: "image/png", filename, url };
}

/** A line at which the provider answers with a status. */
export function failing(statusCode: number, responseHeaders = {}): Line {
  const facts = { message: "no", url: "", requestBodyValues: {}, statusCode, responseHeaders };
  return () => Promise.reject(new ai.APICallError(facts));
}

/** Says the lines that are listed for a question, and then the tools' results. Echoes all others. */
export function agent(
  lines: Record<string, Line[]> = {},
  tools: ai.ToolSet = {},
  more = {},
): ChatAnswer & ReturnType<typeof scripted> {
  const { model, requests } = scripted((_turn, request) => {
    const last = request.prompt.at(-1)!;
    if (last.role === "tool") return [toolResults(request)];
    const text = Object(last.content.at(-1)).text;
    return lines[text] ?? [`re ${text}`];
  });
  const answer: ChatAnswer = (run, { messages }) =>
    ai.streamText({
      ...durable(run, { model, tools }),
      messages,
      stopWhen: ai.isStepCount(5),
      ...more,
    });
  return Object.assign(answer, { requests, model });
}

/** The texts of a prompt, and the types of its other parts. */
export function promptOf({ prompt }: ModelRequest): string[] {
  return prompt.flatMap(({ content }) => [...content].map(Object)).map((p) => p.text ?? p.type);
}

export function linesOf(messages: readonly ai.UIMessage[]): string[] {
  return messages.map((message) => outline(message).join("|"));
}

export class Site implements AsyncDisposable {
  cluster!: TestCluster;
  /** The code that a node gets when it starts. */
  answer!: Answer;
  readonly chats: Chat[] = [];
  readonly warnings: string[] = [];

  static async start(
    answer: Answer,
    { nodes = 1, fetch, limits, ...options }:
      & ChatOptions
      & Pick<TestClusterOptions, "fetch" | "limits">
      & {
        nodes?: number;
      } = {},
  ): Promise<Site> {
    const site = Object.assign(new Site(), { answer });
    const warn = (message: string) => void site.warnings.push(message);
    site.cluster = await TestCluster.start(nodes, {
      logger: { ...pul.silentLogger, warn, error: warn },
      fetch,
      limits,
      onStart: ({ index, system }) =>
        site.chats[index] = chat("c", site.answer, { ...options, system }),
    });
    await site.cluster.advance(1_000);
    site.warnings.length = 0; // those of the start
    return site;
  }

  get chat(): Chat {
    return this.chats[0]!;
  }

  /** A new handle of chat 1. */
  get handle(): ChatHandle {
    return this.chat.at("ann", "1");
  }

  fetch(
    path: string,
    { user = "ann", ...init }: RequestInit & { user?: string } = {},
  ): Promise<Response> {
    return this.chat.fetch(new Request(API + path, init), { user });
  }

  async get(path: string, user = "ann"): ReturnType<Response["json"]> {
    return await (await this.fetch(path, { user })).json();
  }

  post(
    message: unknown,
    { user = "ann", ...fields }: { user?: string; [field: string]: unknown } = {},
  ): Promise<Response> {
    const body = JSON.stringify({ id: "1", messages: [message], ...fields });
    return this.fetch("", {
      method: "POST",
      headers: { "content-type": "application/json" },
      body,
      user,
    });
  }

  async lines(): Promise<string[]> {
    return linesOf(await this.get("/1"));
  }

  async runStates(): Promise<string[]> {
    return (await Array.fromAsync(this.chat.workflow.list(), ({ state }) => state)).sort();
  }

  /** Loads a page of chat 1, which has not resumed yet. */
  async open(outputs: Record<string, unknown> = {}): Promise<Page> {
    return new Page(this, await this.get("/1"), outputs);
  }

  async restart(answer: Answer = this.answer): Promise<void> {
    this.answer = answer;
    this.cluster.kill(0);
    await this.cluster.restart(0);
    await this.cluster.advance(10_000);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster[Symbol.asyncDispose]();
  }
}

export class Page extends ai.AbstractChat<ai.UIMessage> {
  /** The names of the tools for which `onToolCall` was called. */
  readonly called: string[] = [];
  posts = 0;

  /** @param outputs What the page's tools return, by their names. */
  constructor(
    site: Pick<Site, "fetch">,
    messages: ai.UIMessage[],
    outputs: Record<string, unknown>,
  ) {
    const state: ai.ChatState<ai.UIMessage> = {
      status: "ready",
      error: undefined,
      messages,
      pushMessage: (message) => state.messages.push(structuredClone(message)),
      popMessage: () => state.messages.pop(),
      replaceMessage: (index, message) => state.messages[index] = structuredClone(message),
      snapshot: (value) => structuredClone(value),
    };
    const send = (path: unknown, init?: RequestInit) => {
      if (init?.method === "POST" && ++this.posts > 10) throw new Error("posts for ever");
      return site.fetch(`${path}`.slice(API.length), init);
    };
    super({
      id: "1",
      state,
      transport: new ai.DefaultChatTransport({ api: API, fetch: send as typeof fetch }),
      sendAutomaticallyWhen: (chat) =>
        ai.lastAssistantMessageIsCompleteWithApprovalResponses(chat) ||
        ai.lastAssistantMessageIsCompleteWithToolCalls(chat),
      onToolCall: ({ toolCall: { toolName: tool, toolCallId } }) => {
        this.called.push(tool);
        if (tool in outputs) void this.addToolOutput({ tool, toolCallId, output: outputs[tool] });
      },
    });
  }

  get lines(): string[] {
    return linesOf(this.messages);
  }

  async decide(approved: boolean): Promise<void> {
    const part = this.lastMessage!.parts.map(Object).find((p) => p.state === "approval-requested");
    await this.addToolApprovalResponse({ id: part.approval.id, approved });
  }
}
