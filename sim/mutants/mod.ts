/**
 * All mutants that the simulator must detect.
 *
 * @module
 */
import type { Mutant } from "../mutant.ts";
import { STALENESS_MUTANTS } from "./staleness.ts";
import { CLIENT_MUTANTS } from "./clients.ts";
import { STALE_STATE_MUTANTS } from "./stale_state.ts";
import { HISTORY_MUTANTS } from "./history.ts";
import { INCARNATION_MUTANTS } from "./incarnations.ts";
import { MEMBER_MUTANTS } from "./members.ts";
import { QUEUE_CONTROL_MUTANTS } from "./queue_controls.ts";
import { QUEUE_MUTANTS } from "./queues.ts";
import { REPLICATION_MUTANTS } from "./replication.ts";
import { SERVICE_MUTANTS } from "./service.ts";
import { STATE_MUTANTS } from "./states.ts";
import { SHUTDOWN_MUTANTS } from "./shutdown.ts";
import { SLOWNESS_MUTANTS } from "./slowness.ts";
import { STORAGE_MUTANTS } from "./storage.ts";
import { STORE_MUTANTS } from "./store.ts";
import { TIME_MUTANTS } from "./time.ts";
import { EVENT_LOOP_MUTANTS } from "./event_loop.ts";
import { VOTE_MUTANTS } from "./votes.ts";

/** All mutants by topic, starting with the topics of the Raft paper. */
export const MUTANT_GROUPS: Readonly<Record<string, readonly Mutant[]>> = {
  "Leader election": VOTE_MUTANTS,
  "Log replication and snapshots": REPLICATION_MUTANTS,
  "Reads, sessions and the state machine": SERVICE_MUTANTS,
  "Persistence and recovery": STORAGE_MUTANTS,
  "Membership, leader stability and follower reads": MEMBER_MUTANTS,
  "State that outlives a leader change or snapshot": STALE_STATE_MUTANTS,
  "Rejoining after data loss": INCARNATION_MUTANTS,
  "Divergence detection": STATE_MUTANTS,
  "Staleness bounds": STALENESS_MUTANTS,
  "Replicated time": TIME_MUTANTS,
  "Transactions, leases and watches": STORE_MUTANTS,
  "Job queues": QUEUE_CONTROL_MUTANTS,
  "Databases with history": HISTORY_MUTANTS,
  "Batches and buffers": QUEUE_MUTANTS,
  "Event loop": EVENT_LOOP_MUTANTS,
  "Slow disks and links": SLOWNESS_MUTANTS,
  "Graceful shutdown": SHUTDOWN_MUTANTS,
  "Client library": CLIENT_MUTANTS,
};

export const MUTANTS: readonly Mutant[] = Object.values(MUTANT_GROUPS).flat();

/** Bugs that take only the Raft paper to understand, in the order in which to study them. */
export const CLASSIC_BUGS: readonly string[] = [
  "votes-twice",
  "vote-ignores-log",
  "no-consistency-check",
  "commits-on-one",
  "commits-old-terms",
  "reads-without-quorum",
];

export function findMutant(name: string): Mutant | undefined {
  return MUTANTS.find((mutant) => mutant.name === name);
}
