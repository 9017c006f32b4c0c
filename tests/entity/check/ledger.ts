/** The entity of the checks for state. It only appends, so its last state shows all earlier ones. */

import * as pul from "../../../mod.ts";

/** What a call has seen of the entries. */
export interface Sight {
  readonly length: number;
  readonly last: string | undefined;
}

/** The key that `forward` sends messages to. */
export const WITNESS = "witness";

export class Ledger {
  state: { entries: string[] } = { entries: [] };

  read(_id?: string): Sight {
    const { entries } = this.state;
    return { length: entries.length, last: entries.at(-1) };
  }

  append(id: string): Sight {
    this.state.entries.push(id);
    return this.read();
  }

  refuse(id: string): never {
    this.append(id);
    throw new pul.PulsingBusinessError("refused", id);
  }

  async remind(id: string): Promise<Sight> {
    const afterMs = this.state.entries.length % 4 * 1_000;
    await pul.context().schedule<Ledger>(id, { afterMs }).append(`${id} rang`);
    return this.append(id);
  }

  async forward(id: string): Promise<Sight> {
    const sight = this.append(id);
    await pul.entity<typeof Ledger>("Ledger").at(WITNESS).append(`${id} heard`);
    return sight;
  }
}
