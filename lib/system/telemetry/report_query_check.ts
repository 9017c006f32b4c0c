/**
 * Checks the question for a report, which may come from any node.
 *
 * @module
 */

import type { ReportQuery } from "../node_report.ts";
import { RANKS } from "./actor_list.ts";

const MAX_TEXT_LENGTH = 1_024;

type Rule = readonly [expected: string, holds: (value: unknown) => boolean];

const COUNT: Rule = [
  "an integer from 0 on",
  (value) => Number.isInteger(value) && Number(value) >= 0,
];
const SWITCH: Rule = ["a boolean", (value) => typeof value === "boolean"];
const TEXT: Rule = [
  `a text of at most ${MAX_TEXT_LENGTH} characters`,
  (value) => typeof value === "string" && value.length <= MAX_TEXT_LENGTH,
];
const SORT: Rule = [
  `one of ${Object.keys(RANKS).join(", ")}`,
  (value) => typeof value === "string" && Object.hasOwn(RANKS, value),
];

const RULES: Readonly<Record<keyof ReportQuery, Rule>> = {
  actors: COUNT,
  sort: SORT,
  match: TEXT,
  runtime: SWITCH,
  links: SWITCH,
  after: COUNT,
  follow: TEXT,
};

/**
 * Unknown fields are ignored, so that newer tools can ask older nodes.
 *
 * @throws {TypeError} A known field has a wrong value.
 */
export function checkQuery(query: ReportQuery): void {
  if (typeof query !== "object" || query === null) {
    throw new TypeError("Cannot make a report: the query is not an object");
  }
  for (const [name, [expected, holds]] of Object.entries(RULES)) {
    const value: unknown = Reflect.get(query, name);
    if (value === undefined || holds(value)) continue;
    throw new TypeError(`Cannot use "${name}" of the query: expected ${expected}`);
  }
}
