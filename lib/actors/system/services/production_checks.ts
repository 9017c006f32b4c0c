/**
 * Checks declared entity classes, workflows and chats for a system with the option `production`.
 *
 * A declaration and a system can come in either order. Whichever is second throws: `entity` for a
 * system that runs, and the start of a system for all that has been declared before it.
 *
 * @module
 */

import { runningNodes, type ServiceHost } from "./service_host.ts";

/** What the checks need to know about an entity class, a workflow or a chat. */
export interface Declaration {
  /** Its kind and name, as in `workflow "refund"`. */
  readonly what: string;
  /** The option that it lacks, as the user would write it. */
  readonly missingOption: string | undefined;
  readonly hasOwnStorage: boolean;
  /** The only system that hosts it, if it names one. */
  readonly system: unknown;
}

/** The declarations that later systems will host. */
const declarations = new Set<Declaration>();

/**
 * Checks a declaration for the running systems, and for later ones until the result is disposed.
 *
 * @throws {TypeError} A running system is in production, and the declaration lacks something.
 */
export function declareForProduction(declaration: Declaration): Disposable {
  const { system } = declaration;
  for (const host of runningNodes()) {
    if ((system ?? host.system) === host.system) check(host, [declaration]);
  }
  if (system === undefined) declarations.add(declaration);
  return {
    [Symbol.dispose]: () => {
      declarations.delete(declaration);
    },
  };
}

/**
 * Checks all that a starting system is about to host.
 *
 * @throws {TypeError} It is in production. The message lists what each declaration lacks.
 */
export function checkDeclarations(host: ServiceHost): void {
  // A later declaration replaces one of the same name, as after a reload.
  const latest = new Map([...declarations].map((one) => [one.what, one]));
  check(host, [...latest.values()]);
}

function check({ isProduction, storage }: ServiceHost, hosted: readonly Declaration[]): void {
  if (!isProduction) return;
  const faults = hosted.filter((one) => one.missingOption !== undefined)
    .map(({ what, missingOption }) => `give ${what} the option ${missingOption}`);
  const unstored = hosted.filter((one) => !one.hasOwnStorage).map(({ what }) => what);
  if (storage === undefined && unstored.length > 0) {
    faults.push(
      `choose a storage for ${unstored.join(", ")}: set "storage" or PULSING_STORAGE to the URL ` +
        'of a database, to "sqlite:./entity_storage" (where runs are by default), or to "memory"',
    );
  }
  if (faults.length > 0) throw new TypeError(`Cannot run in production: ${faults.join("; ")}`);
}
