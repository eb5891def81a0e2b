/**
 * Settings that more than one bug needs to show itself.
 *
 * @module
 */
import { NO_FAULTS, type SettingsOverride } from "../settings.ts";

/** Clients that fill the log of any node that takes itself for the leader, and batches that soon drain it. */
export const BUSY_CLIENTS = {
  thinkMs: 40,
  clients: 5,
  inFlight: 3,
  keys: 3,
  maxAppendBytes: 1_000_000,
  maxInflightAppends: 4,
} as const satisfies SettingsOverride;

/** Each new leader is cut off at a bad moment, and nothing else goes wrong. So logs get tails of different terms. */
export const AMBUSHES = {
  ...BUSY_CLIENTS,
  nodes: 3,
  clients: 2,
  thinkMs: 200,
  safetyMs: 20_000,
  ambush: 1,
  network: { meanDelayMs: 2, loss: 0 },
  faults: NO_FAULTS,
} as const satisfies SettingsOverride;

/** The occasion of Figure 8: a leader replicates a tail of an earlier term entry by entry, and is cut off in the middle. */
export const FIGURE_8: SettingsOverride = {
  ...AMBUSHES,
  maxAppendBytes: 1,
  maxInflightAppends: 1,
  heartbeatMs: 50,
  electionTimeoutMs: { min: 300, max: 600 },
};
