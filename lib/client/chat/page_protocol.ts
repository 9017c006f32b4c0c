/**
 * What `openChat` and the routes of `chat` send each other, beyond the AI SDK's messages and chunks.
 *
 * The feed only tells a page that something has changed. The page then loads a {@link ChatView},
 * which is never older than anything that the page has done before.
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
  /** The stored messages that the page knows from the question on. Only those may be removed. */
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
    /** The length of the run's journal, unless it is running. It tells two waits apart. */
    readonly recordCount?: number | undefined;
  } | undefined;
}

/** The response of `GET /:id/messages?before=ID`. */
export interface MessagePage<Message> {
  readonly version: number;
  readonly messages: readonly Message[];
  /** The message before these, if neither it nor an earlier one has changed since the version. */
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
  /** Names what the run waits for. A stream that has ended with the same mark has shown it all. */
  readonly waitMark?: string | undefined;
  /** The text of its error. */
  readonly failure?: string | undefined;
}
