import { account, retry } from "./account.ts";
import { type Files, Journal } from "./journal.ts";
import type { Mistakes } from "./mistakes.ts";

export interface Transfer {
  id: string;
  from: string;
  to: string;
  amount: number;
}

const CLEARING_MS = 500;

/** Moves money in two steps. After a restart it finishes the transfers that it had begun. */
export class Teller {
  readonly #begun: Journal<Transfer> | undefined;

  constructor(files: Files, mistakes: Mistakes) {
    if (!mistakes.has("no durable intent")) this.#begun = new Journal(files, "transfers");
  }

  async onStart(): Promise<void> {
    // Repeating a finished transfer does no harm, because accounts know its keys.
    for (const transfer of await this.#begun?.entries() ?? []) void this.#move(transfer);
  }

  async transfer(transfer: Transfer): Promise<void> {
    await this.#begun?.add(transfer);
    await this.#move(transfer);
  }

  async #move({ id, from, to, amount }: Transfer): Promise<void> {
    await retry(() => account(from).book(`${id} debit`, -amount));
    await new Promise((resolve) => setTimeout(resolve, CLEARING_MS));
    await retry(() => account(to).book(`${id} credit`, amount));
  }
}
