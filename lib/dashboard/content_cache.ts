/**
 * Caches the rendered HTML of the dashboard for each `ViewLocation` (a view with its URL
 * parameters) that somebody has open. All viewers of one location share that HTML, and the
 * `ClusterPoller` that asks the nodes for its data. So ten browsers on the overview cause no more
 * polling than one.
 *
 * @module
 */

import { asError } from "../base/errors.ts";
import type { Snapshot } from "../operations/queries/snapshot.ts";
import { ClusterPoller } from "../operations/queries/cluster_poller.ts";
import type { ActorSystem } from "../actors/system/actor_system.ts";
import { hostOf } from "../actors/system/services/service_host.ts";
import { randomId, systemRandom } from "../base/platform/random.ts";
import { frame } from "./page/view_layout.ts";
import { empty } from "./page/parts.ts";
import { linkTo, type ViewLocation } from "./view_location.ts";
import type { Scene, View } from "./view.ts";
import { VIEWS } from "./views/all_views.ts";

/** With more locations in the cache, the one that was used least recently is forgotten. */
const MAX_LOCATIONS = 32;

/**
 * A location that nobody has looked at for this time is forgotten. Nodes stop measuring after so
 * long without a request for a report, so its poller would have to start again anyway.
 */
const FORGET_AFTER_MS = 60_000;

/** The refresh button does not ask again for reports that are younger. */
const FRESH_MS = 500;

const TIMEOUT_MS = 3_000;

/** The HTML of a location at one time. */
export interface Content {
  /**
   * Changes with each rendering. A browser sends the one that it has, and gets no HTML if it is
   * current.
   */
  readonly version: string;
  readonly text: Promise<string>;
}

interface Entry {
  readonly poller: ClusterPoller;
  usedAt: number;
  isOutdated?: boolean;
  last?: Content & { readonly snapshot: Snapshot; readonly failure: string | undefined };
}

/** What all contents of a page depend on. */
export interface ContentCacheOptions {
  /** Whether the page may call actors. */
  readonly canCall: boolean;
  /** Whether the page has the buttons that change jobs, calls, runs and holds (`steering.ts`). */
  readonly canSteer: boolean;
  /** Returns why there is no contact with the cluster, if there is none. */
  readonly failure: (() => Error | undefined) | undefined;
}

/**
 * Renders a location again only when its poller has a new snapshot, which is the sum of the nodes'
 * latest reports, or when the failure to reach the cluster has changed.
 */
export class ContentCache {
  readonly #system: ActorSystem;
  readonly #options: ContentCacheOptions;
  readonly #entries = new Map<string, Entry>();

  constructor(system: ActorSystem, options: ContentCacheOptions) {
    this.#system = system;
    this.#options = options;
  }

  /**
   * Returns the HTML of a location, for `dashboard.ts`. With `"paced"` the poller asks the nodes at
   * its own interval. `"fresh"` is for the refresh button, and asks unless the reports are very
   * young.
   */
  async of(location: ViewLocation, age: "fresh" | "paced"): Promise<Content> {
    const entry = this.#entryOf(location);
    const { poller } = entry;
    const maxAgeMs = entry.isOutdated ? 0 : age === "fresh" ? FRESH_MS : undefined;
    entry.isOutdated = false;
    const snapshot = await poller.latest(maxAgeMs);
    const failure = this.#options.failure?.()?.message;
    if (entry.last?.snapshot === snapshot && entry.last.failure === failure) return entry.last;
    const text = render(VIEWS[location.view], {
      ...{ location, snapshot, poller, failure },
      system: this.#system,
      canCall: this.#options.canCall,
      canSteer: this.#options.canSteer,
      timeoutMs: TIMEOUT_MS,
    });
    entry.last = { snapshot, failure, text, version: randomId(systemRandom) };
    return entry.last;
  }

  /** Makes the next look at each location ask the nodes, since a viewer has changed something. */
  outdate(): void {
    for (const entry of this.#entries.values()) {
      entry.isOutdated = true;
      delete entry.last;
    }
  }

  #entryOf(location: ViewLocation): Entry {
    const key = linkTo(location);
    const now = hostOf(this.#system).clock.now();
    for (const [oldest, { usedAt }] of this.#entries) {
      if (this.#entries.size < MAX_LOCATIONS && now - usedAt < FORGET_AFTER_MS) break;
      this.#entries.delete(oldest);
    }
    const options = { ...VIEWS[location.view].pollerOptions(location), timeoutMs: TIMEOUT_MS };
    const entry = this.#entries.get(key) ??
      { poller: new ClusterPoller(this.#system, options), usedAt: now };
    entry.usedAt = now;
    this.#entries.delete(key);
    this.#entries.set(key, entry);
    return entry;
  }
}

async function render(view: View, scene: Scene): Promise<string> {
  try {
    return frame(scene, await view.render(scene)).text;
  } catch (error) {
    return frame(scene, empty(asError(error).message)).text;
  }
}
