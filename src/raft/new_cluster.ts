/**
 * How a server with an empty disk finds that its cluster is new: nobody remembers anything, and all have said so.
 * `isNewCluster` stands for those who do not answer, until somebody tells of a past (`rejoin.ts`).
 *
 * @module
 */
import { hasWaited, haveAnswered, rejoin } from "./rejoin_role.ts";
import type { Rejoining } from "./role.ts";
import type { ServerState } from "./state.ts";

/** Begins with an empty log if nobody has a past. Returns whether it did. */
export function maybeBeginCluster(state: ServerState, role: Rejoining, haveAllAnswered: boolean): boolean {
  const isVouchedFor = state.options.isNewCluster === true;
  const isToldOfPast = [...role.answers.values()].some(({ recall, term }) =>
    recall !== "new" && (recall !== "whole" || term > 0)
  );
  if (!state.rules.mayBeNew(isVouchedFor, isToldOfPast)) return false;
  if (!haveAllAnswered && !(isVouchedFor && hasWaited(state, role) && haveAnswered(role, role.heard))) {
    return false;
  }
  state.isVouchedFor = isVouchedFor;
  const reason = haveAllAnswered
    ? "all nodes are new"
    : "the cluster is new, as it was told, and nobody knows better";
  rejoin(state, 0, reason);
  return true;
}
