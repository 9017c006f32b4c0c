/**
 * Carries out the command of a parent, in the entity that has the child's id.
 *
 * That call waits for the parent, but no call of a parent ever waits for a child. Neither waits for
 * the other once its key moves, since the next owner may be waiting for that key.
 *
 * @module
 */

import { isPulsingError } from "../../errors.ts";
import {
  type ChildCommand,
  childIdOf,
  type CommandAnswer,
  decideCommand,
} from "../children/child_commands.ts";
import { cancelled, idIsTaken } from "../errors.ts";
import { isCancel } from "../journal/child_table.ts";
import { callInBatch } from "../messages/run_calls.ts";
import { hasEnded } from "./run_fields.ts";
import type { RunKeeper } from "./run_keeper.ts";

/** Runs in a call of the entity. */
export async function obey(keeper: RunKeeper, command: ChildCommand): Promise<CommandAnswer> {
  const { link } = keeper.fields.state;
  const isKnown = link?.uid === command.uid && link.round === command.round;
  if (!isKnown) {
    // That child is gone. Usually it has reported, and the parent ignores this answer.
    if (command.args === undefined) {
      return { refusal: keeper.env.values.encodeError(cancelled(keeper.env.label)) };
    }
    const answer = await takeOn(keeper, command, command.args);
    if (answer !== "accepted") return answer;
  }
  if (isCancel(command.wish)) await keeper.cancel(command.wish === "cancel" ? "usual" : "forced");
  return "accepted";
}

/** Makes this run the child of a new command. */
async function takeOn(
  keeper: RunKeeper,
  command: ChildCommand,
  args: Uint8Array,
): Promise<CommandAnswer> {
  const { services, values, entity, label } = keeper.env;
  const argument = { ...childIdOf(command), wish: command.wish };
  const question = { to: command.parent, method: "confirmOrders", argument };
  const isConfirmed = await keeper.unlessMoving(callInBatch<boolean>(services, question));
  if (!isConfirmed) return "later";
  const { state } = keeper.fields;
  const cancelledAt = await keeper.openCancelledAt();
  const decision = decideCommand(command, {
    state: state.state,
    link: state.link,
    hasEnded: hasEnded(state),
    hasUnsent: state.hasUnsent === true,
    cancelledForMs: cancelledAt === undefined ? undefined : services.clock.wallTime() - cancelledAt,
  });
  const link = { ...childIdOf(command), isReported: false };
  switch (decision) {
    case "start":
      return keeper.startChild({ ...command, args }, link);
    case "adopt":
      await keeper.relink(link);
      return "accepted";
    case "retry":
      try {
        await keeper.retry(command.wish === "forceRun" ? "forced" : "usual", link);
        return "accepted";
      } catch (error) {
        if (!isPulsingError(error, "wrong-state")) throw error;
        return { refusal: values.encodeError(error) };
      }
    case "replace":
      entity.delete();
      return "later";
    case "evict":
      await keeper.cancel("usual");
      return "later";
    case "wait":
      return "later";
    case "refuse":
      return { refusal: values.encodeError(idIsTaken(label)) };
    default:
      return decision satisfies never;
  }
}
