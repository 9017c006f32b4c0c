/** Collects what the listeners of `onFailure` are told. */

import assert from "node:assert/strict";
import type * as pul from "../../../mod.ts";

export class FailureList {
  readonly all: pul.Failure[] = [];
  /** The system that has reported each of them. */
  readonly systems: pul.ActorSystem[] = [];

  constructor(systems: readonly pul.ActorSystem[] = []) {
    for (const system of systems) this.listenTo(system);
  }

  listenTo(system: pul.ActorSystem): void {
    system.onFailure((failure) => {
      this.all.push(failure);
      this.systems.push(system);
    });
  }

  /** Such as `"actor counter: broken"`. */
  get lines(): string[] {
    return this.all.map(({ kind, name, error }) => `${kind} ${name}: ${error.message}`);
  }

  /** The one failure that was reported. */
  get only(): pul.Failure {
    assert.equal(this.all.length, 1, this.lines.join("\n"));
    return this.all[0]!;
  }
}

/** Asserts that the first frame of an error's stack is in the function with this name. */
export function assertThrownIn(error: unknown, name: string): void {
  assert.ok(error instanceof Error);
  assert.match(/\n +at .*/.exec(error.stack ?? "")?.[0] ?? "", new RegExp(`\\b${name}\\b`));
}
