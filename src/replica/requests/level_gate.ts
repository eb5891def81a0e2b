/**
 * Rejects commands above the cluster's feature level (`src/raft/membership/feature_levels.ts`). An older
 * member would skip such a command while the others applied it, and their states would diverge.
 *
 * @module
 */
import type { ClientResponse } from "../../../packraft/mod.ts";
import { formatThrown, type ReplicatedState } from "../../state_machine/mod.ts";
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
    // The command is not in the log yet. Crashing here would let any client take down one leader after
    // another.
    return stateMachineError(
      `requiredLevel() of the state machine "${machine.name}" failed: ${formatThrown(error)}`,
    );
  }
  if (level <= 0) return undefined;
  const committed = raft.committedConfiguration;
  const isReached = level <= Math.min(known.length, committed.levels?.length ?? 0);
  if (isReached && !hasConflictingLevels(committed, known)) return undefined;
  const { leader, configuration } = raft.view();
  // The leader may know a higher level. Don't queue the command: this node could be the leader by the next
  // flush.
  if (!raft.isLeader) return notLeader(raft.view(), raft.addressOf(leader));
  const neededVersion = known[level - 1];
  // A new leader does not yet know that the level in its log is committed. If it does not support that level,
  // or names it differently, it exits on applying it. Either way, a retry may succeed.
  const logged = configuration.levels?.length ?? 0;
  if (logged >= Math.min(level, known.length + 1)) return levelNotCommitted();
  if (neededVersion !== undefined) {
    const older = membersBelow(level, raft);
    // If all members support the level, it is about to be raised. A new cluster's first commands must be
    // retryable.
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
