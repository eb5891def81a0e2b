/**
 * The scenario registry. See `../dsl/scenario.ts` for how to write a scenario.
 *
 * @module
 */
import type { Scenario } from "../dsl/scenario.ts";
import { FOLLOWER_READ_SCENARIOS } from "../slow/follower_reads.ts";
import { SLOW_RUNS } from "../slow/runs.ts";
import { SLOW_SCENARIOS } from "../slow/scenarios.ts";
import { REMOVAL_SCENARIOS } from "./removals.ts";
import { DIRECTORY_SCENARIOS } from "./directories.ts";
import { DISK_SCENARIOS } from "./disks.ts";
import { BOOTSTRAP_SCENARIOS, CONSENT_SCENARIOS } from "./bootstrap.ts";
import { MEMBER_SCENARIOS } from "./members.ts";
import { MOVE_SCENARIOS } from "./moves.ts";
import { NETWORK_SCENARIOS } from "./networks.ts";
import { NUMBER_SCENARIOS } from "./numbers.ts";
import { CLIENT_SCENARIOS } from "./clients.ts";
import { KNOWN_BUG_SCENARIOS } from "./known_bugs.ts";
import { CLIENT_CONNECTION_SCENARIOS } from "./client_connections.ts";
import { STALE_REJOIN_SCENARIOS } from "./stale_rejoins.ts";
import { REPLICATION_SCENARIOS } from "./replication.ts";
import { SEGMENT_SCENARIOS } from "./segments.ts";
import { SNAPSHOT_SCENARIOS } from "./snapshots.ts";
import { STATE_SCENARIOS } from "./states.ts";
import { SHUTDOWN_SCENARIOS } from "./shutdown.ts";
import { STORE_SCENARIOS } from "./store.ts";
import { TIME_SCENARIOS } from "./time.ts";
import { EVENT_LOOP_SCENARIOS } from "./event_loop.ts";
import { TRANSFER_SCENARIOS } from "./transfers.ts";
import { UNLOADED_SCENARIOS } from "./unloaded.ts";
import { VOTE_SCENARIOS } from "./votes.ts";

export { runScenario } from "../dsl/scenario.ts";

export const SCENARIOS: readonly Scenario[] = [
  ...VOTE_SCENARIOS,
  ...REPLICATION_SCENARIOS,
  ...CLIENT_SCENARIOS,
  ...CLIENT_CONNECTION_SCENARIOS,
  ...DISK_SCENARIOS,
  ...DIRECTORY_SCENARIOS,
  ...SEGMENT_SCENARIOS,
  ...BOOTSTRAP_SCENARIOS,
  ...CONSENT_SCENARIOS,
  ...STALE_REJOIN_SCENARIOS,
  ...SNAPSHOT_SCENARIOS,
  ...UNLOADED_SCENARIOS,
  ...NETWORK_SCENARIOS,
  ...MEMBER_SCENARIOS,
  ...REMOVAL_SCENARIOS,
  ...MOVE_SCENARIOS,
  ...TRANSFER_SCENARIOS,
  ...SHUTDOWN_SCENARIOS,
  ...NUMBER_SCENARIOS,
  ...STATE_SCENARIOS,
  ...STORE_SCENARIOS,
  ...TIME_SCENARIOS,
  ...EVENT_LOOP_SCENARIOS,
  ...SLOW_SCENARIOS,
  ...FOLLOWER_READ_SCENARIOS,
  ...SLOW_RUNS,
  ...KNOWN_BUG_SCENARIOS,
];

export function findScenario(name: string): Scenario | undefined {
  return SCENARIOS.find((scenario) => scenario.name === name);
}
