/**
 * Rejects commands above the cluster's feature level (`src/raft/membership/feature_levels.ts`). An older
 * member would skip such a command while the others applied it, and their states would diverge.
 *
 * @module
 */
import { type ClientResponse, errorMessage } from "../../../packraft/mod.ts";
import type { ReplicatedState } from "../../state_machine/mod.ts";
import { hasConflictingLevels, type NodeId, type RaftServer } from "../../raft/mod.ts";
import {
  levelNotCommitted,
  needsHigherLevel,
  notLeader,
  stateMachineError,
  undeclaredLevel,
  unknownCommand,
} from "./responses.ts";

/** Returns a rejection, or undefined if the command may be proposed. */
export function checkFeatureLevel(
  command: Uint8Array,
  { machine, programName, levels: known, isolateCommand }: Pick<
    ReplicatedState,
    "machine" | "programName" | "levels" | "isolateCommand"
  >,
  raft: RaftServer,
): ClientResponse | undefined {
  let level: number;
  try {
    level = machine.requiredLevel?.(isolateCommand(command)) ?? 0;
  } catch (error) {
    // Reject the command instead of crashing. It is not in the log yet, and a crash here would let any client
    // take down one leader after another.
    return stateMachineError(
      `requiredLevel() of the state machine "${machine.name}" failed: ${errorMessage(error)}`,
    );
  }
  if (level <= 0) return undefined;
  const committed = raft.committedConfiguration;
  const isReached = level <= Math.min(known.length, committed.levels?.length ?? 0);
  if (isReached && !hasConflictingLevels(committed, known)) return undefined;
  const { leader, configuration } = raft.view();
  // Redirect to the leader, which may know of a higher committed level. Redirect now instead of leaving that
  // to the proposal queue: if this node became leader before the next flush, it would propose a command that
  // has not passed this check.
  if (!raft.isLeader) return notLeader(raft.view(), raft.addressOf(leader));
  const neededVersion = known[level - 1];
  // Ask the client to retry in two cases. If the log has the required level, it may be committed without a
  // new leader knowing yet. If the log has a level that this build does not support, or names differently,
  // this leader exits on applying that entry, and the retry reaches the next leader.
  const logged = configuration.levels?.length ?? 0;
  if (logged >= Math.min(level, known.length + 1)) return levelNotCommitted();
  if (neededVersion !== undefined) {
    const older = membersBelow(level, raft);
    // If no member is too old, the leader is about to raise the level, so return a retryable error. A new
    // cluster's first commands often arrive in that window.
    return older.length === 0 ? levelNotCommitted() : needsHigherLevel(programName, neededVersion, older);
  }
  return Number.isInteger(level)
    ? undeclaredLevel(machine.name, level, known.length)
    : unknownCommand(machine.name, command);
}

/** The members that reported a lower level or are unreachable. */
export function membersBelow(level: number, raft: RaftServer): NodeId[] {
  return raft.view().configuration.members.map(({ id }) => id).filter((id) =>
    (raft.levelAt(id) ?? level) < level
  );
}
