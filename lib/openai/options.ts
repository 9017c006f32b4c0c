/** The options of the OpenAI app, with their checks and defaults. */

import { pathOfName } from "../address.ts";
import { APP_OPTIONS, type AppOptions, readLimits } from "../http/http_app.ts";
import { BODY_LIMITS, type BodyLimits } from "../http/request_body.ts";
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
import { isFields, isText } from "./type_guards.ts";

/**
 * Options of `openai`.
 *
 * @typeParam User What `identify` returns.
 */
export interface OpenaiOptions<User = unknown> extends AppOptions<User> {
  /** The models by their public names. A string is short for `{ actor }`. */
  readonly models: Readonly<Record<string, string | ModelOptions>>;
  /** Whether a user may use a model. If not, it is not listed, and requests for it get 403. */
  readonly allow?: (access: ModelAccess<User>) => boolean | Promise<boolean>;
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

/** The bounds of the app. Each is a positive number, or `Infinity`. */
export interface OpenaiLimits extends BodyLimits {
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
   * Characters of a chat answer that is not streamed, counted as the JSON of its pieces. A longer
   * one ends with 500.
   *
   * @default 16_777_216
   */
  readonly maxAnswerChars: number;
}

/** The options after their check. */
export interface Settings {
  readonly models: readonly (readonly [name: string, model: Required<ModelOptions>])[];
  readonly limits: OpenaiLimits;
}

/** The defaults of {@link OpenaiLimits}. */
export const OPENAI_LIMITS: OpenaiLimits = {
  ...BODY_LIMITS,
  maxAttempts: 3,
  firstTokenTimeoutMs: 120_000,
  idleTimeoutMs: 60_000,
  instanceWaitMs: 5_000,
  maxWaitingRequests: 256,
  maxAnswerChars: 16_777_216,
};

const hasModels = (value: unknown) => isFields(value) && Object.keys(value).length > 0;

const OPENAI_OPTIONS = {
  ...APP_OPTIONS,
  models: required(check("an object with at least one model", hasModels)),
  allow: callback,
  limits: anything,
} satisfies OptionTable<OpenaiOptions>;

const MODEL_OPTIONS = {
  actor: required(text),
  maxRequestsPerInstance: withDefault(integer(1), 64),
  prefixAffinity: withDefault(boolean, false),
} satisfies OptionTable<ModelOptions>;

/**
 * Checks the options and fills in the defaults.
 *
 * @throws {TypeError} An option is unknown or malformed.
 * @throws {RangeError} A number is out of range.
 */
export function settingsOf<User>(options: OpenaiOptions<User>): Settings {
  const { models, limits } = readOptions("openai", options, OPENAI_OPTIONS);
  return {
    models: Object.entries(models).map(([name, model]) => [name, modelOf(name, model)]),
    limits: readLimits(OPENAI_LIMITS, limits),
  };
}

function modelOf(name: string, given: string | ModelOptions): Required<ModelOptions> {
  const options = isText(given) ? { actor: given } : { ...given };
  const model = readOptions(`model "${name}"`, options, MODEL_OPTIONS);
  return { ...model, actor: pathOfName(model.actor) };
}
