/** The options of the dashboard, the live web page about a cluster. */

import type { ActorSystem } from "../actors/system/actor_system.ts";

/** A call that somebody wants to make from the page. */
export interface DashboardCall<User = unknown> {
  /** What `identify` has returned. */
  readonly user: User;
  /** The name of the actor, as in `spawn`: `"counter"`, `"rooms/lobby"`. */
  readonly actor: string;
  /** The name of the method. */
  readonly method: string;
  /** The arguments of the call. */
  readonly args: readonly unknown[];
}

/**
 * The options of {@link dashboard}.
 *
 * @typeParam User What `identify` returns.
 */
export interface DashboardOptions<User = unknown> {
  /**
   * Returns the user who made a request, as in the gateway. Without a user the answer is 401.
   *
   * Every user sees everything, the state of entities included, so accept only operators. The page
   * sends its cookies. After a 401 it asks for a token, and sends that as `Authorization: Bearer`.
   */
  readonly identify: (
    request: Request,
  ) => User | undefined | null | false | Promise<User | undefined | null | false>;
  /**
   * Decides about each call from the page; only `true` allows it. Without it, there are no calls.
   */
  readonly allow?: (call: DashboardCall<User>) => boolean | Promise<boolean>;
  /**
   * The system that asks the cluster. On the port of a node, that node is used instead.
   *
   * @default the global system
   */
  readonly system?: ActorSystem;
}

/**
 * The options of {@link serveDashboard}. The page always needs the token in the server's `url`. If
 * `identify` is set, it needs a user too.
 *
 * @typeParam User What `identify` returns.
 */
export interface ServeDashboardOptions<User = unknown> extends Partial<DashboardOptions<User>> {
  /**
   * The port on 127.0.0.1; 0 takes a free one.
   *
   * @default 7790
   */
  readonly port?: number;
  /**
   * Gives the page its buttons, which call actors and control running calls, workflow runs, failed
   * jobs, and holds (an operator's pauses of work). If `allow` is set, it still decides about
   * calls of actors.
   *
   * @default false
   */
  readonly allowCalls?: boolean;
}
