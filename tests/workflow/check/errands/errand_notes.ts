/** What errands and their callers write to the trace. Its order is the order of real time. */

/** A step or a wait. */
export interface Entry {
  /** As `status` shows it. */
  readonly id: string;
  /** The index of its leg in the plan, which goes on counting through the rounds. */
  readonly leg: number;
}

/** The result of a step, or the event that a wait has taken. */
export interface Got extends Entry {
  /** A token of one call of the step's function, or an event such as `"yes c7"`. */
  readonly value: string;
  readonly stepId?: string;
  /** The events that the wait was for. */
  readonly names?: readonly string[];
}

export type ErrandNote =
  & { readonly run: string }
  & (
    | { readonly kind: "execution"; readonly execution: string }
    /** A step's function is called. Its trail is stored by then. */
    | Entry & {
      readonly kind: "began";
      readonly execution: string;
      readonly stepId: string;
      readonly trail: readonly Got[];
    }
    /** A step's function is about to return or throw, or the workflow has got the end of a wait. */
    | Entry & { readonly kind: "ended"; readonly execution: string }
    /** A caller has read the outcome of the run. */
    | { readonly kind: "read"; readonly trail: readonly Got[] }
    /** A `send` begins, or has succeeded. The event is also its own id. */
    | { readonly kind: "sending" | "sent"; readonly event: string }
    /** A retry from an entry begins. If no answer follows, it may take effect at any later time. */
    | {
      readonly kind: "retrying";
      readonly call: string;
      readonly from: string;
      readonly force: boolean;
    }
    | { readonly kind: "retried" | "refused"; readonly call: string }
  );
