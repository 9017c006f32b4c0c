/** The options of the OpenAI app, with their checks and defaults. */

import { pathOfName } from "../address.ts";
import { APP_OPTIONS, type AppOptions, readLimits } from "../http/http_app.ts";
import type { BodyLimits } from "../http/request_body.ts";
import {
  anything,
  boolean,
  callback,
  check,
  integer,
  type OptionTable,
  readOptions,
  required,
  text,
  withDefault,
} from "../options.ts";
import type { Usage } from "./model.ts";
import { isFields, isText } from "./type_guards.ts";

/**
 * Options of `openai`.
 *
 * @typeParam User What `identify` returns.
 */
export interface OpenaiOptions<User = unknown> extends AppOptions<User> {
  /** The models by their public names. A string is short for `{ actor }`. */
  readonly models?: Readonly<Record<string, string | ModelOptions>>;
  /**
   * Whether the models that nodes offer with `serveUpstream` are served too, under their ids. An
   * object says how their requests are balanced. Without it, `models` is required.
   *
   * @default false
   */
  readonly discover?: boolean | BalancingOptions;
  /** Whether a user may use a model. If not, it is not listed, and requests for it get 403. */
  readonly allow?: (access: ModelAccess<User>) => boolean | Promise<boolean>;
  /**
   * Gets the token counts of each request when it has ended, also if its answer was cut off.
   *
   * It is not called for a request that fails before its first token. The answer does not wait for
   * it, but a shutdown does. What it throws is logged.
   */
  readonly onUsage?: (report: UsageReport<User>) => unknown;
  /** Bounds for sizes, times and retries. */
  readonly limits?: Partial<OpenaiLimits>;
}

/**
 * What `allow` decides about.
 *
 * @typeParam User What `identify` returns.
 */
export interface ModelAccess<User = unknown> {
  /** The result of `identify`. */
  readonly user: User;
  /** The public name of the model. */
  readonly model: string;
  /** The HTTP request. Its body has been read. */
  readonly request: Request;
}

/**
 * What one request has used.
 *
 * @typeParam User What `identify` returns.
 */
export interface UsageReport<User = unknown> {
  /** The result of `identify`. */
  readonly user: User;
  /** The public name of the model. */
  readonly model: string;
  /**
   * The counts, under the names of chat completions on every route.
   *
   * An answer that was cut off has what the model had reported by then. Without a report,
   * `prompt_tokens` is 0 and `completion_tokens` is the number of pieces.
   */
  readonly usage:
    & Usage
    & Readonly<Record<"prompt_tokens" | "completion_tokens" | "total_tokens", number>>;
  /** `"cancelled"` if the client left, and `"failed"` if the answer ended with an error. */
  readonly outcome: "complete" | "cancelled" | "failed";
  /** The `x-request-id` of the answer. A client can choose it, so it may not be unique. */
  readonly requestId: string;
}

/** How one model is served. */
export interface ModelOptions {
  /** The name under which its instances are spawned. */
  readonly actor: string;
  /**
   * Open requests that this app sends to one instance. If all instances have that many, the answer
   * is 429.
   *
   * @default 64
   */
  readonly maxRequestsPerInstance?: number;
  /**
   * Whether a conversation prefers the instance that has seen its beginning. Use it for models with
   * a prefix cache.
   *
   * @default false
   */
  readonly prefixAffinity?: boolean;
}

/** How the requests for a model are spread over its instances. */
export type BalancingOptions = Omit<ModelOptions, "actor">;

/** The bounds of the app. Each is a positive number, or `Infinity`. */
export interface OpenaiLimits extends BodyLimits {
  /**
   * Bytes of a request body, before and after it is decompressed. A larger one gets 413.
   *
   * @default 20_971_520 (20 MiB)
   */
  readonly maxBodyBytes: number;
  /**
   * Milliseconds in which a body must arrive. A slower one gets 408.
   *
   * @default 60_000
   */
  readonly bodyTimeoutMs: number;
  /**
   * Bytes that have arrived of all bodies that are being read. A body that exceeds it gets 429,
   * unless it is the only one.
   *
   * @default 268_435_456 (256 MiB)
   */
  readonly maxPendingBodyBytes: number;
  /**
   * Open requests for models that one user may have on this router. Further ones get 429.
   *
   * A user is known by their `id` or `sub`, or else by their whole JSON. Without `identify`, all
   * clients count as one user.
   *
   * @default Infinity
   */
  readonly maxRequestsPerUser: number;
  /**
   * Milliseconds after which a stream without a first token sends its headers, and the interval of
   * its keep-alive comments. A failure after that is an error event, not a status.
   *
   * @default 15_000
   */
  readonly keepAliveAfterMs: number;
  /**
   * Instances that may run one request. Those that are full or cannot be reached do not count.
   *
   * @default 3
   */
  readonly maxAttempts: number;
  /**
   * Milliseconds that an instance has for the first token, or for all vectors. Then the next one is
   * tried, and after the last one the answer is 504.
   *
   * @default 120_000
   */
  readonly firstTokenTimeoutMs: number;
  /**
   * Milliseconds that an answer may stand still after its first token, because the model yields
   * nothing or the client reads nothing. Then it ends with an error.
   *
   * @default 60_000
   */
  readonly idleTimeoutMs: number;
  /**
   * Milliseconds that a request waits while its model has no instance. Then it gets 503.
   *
   * @default 5_000
   */
  readonly instanceWaitMs: number;
  /**
   * Requests that may wait for an instance of one model. Further ones get 503 at once.
   *
   * @default 256
   */
  readonly maxWaitingRequests: number;
  /**
   * Characters of an answer, counted as the JSON of its pieces. A longer one ends with 500. A
   * streamed chat completion may have any length.
   *
   * @default 16_777_216
   */
  readonly maxAnswerChars: number;
  /**
   * Characters of the recent output items that `/v1/responses` keeps for `item_reference`, as JSON.
   * Above it, the user who has been away longest loses items.
   *
   * @default 33_554_432
   */
  readonly maxCachedChars: number;
  /**
   * The same for one identified user, who then loses the items that were used least recently.
   *
   * @default 4_194_304
   */
  readonly maxCachedCharsPerUser: number;
}

/** The options after their check. */
export interface Settings {
  readonly models: readonly (readonly [name: string, model: Required<ModelOptions>])[];
  readonly discover: Required<BalancingOptions> | undefined;
  readonly limits: OpenaiLimits;
}

/** The defaults of {@link OpenaiLimits}. */
export const OPENAI_LIMITS: OpenaiLimits = {
  maxBodyBytes: 20_971_520,
  bodyTimeoutMs: 60_000,
  maxPendingBodyBytes: 268_435_456,
  maxRequestsPerUser: Infinity,
  keepAliveAfterMs: 15_000,
  maxAttempts: 3,
  firstTokenTimeoutMs: 120_000,
  idleTimeoutMs: 60_000,
  instanceWaitMs: 5_000,
  maxWaitingRequests: 256,
  maxAnswerChars: 16_777_216,
  maxCachedChars: 33_554_432,
  maxCachedCharsPerUser: 4_194_304,
};

const OPENAI_OPTIONS = {
  ...APP_OPTIONS,
  models: check("an object of models", isFields),
  discover: check("a boolean or an object", (value) => value === !!value || isFields(value)),
  allow: callback,
  onUsage: callback,
  limits: anything,
} satisfies OptionTable<OpenaiOptions>;

const BALANCING_OPTIONS = {
  maxRequestsPerInstance: withDefault(integer(1), 64),
  prefixAffinity: withDefault(boolean, false),
} satisfies OptionTable<BalancingOptions>;

const MODEL_OPTIONS = { actor: required(text), ...BALANCING_OPTIONS } satisfies OptionTable<
  ModelOptions
>;

/**
 * Checks the options and fills in the defaults.
 *
 * @throws {TypeError} An option is unknown or malformed.
 * @throws {RangeError} A number is out of range.
 */
export function settingsOf<User>(options: OpenaiOptions<User>): Settings {
  const { models = {}, discover, limits } = readOptions("openai", options, OPENAI_OPTIONS);
  if (!discover && Object.keys(models).length === 0) {
    throw new TypeError(
      'Cannot set option "models" of openai: expected an object with at least one model, or the option "discover"',
    );
  }
  const balancing = discover === true ? {} : discover || undefined;
  return {
    discover: balancing && readOptions('"discover"', balancing, BALANCING_OPTIONS),
    models: Object.entries(models).map(([name, model]) => [name, modelOf(name, model)]),
    limits: readLimits(OPENAI_LIMITS, limits),
  };
}

function modelOf(name: string, given: string | ModelOptions): Required<ModelOptions> {
  const options = isText(given) ? { actor: given } : { ...given };
  const model = readOptions(`model "${name}"`, options, MODEL_OPTIONS);
  return { ...model, actor: pathOfName(model.actor) };
}
