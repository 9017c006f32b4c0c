/**
 * The codec's rules for instances of classes in what the services store or publish.
 *
 * Any member of the cluster may read those bytes later, and nodes before 0.7.0 cannot decode an
 * instance. So one is refused while the cluster has such a member.
 *
 * @module
 */

import type { ServiceHost } from "../../actors/system/services/service_host.ts";
import { classRulesOf, tooOldForInstance } from "../../actors/wire/class_rules.ts";
import type { ClassRules } from "../../actors/wire/codec_hooks.ts";

export type { ClassRules };

/** @param verb What is done with the values, for the error of the kind `"unsupported"`. */
export function storedClassesOf(host: ServiceHost, verb: "store" | "publish"): ClassRules {
  return {
    ...classRulesOf(host.node.logger),
    admit(name) {
      const nodeIds = host.membersBefore("0.7.0");
      if (nodeIds.length > 0) throw tooOldForInstance(verb, name, nodeIds);
    },
  };
}
