/** The client of a bank that pays once for each idempotency key. */

import { PulsingBusinessError, type StepContext } from "@pulsing/core";
import { bankUrl } from "./settings.ts";

export interface Refund {
  readonly order: string;
  readonly dollars: number;
}

/** Pays a refund, and returns the bank's receipt. */
export async function pay(refund: Refund, { stepId, signal }: StepContext): Promise<string> {
  const response = await fetch(`${bankUrl}/refunds`, {
    method: "POST",
    headers: { "idempotency-key": stepId },
    body: JSON.stringify(refund),
    signal,
  });
  const text = await response.text();
  if (response.status === 402) throw new PulsingBusinessError("declined", text);
  if (!response.ok) throw new Error(`The bank has answered with ${response.status}`);
  return text;
}
