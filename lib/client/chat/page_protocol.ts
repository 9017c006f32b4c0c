/**
 * What a browser page of `openChat` and the server's routes of `chat` send each other, beyond the
 * AI SDK's messages and chunks.
 *
 * The feed, `GET /:id/changes`, only notifies a page that something has changed. The page then
 * loads a {@link ChatView}, which is never older than anything that the page has done before.
 *
 * An answer's stream has two more fields. A transient chunk has its `index` in the run's output. The
 * `finish` of a stream that ends because its run waits for the user has that wait's `waitMark`.
 *
 * @module
 */

/** The field `pulsingRequest` of a posted question. For a posted answer, that field is `{}`. */
export interface PageRequest {
  /** The id that the answer gets. A request with the same one is a repetition. */
  readonly answerId: string;
  /**
   * The ids of the messages that the page knows from the question on. An edit or a regeneration may
   * remove only those.
   */
  readonly seen: readonly string[];
}

/** An event of `GET /:id/changes`. */
export interface ChatChange {
  /** The version of the messages. */
  readonly version: number;
  /** The first open answer, or else the last one. */
  readonly answer?: {
    readonly id: string;
    /** The state of its run. */
    readonly state: string;
    readonly isPaused: boolean;
    /** The length of the run's journal, unless it is running. It differs between any two waits. */
    readonly recordCount?: number | undefined;
  } | undefined;
}

/** The response of `GET /:id/messages?before=ID`. */
export interface MessagePage<Message> {
  readonly version: number;
  readonly messages: readonly Message[];
  /**
   * The id of the message before these, if neither it nor an earlier one has changed since the
   * page's version. The page keeps its copy up to that message.
   */
  readonly keptId?: string | undefined;
  /** Whether any message comes before these. */
  readonly hasEarlier: boolean;
}

/** The response of `GET /:id/messages?since=VERSION`. Its messages end with the newest. */
export interface ChatView<Message> extends MessagePage<Message> {
  /** The first open answer, or else the last one. */
  readonly answer?: AnswerState | undefined;
}

export interface AnswerState {
  readonly id: string;
  readonly isOpen: boolean;
  readonly isPaused?: boolean;
  /** Identifies the run's current wait. A stream that ended with this mark has sent all so far. */
  readonly waitMark?: string | undefined;
  /** The text of its error. */
  readonly failure?: string | undefined;
}
