/**
 * The museum: every bug that the simulator must notice, by name.
 *
 * @module
 */
import type { Mutant } from "../mutant.ts";
import { AGE_MUTANTS } from "./staleness.ts";
import { CLIENT_MUTANTS } from "./clients.ts";
import { LEFTOVER_MUTANTS } from "./stale_state.ts";
import { LIFE_MUTANTS } from "./incarnations.ts";
import { MEMBER_MUTANTS } from "./members.ts";
import { QUEUE_MUTANTS } from "./queues.ts";
import { REPLICATION_MUTANTS } from "./replication.ts";
import { SERVICE_MUTANTS } from "./service.ts";
import { STATE_MUTANTS } from "./states.ts";
import { STOP_MUTANTS } from "./shutdown.ts";
import { STORAGE_MUTANTS } from "./storage.ts";
import { STORE_MUTANTS } from "./store.ts";
import { TIME_MUTANTS } from "./time.ts";
import { TURN_MUTANTS } from "./event_loop.ts";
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
  ...LIFE_MUTANTS,
  ...AGE_MUTANTS,
  ...TIME_MUTANTS,
  ...TURN_MUTANTS,
  ...STOP_MUTANTS,
  ...CLIENT_MUTANTS,
  ...LEFTOVER_MUTANTS,
];

export function mutantNamed(name: string): Mutant | undefined {
  return MUTANTS.find((mutant) => mutant.name === name);
}
