/** The default timeout for the calls of a queue's writers, readers and workers. */

/**
 * How long to look for a bucket, and to wait for its storage, unless users set a timeout.
 *
 * Longer than it takes to notice that a node is dead.
 */
export const DEFAULT_TIMEOUT_MS = 30_000;
