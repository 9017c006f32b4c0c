/**
 * Messages that the tests of the releases match, and that have another wording today.
 *
 * @module
 */

/** A text in the released tests, and what stands there today. Error kinds and classes must stay. */
export const REWORDED: readonly (readonly [then: string, today: string])[] = [
  ["a child failed for good", "a child failed permanently"],
  ["a told message failed", "a tell failed"],
  ["a worker was given up", "a worker was abandoned"],
  ['includes("given up")', 'includes("abandoned")'],
  ["cannot be linked", "cannot link to a member"],
  ["give long computing", "move long computations"],
  ["it takes a core until", "it may take a core until"],
  ["killed while it worked on it", "killed while handling the call"],
  ["must be made anew", "a restart needs a new object"],
  ["news not sent", "could not send a cluster update"],
  ["no sign of life", "is not responding"],
  ["nobody knows the name", "the host name is unknown"],
  ["something else than one of the candidates", "not one of the candidates"],
  ["/starts on the node that spawns it/", "/has a process of its own/"],
  ["calls wait for names", "calls already wait for names"],
  ["all 2 compute", "all 2 still run"],
  ["/an instance of AsyncGenerator,/", "/an instance of AsyncGenerator at/"],
  ["/start a new run/", "/continueWith/"],
  ["circuit is open for", "is tried again in"],
  ["which would run no finished step again$/", "which runs work under a new name or key anew/"],
  [
    `'That would run the finished step "mail#1" again.'`,
    `'That would run the finished step "mail#1" again. Work under a new name or key runs anew.'`,
  ],
  ["/not left/", "/could not leave/"],
  ["the other node takes no more of this one", "the other node's limit of watches is reached"],
];
