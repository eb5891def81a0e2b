/**
 * Groups of settings that belong together. A setting in the file overrides that of the preset.
 *
 * @module
 */
import type { ClusterConfig } from "./cluster_config.ts";

export type Preset =
  & Pick<
    ClusterConfig,
    "heartbeatMs" | "lingerMs" | "hasConsole" | "logsMessages" | "isPolite"
  >
  & {
    /** By default the timeouts follow from the heartbeat. */
    readonly electionTimeoutMs?: ClusterConfig["electionTimeoutMs"];
  };

export const PRESETS = {
  /** These values were measured: `docs/internals/design/replication.md`. */
  production: { heartbeatMs: 90, lingerMs: 3_000, hasConsole: false, logsMessages: false, isPolite: false },
  /** Slow enough to read along: one heartbeat a second, and time to bet on the next leader. */
  classroom: {
    heartbeatMs: 1_000,
    electionTimeoutMs: { min: 5_000, max: 10_000 },
    lingerMs: 0,
    hasConsole: true,
    logsMessages: true,
    isPolite: true,
  },
} as const satisfies Readonly<Record<string, Preset>>;

export const PRESET_NAMES = Object.keys(PRESETS) as (keyof typeof PRESETS)[];
