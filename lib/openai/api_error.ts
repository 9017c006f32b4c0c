/** Errors in the form of the OpenAI API. */

import { HttpError } from "../http/http_error.ts";
import { type Fields, isFields, isText } from "./type_guards.ts";
import { UpstreamError } from "./upstream/server_failure.ts";

const TYPES: Readonly<Record<number, string>> = {
  401: "authentication_error",
  403: "permission_error",
  429: "rate_limit_error",
};

const WORKER_LOST = "Cannot finish the answer: the connection to its worker was lost";

/** The body of an error answer, and the data of an error event. */
export function errorBody(error: HttpError): { readonly error: Fields } {
  const { status, body } = error;
  const { kind, code = kind, details, stack } = body;
  const message = kind === "node-lost" && stack === undefined ? WORKER_LOST : body.message;
  const type = TYPES[status] ?? (status < 500 ? "invalid_request_error" : "server_error");
  const param = isFields(details) && isText(details["param"]) ? details["param"] : null;
  const relayed = error instanceof UpstreamError && error.relayed;
  return { error: { message, type, param, code: String(code), stack, ...relayed } };
}

/** 400: a field of the request is wrong. */
export function invalidField(param: string, expected: string): HttpError {
  const message = `Cannot use "${param}": expected ${expected}`;
  return new HttpError(400, "invalid-message", message, { details: { param } });
}

/** 404: the app has no such model. */
export function unknownModel(name: string): HttpError {
  return modelNotFound(name, "see /v1/models for the names", {});
}

/** 404 from a router without any model, as just after its start. OpenAI's clients try again. */
export function noModelYet(name: string): HttpError {
  const why = "no model server is ready; add one, or see the log of the node beside it";
  return modelNotFound(name, why, { "x-should-retry": "true", "retry-after": "1" });
}

function modelNotFound(name: string, why: string, headers: Record<string, string>): HttpError {
  const message = `Cannot find model "${name.slice(0, 256)}": ${why}`;
  const fields = { code: "model_not_found", details: { param: "model" }, headers };
  return new HttpError(404, "actor-not-found", message, fields);
}

/** 429: the user has as many open requests as one user may have. */
export function tooManyOfUser(open: number): HttpError {
  const message = `Cannot take the request: the user has ${open} open requests, which is ` +
    'the limit "maxRequestsPerUser"; wait until one has ended';
  return new HttpError(429, "limit-exceeded", message, { code: "rate_limit_exceeded" });
}

/** 500: the model broke its contract. The error has a cause, so that it is logged. */
export function invalidAnswer(why: string): HttpError {
  const cause = new TypeError(`Cannot use the model's answer: ${why}`);
  return new HttpError(500, "actor-error", cause.message, { cause });
}

/** 503 from a router that shuts down. The connection closes, so a retry can reach another router. */
export function draining(): HttpError {
  const message = "Cannot take the request: the server is shutting down";
  return new HttpError(503, "shutdown", message, { headers: { connection: "close" } });
}
