/** Requests to a dashboard on its own port, as its script makes them. */

/** The token in the URL of a page. */
export function tokenOf(url: string): string {
  return new URL(url).hash.slice("#token=".length);
}

/** Sends a query with the token of the URL, if that has one. */
export function fetchPage(url: string, query: string, init: RequestInit = {}): Promise<Response> {
  const headers = { ...init.headers, "pulsing-token": tokenOf(url) };
  return fetch(new URL(`?${query}`, url), { ...init, headers });
}
