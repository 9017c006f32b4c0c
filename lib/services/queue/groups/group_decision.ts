/**
 * Decides which reader of a consumer group has a bucket (partition) of a queue. A pure function,
 * without time and network, which `bucket_group.ts` calls. Each reader that gets the bucket also
 * gets a _grant_, a fencing token that it passes with its commits.
 *
 * Readers ask only for their share, the buckets that bucket 0 has told them to read; see
 * `share_decision.ts`. The first one to ask has the bucket until it leaves.
 *
 * Readers of versions without shares ask for all buckets. While one of them is there, bucket `b`
 * goes to number `b % readers.length` of its readers, sorted by their ids. When that changes, the
 * bucket asks its reader to give it back first, so that the reader can commit what it has read:
 *
 * ```text
 * a joins                 a: granted, grant 1
 * b joins                 a: recalled
 * a commits, returns it   b: granted, grant 2
 * a commits again         refused: its grant is not the last one
 * ```
 *
 * A reader that does not return the bucket in time loses it.
 *
 * @module
 */

/** The readers of one group at one bucket. */
export interface GroupState {
  readonly bucketId: number;
  /** The ids of the connected readers, sorted. */
  readonly readers: readonly string[];
  /** The readers of versions without shares, which ask for all buckets. */
  readonly unplanned: readonly string[];
  /** The reader that has the bucket. */
  readonly holder: string | undefined;
  /** Increases with each reader that gets the bucket. Only the last grant may commit. */
  readonly grant: number;
  /** Whether the holder was asked to give the bucket back. */
  readonly isRecalled: boolean;
  /** Whether to wait for the reader that had the bucket before it moved to this node. */
  readonly isAwaited: boolean;
}

/** What can happen to a group at a bucket. */
export type GroupEvent =
  /** A reader has connected; `grant` is the last one it got, if it lost its connection. */
  | {
    readonly kind: "joined";
    readonly reader: string;
    readonly grant: number | undefined;
    /** Whether the reader asks for its share only, and not for all buckets. */
    readonly isPlanned?: boolean;
  }
  /** A reader has left, or its node is lost. */
  | { readonly kind: "left"; readonly reader: string }
  /** The holder gives the bucket back. */
  | { readonly kind: "returned"; readonly grant: number }
  /** The time is over for the reader that the group waits for. */
  | { readonly kind: "late" };

/** What to tell a reader. */
export interface GroupNotice {
  readonly reader: string;
  /**
   * What happened to the reader.
   *
   * - `"granted"`: the reader gets the bucket, and begins at the last commit.
   * - `"kept"`: it still has the bucket, and goes on where it was.
   * - `"recalled"`: it must commit and give the bucket back.
   * - `"revoked"`: it has lost the bucket, since it did not give it back in time.
   */
  readonly kind: "granted" | "kept" | "recalled" | "revoked";
}

/** The result of an event. */
export interface GroupDecision {
  readonly state: GroupState;
  readonly notices: readonly GroupNotice[];
}

/**
 * The state of a group when its bucket has just been opened.
 *
 * @param stored The last result of {@link encodeGrant}; 0 if the group is new.
 * @param first The number before the first grant, for a new group.
 */
export function initialState(bucketId: number, stored: number, first: number): GroupState {
  const grant = stored === 0 ? first : Math.floor(stored / 2);
  const common = { bucketId, readers: [], unplanned: [], holder: undefined, isRecalled: false };
  return { ...common, grant, isAwaited: stored % 2 === 1 };
}

/** Encodes the last grant, and whether a reader holds it, as a number for the next owner. */
export function encodeGrant({ grant, holder }: GroupState): number {
  return 2 * grant + (holder === undefined ? 0 : 1);
}

/** Whether the group waits for a reader, which must be limited in time. */
export function isWaiting({ isRecalled, isAwaited, readers }: GroupState): boolean {
  return isRecalled || (isAwaited && readers.length > 0);
}

/** Decides which reader has the bucket after an event. */
export function decideGroup(state: GroupState, event: GroupEvent): GroupDecision {
  switch (event.kind) {
    case "joined": {
      const { reader, grant } = event;
      const readers = [...new Set([...state.readers, reader])].sort();
      const unplanned = state.unplanned.filter((other) => other !== reader).concat(
        event.isPlanned ? [] : [reader],
      );
      // A reader that connects again may have missed its grant, so it gets a new one.
      const before = { ...state.holder === reader ? free(state) : state, readers, unplanned };
      const isBack = before.holder === undefined && state.grant > 0 && grant === state.grant;
      if (!isBack) return balanced(before);
      const back = { ...before, holder: reader, isAwaited: false };
      return balanced(back, [{ reader, kind: "kept" }]);
    }
    case "left": {
      const readers = state.readers.filter((reader) => reader !== event.reader);
      const isHeld = state.holder !== undefined && state.holder !== event.reader;
      const unplanned = state.unplanned.filter((reader) => reader !== event.reader);
      return balanced({ ...isHeld ? state : free(state), readers, unplanned });
    }
    case "returned":
      return event.grant === state.grant ? balanced(free(state)) : { state, notices: [] };
    case "late": {
      const { holder, isRecalled } = state;
      const isRevoked = isRecalled && holder !== undefined;
      if (!isRevoked) return balanced({ ...state, isAwaited: false });
      return balanced(free(state), [{ reader: holder, kind: "revoked" }]);
    }
  }
}

function free(state: GroupState): GroupState {
  return { ...state, holder: undefined, isRecalled: false };
}

/** Gives a free bucket to the reader that should have it, or asks the holder to return it. */
function balanced(state: GroupState, notices: readonly GroupNotice[] = []): GroupDecision {
  const { readers, holder, bucketId, grant } = state;
  const reader = state.unplanned.length === 0
    ? holder ?? readers[0]
    : readers[bucketId % readers.length];
  if (reader === undefined || state.isAwaited) return { state, notices };
  if (reader === holder) {
    if (!state.isRecalled) return { state, notices };
    // The reader that should have got the bucket has left.
    return {
      state: { ...state, isRecalled: false },
      notices: [...notices, { reader, kind: "kept" }],
    };
  }
  if (holder === undefined) {
    const given = { ...state, holder: reader, grant: grant + 1 };
    return { state: given, notices: [...notices, { reader, kind: "granted" }] };
  }
  if (state.isRecalled) return { state, notices };
  const recalled: GroupNotice = { reader: holder, kind: "recalled" };
  return { state: { ...state, isRecalled: true }, notices: [...notices, recalled] };
}
