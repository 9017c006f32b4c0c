/**
 * Which web pages may use an app.
 *
 * CORS alone only hides the answer from a foreign page, and does not apply to WebSockets. So requests
 * of foreign pages are refused before anything runs.
 *
 * @module
 */

import { checkNames } from "../options.ts";

/** The pages of other origins that may use an app. */
export interface CorsOptions {
  /** `"*"` for all, one or more origins such as `"https://example.com"`, or a test. */
  readonly origin: string | readonly string[] | ((origin: string) => boolean);
  /**
   * Whether `identify` sees the cookies that such a page sends. Not allowed with `"*"`.
   *
   * @default false
   */
  readonly credentials?: boolean;
}

/**
 * Makes the test for foreign origins.
 *
 * @throws {TypeError} The options are malformed.
 */
export function originTest(cors: CorsOptions = { origin: [] }): (origin: string) => boolean {
  if (cors?.origin === undefined) {
    throw new TypeError('Cannot set option "cors": expected { origin: "https://example.com" }');
  }
  checkNames('"cors"', cors, new Set(["origin", "credentials"]));
  const { origin, credentials } = cors;
  if (typeof origin === "function") return (candidate) => origin(candidate) === true;
  if (origin === "*") {
    if (!credentials) return () => true;
    throw new TypeError('Cannot allow "credentials" for all origins: list the origins');
  }
  const origins = new Set([origin].flat());
  for (const one of origins) {
    if (/^[a-z][\w+.-]*:\/\/[^/*]+$/.test(one)) continue;
    throw new TypeError(`Cannot allow origin "${one}": expected the form "https://example.com"`);
  }
  return (candidate) => origins.has(candidate);
}

/** The origin of the page that made a request, unless that is the app's own or there is no page. */
export function foreignOrigin(request: Request): string | undefined {
  const { headers } = request;
  const origin = headers.get("origin");
  if (origin === null) return undefined;
  const site = headers.get("sec-fetch-site"); // also right behind a proxy that changes the host
  if (site !== null) return site === "same-origin" ? undefined : origin;
  const page = URL.parse(origin);
  const own = new URL(request.url);
  // Behind a proxy that terminates TLS, the app's own page has HTTPS and the request has not.
  const isOwn = page?.host === own.host && [own.protocol, "https:"].includes(page.protocol);
  return isOwn ? undefined : origin;
}
