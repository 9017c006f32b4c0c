/**
 * A request for a model as its user sees it: how it ends, and what it has used.
 *
 * @module
 */

import type { HttpError } from "../http/http_error.ts";
import { hostOf, type ServiceHost } from "../system/services/service_host.ts";
import type { OpenaiLimits, UsageReport } from "./options.ts";
import type { RoutedRequest, Visit } from "./routed_request.ts";

type Outcome = UsageReport["outcome"];

/** Token counts with their total. */
export type FullUsage = UsageReport["usage"];

/** What a {@link ServedRequest} is made of. */
export interface ServedParts {
  readonly visit: Visit;
  readonly model: string;
  readonly routed: RoutedRequest;
  readonly limits: OpenaiLimits;
  readonly onUsage: ((report: UsageReport) => unknown) | undefined;
  /** Returns what the client is told about an error. */
  report(error: unknown): HttpError;
  /** Called once, however the request ends. */
  onEnd(): void;
}

const NO_USAGE: FullUsage = { prompt_tokens: 0, completion_tokens: 0, total_tokens: 0 };

/** Reports the usage of a request once, also if it is ended by a timer, a shutdown or its client. */
export class ServedRequest {
  readonly routed: RoutedRequest;
  readonly host: ServiceHost;
  readonly limits: OpenaiLimits;
  /** Has the token counts so far; `undefined` while no instance answers. */
  counts: { readonly usage: FullUsage } | undefined;
  readonly #parts: ServedParts;
  #outcome: Outcome | undefined;

  constructor(parts: ServedParts) {
    this.#parts = parts;
    this.routed = parts.routed;
    this.limits = parts.limits;
    this.host = hostOf(parts.visit.system);
    const { ended } = parts.routed;
    const reported = Promise.withResolvers<void>();
    const work = parts.onUsage && this.host.onShutdown("finish", () => reported.promise);
    const onEnded = async () => {
      parts.onEnd();
      await this.#reportUsage();
      work?.[Symbol.dispose]();
      reported.resolve();
    };
    if (ended.aborted) void onEnded();
    else ended.addEventListener("abort", onEnded);
  }

  /** Ends the request. Only the first outcome counts. */
  end(outcome: Outcome): void {
    this.#outcome ??= outcome;
    this.routed.end();
  }

  /** Ends the request, and returns what the client is told. */
  fail(error: unknown): HttpError {
    this.end("failed");
    return this.#parts.report(error);
  }

  async #reportUsage(): Promise<void> {
    const { visit: { user, request, requestId }, model, onUsage } = this.#parts;
    const outcome = this.#outcome ?? (request.signal.aborted ? "cancelled" : "failed");
    if (onUsage === undefined || outcome === "failed" && this.counts === undefined) return;
    const usage = { ...this.counts?.usage ?? NO_USAGE };
    try {
      await onUsage({ user, model, usage, outcome, requestId });
    } catch (error) {
      const fields = { requestId, model, usage, error };
      this.host.inRoom("http").logger.error('"onUsage" failed', fields);
    }
  }
}
