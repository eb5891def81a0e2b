/**
 * Keeps out of the log each command that some member would not understand (`src/raft/membership/feature_levels.ts`). That member
 * would leave it undone while others carry it out, and the states would differ.
 *
 * @module
 */
import type { ClientResponse } from "../../../packraft/mod.ts";
import { messageOf, type ReplicatedState } from "../../state_machine/mod.ts";
import { hasOtherLevels, type NodeId, type RaftServer } from "../../raft/mod.ts";
import {
  levelIsRising,
  needsHigherLevel,
  notLeader,
  refusedByMachine,
  unknownCommand,
  unnamedLevel,
} from "./responses.ts";

/** The answer to a command that must not be proposed; undefined if it may be. */
export function refusalOfCommand(
  command: Uint8Array,
  { machine, programName, levels: known, lent }: Pick<
    ReplicatedState,
    "machine" | "programName" | "levels" | "lent"
  >,
  raft: RaftServer,
): ClientResponse | undefined {
  let level: number;
  try {
    level = machine.levelOf?.(lent(command)) ?? 0;
  } catch (error) {
    // The bytes are not in the log yet. To end here would let any client end each leader in turn.
    return refusedByMachine(`levelOf() of the state machine "${machine.name}" failed: ${messageOf(error)}`);
  }
  if (level <= 0) return undefined;
  const committed = raft.committedConfiguration;
  const isReached = level <= Math.min(known.length, committed.levels?.length ?? 0);
  if (isReached && !hasOtherLevels(committed, known)) return undefined;
  const { leader, configuration } = raft.view();
  // The leader may know more. The command must not wait in the queue here: this server may lead by the next flush.
  if (!raft.isLeader) return notLeader(raft.view(), raft.addressOf(leader));
  const neededVersion = known[level - 1];
  // A new leader does not know yet that the level in its log is committed. If it is too old for that level, or has another
  // name for it, it ends as soon as it applies it. Either way the next attempt may succeed.
  const logged = configuration.levels?.length ?? 0;
  if (logged >= Math.min(level, known.length + 1)) return levelIsRising();
  if (neededVersion !== undefined) {
    const older = membersBelow(level, raft);
    // If nobody holds the level back, it rises in a moment. A new cluster must not refuse its first commands.
    return older.length === 0 ? levelIsRising() : needsHigherLevel(programName, neededVersion, older);
  }
  return Number.isInteger(level)
    ? unnamedLevel(machine.name, level, known.length)
    : unknownCommand(machine.name, command);
}

/** The members that have said that they do not know a level, or are silent. */
export function membersBelow(level: number, raft: RaftServer): NodeId[] {
  return raft.view().configuration.members.map(({ id }) => id).filter((id) =>
    (raft.levelAt(id) ?? level) < level
  );
}
