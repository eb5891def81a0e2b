/**
 * What can be seen of a server from outside.
 *
 * @module
 */
import { ageMsOf, isOutOfTouch } from "./time/staleness.ts";
import type { RaftLog } from "./log/log.ts";
import type { Progress } from "./replication/progress.ts";
import type { Role } from "./role.ts";
import type { ServerState } from "./state.ts";
import type { Configuration, LogPosition, NodeId, RoleName } from "./types.ts";

/** What can be seen of a server from outside. */
export interface RaftView {
  readonly id: NodeId;
  readonly role: RoleName;
  readonly currentTerm: number;
  readonly votedFor: NodeId;
  /** The leader that this server knows, itself included, or 0. */
  readonly leader: NodeId;
  readonly lastLogIndex: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  /** The newest snapshot; index 0 if there is none. */
  readonly snapshot: LogPosition;
  /** Which life of the node this is (`incarnations.ts`). */
  readonly life: number;
  readonly log: Pick<
    RaftLog,
    "base" | "termAt" | "entryAt" | "slice" | "lastIndex" | "durableIndex" | "loadedAfter" | "spanOfBytes"
  >;
  /** The members, committed or not; and as far as that is known to be committed. */
  readonly configuration: Configuration;
  readonly committedConfiguration: Configuration;
  /** A leader's followers. */
  readonly progress: ReadonlyMap<NodeId, Readonly<Progress>> | undefined;
  /** All that the role consists of. */
  readonly part: Readonly<Role>;
  /** How old the state may be: all writes that were answered before are in it. Undefined if that cannot be told. */
  readonly ageMs: number | undefined;
  /** Whether the state is so old that the others may have gone on without this server. */
  readonly isOutOfTouch: boolean;
  /** The longest election timeout. */
  readonly electionTimeoutMs: number;
  /** The server's own time, for comparison with the times in here. */
  readonly nowMs: number;
}

export function viewOf(state: ServerState): RaftView {
  const { role } = state;
  return {
    id: state.id,
    role: role.name,
    currentTerm: state.currentTerm,
    votedFor: state.votedFor,
    leader: role.name === "leader" ? state.id : role.name === "follower" ? role.leader : 0,
    lastLogIndex: state.log.lastIndex,
    commitIndex: state.commitIndex,
    lastApplied: state.lastApplied,
    snapshot: state.snapshot,
    life: state.life,
    log: state.log,
    configuration: state.configuration,
    committedConfiguration: state.committedConfiguration,
    progress: role.name === "leader" ? role.progress : undefined,
    part: role,
    ageMs: ageMsOf(state),
    isOutOfTouch: isOutOfTouch(state),
    electionTimeoutMs: state.options.electionTimeoutMs.max,
    nowMs: state.nowMs,
  };
}
