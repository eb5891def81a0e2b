/**
 * Settings shared by several mutants.
 *
 * @module
 */
import { NO_FAULTS, type SettingsOverride } from "../settings.ts";

/**
 * Clients that fill the log of any node acting as leader, with batches large enough to replicate it quickly.
 */
export const BUSY_CLIENTS = {
  thinkMs: 40,
  clients: 5,
  inFlight: 3,
  keys: 3,
  maxAppendBytes: 1_000_000,
  maxInflightAppends: 4,
} as const satisfies SettingsOverride;

/** Isolates every new leader, with no other faults, so logs get tails from different terms. */
export const ISOLATED_LEADERS = {
  ...BUSY_CLIENTS,
  nodes: 3,
  clients: 2,
  thinkMs: 200,
  safetyMs: 20_000,
  leaderIsolation: 1,
  network: { meanDelayMs: 2, loss: 0 },
  faults: NO_FAULTS,
} as const satisfies SettingsOverride;

/** Triggers Figure 8: a leader replicates an earlier term's tail entry by entry and is isolated partway. */
export const FIGURE_8: SettingsOverride = {
  ...ISOLATED_LEADERS,
  maxAppendBytes: 1,
  maxInflightAppends: 1,
  heartbeatMs: 50,
  electionTimeoutMs: { min: 300, max: 600 },
};
