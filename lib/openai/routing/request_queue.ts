/** The requests that wait for a slot, in an order in which their users take turns. */

/** What the queue needs to know about a request. */
export interface Queued {
  readonly userKey: string | undefined;
  readonly bytes: number;
}

/** Each user has a line. A user who was served goes behind the others. */
export class RequestQueue<Request extends Queued> {
  /** How many requests wait. */
  size = 0;
  /** Their bytes together. */
  bytes = 0;
  /** The user whose turn it is comes first. No line is empty. */
  readonly #lines = new Map<string | undefined, Request[]>();

  /** Adds a request at one end of its user's line. */
  add(request: Request, end: "front" | "back"): void {
    const line = this.#lines.get(request.userKey) ?? [];
    if (end === "front") line.unshift(request);
    else line.push(request);
    this.#lines.set(request.userKey, line);
    this.size++;
    this.bytes += request.bytes;
  }

  /** Removes a request that is in the queue. */
  remove(request: Request): void {
    const line = this.#lines.get(request.userKey) ?? [];
    line.splice(line.indexOf(request), 1);
    if (line.length === 0) this.#lines.delete(request.userKey);
    this.size--;
    this.bytes -= request.bytes;
  }

  /** Sends a user behind the others. */
  endTurn(userKey: string | undefined): void {
    const line = this.#lines.get(userKey);
    if (line === undefined) return;
    this.#lines.delete(userKey);
    this.#lines.set(userKey, line);
  }

  /** Yields the first request of each user, then the second of each, and so on. */
  *inTurn(): Generator<Request> {
    let lines = [...this.#lines.values()];
    for (let place = 0; lines.length > 0; place++) {
      for (const line of lines) yield* line.slice(place, place + 1);
      lines = lines.filter(({ length }) => length > place + 1);
    }
  }
}
