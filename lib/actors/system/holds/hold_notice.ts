/**
 * Spreads a node's list of holds with the names of the cluster, as the metadata of an actor.
 *
 * Names reach new members before they begin to work, and also visitors and worker threads. So
 * these need no storage and send no question. A node that has never known a hold has no such actor.
 *
 * @module
 */

import { ClassBody } from "../../actor/cell/actor_body.ts";
import { methodsOf } from "../../actor/classes/methods.ts";
import { MAX_TEXT, type Metadata } from "../../actor/metadata.ts";
import type { NodeId } from "../../../base/address.ts";
import type { HoldList } from "../../../base/contracts/holds.ts";
import { runtimeActor } from "../services/runtime_actor_marks.ts";
import type { ServiceHost } from "../services/service_host.ts";
import { listIn, newer, NO_HOLDS, textOf } from "./hold_list.ts";

/** The path of the actor. */
export const NOTICE_PATH = "system/holds";

/** Replaces the list that this node shows to others. */
export function publish({ node, draining }: ServiceHost, list: HoldList): void {
  if (draining.aborted) return; // its names are withdrawn
  node.cellAt(NOTICE_PATH)?.kill();
  const notice = runtimeActor(new HoldNotice(list));
  void node.spawn(() => new ClassBody(notice, methodsOf(HoldNotice), false), {
    path: NOTICE_PATH,
    className: "HoldNotice",
    mailboxCapacity: undefined,
    mailboxOverflow: "wait",
    supervision: undefined,
    isPublic: true,
  });
}

/** The latest list that any member shows, without the mark of a restore into that member's storage. */
export function published({ cluster }: ServiceHost): HoldList {
  return cluster.names.instances(NOTICE_PATH)
    .flatMap(({ metadata }) => listOfNotice(metadata) ?? [])
    .map(({ version, holds }) => ({ version, holds }))
    .reduce(newer, NO_HOLDS);
}

/** The members that show the mark of an unfinished restore. It may have finished a moment ago. */
export function restoringNodes({ cluster }: ServiceHost): NodeId[] {
  return cluster.names.instances(NOTICE_PATH)
    .filter(({ metadata }) => listOfNotice(metadata)?.restore !== undefined)
    .map(({ nodeId }) => nodeId);
}

function listOfNotice(metadata: Metadata): HoldList | undefined {
  return listIn(Object.values(metadata).join(""));
}

class HoldNotice {
  readonly #text: string;

  constructor(list: HoldList) {
    this.#text = textOf(list);
  }

  /** The text in pieces. Their names are numbers, so every copy has them in order. */
  metadata(): Metadata {
    const pieces: Metadata = {};
    for (let start = 0; start < this.#text.length; start += MAX_TEXT) {
      pieces[start] = this.#text.slice(start, start + MAX_TEXT);
    }
    return pieces;
  }
}
