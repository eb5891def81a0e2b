/**
 * All mutants that the simulator must detect.
 *
 * @module
 */
import type { Mutant } from "../mutant.ts";
import { STALENESS_MUTANTS } from "./staleness.ts";
import { CLIENT_MUTANTS } from "./clients.ts";
import { STALE_STATE_MUTANTS } from "./stale_state.ts";
import { INCARNATION_MUTANTS } from "./incarnations.ts";
import { MEMBER_MUTANTS } from "./members.ts";
import { QUEUE_MUTANTS } from "./queues.ts";
import { REPLICATION_MUTANTS } from "./replication.ts";
import { SERVICE_MUTANTS } from "./service.ts";
import { STATE_MUTANTS } from "./states.ts";
import { SHUTDOWN_MUTANTS } from "./shutdown.ts";
import { STORAGE_MUTANTS } from "./storage.ts";
import { STORE_MUTANTS } from "./store.ts";
import { TIME_MUTANTS } from "./time.ts";
import { EVENT_LOOP_MUTANTS } from "./event_loop.ts";
import { VOTE_MUTANTS } from "./votes.ts";

export const MUTANTS: readonly Mutant[] = [
  ...VOTE_MUTANTS,
  ...REPLICATION_MUTANTS,
  ...SERVICE_MUTANTS,
  ...QUEUE_MUTANTS,
  ...STORAGE_MUTANTS,
  ...STORE_MUTANTS,
  ...STATE_MUTANTS,
  ...MEMBER_MUTANTS,
  ...INCARNATION_MUTANTS,
  ...STALENESS_MUTANTS,
  ...TIME_MUTANTS,
  ...EVENT_LOOP_MUTANTS,
  ...SHUTDOWN_MUTANTS,
  ...CLIENT_MUTANTS,
  ...STALE_STATE_MUTANTS,
];

export function findMutant(name: string): Mutant | undefined {
  return MUTANTS.find((mutant) => mutant.name === name);
}
