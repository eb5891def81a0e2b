/**
 * The `[limits]` table of `cluster.toml`, which protects a node from overload and denial of service.
 *
 * @module
 */
import type { Table } from "./fields.ts";
import { SETTINGS } from "./settings.ts";

/** Per-node limits. Those that are undefined are derived from the host's memory and open file limit. */
export interface Limits {
  /** Memory budget for connections, watches, requests and responses. */
  readonly memoryBytes: number | undefined;
  /** Maximum connections on the client port. */
  readonly clientConnections: number | undefined;
  /** Maximum authenticated connections on the HTTP port. */
  readonly httpConnections: number | undefined;
  /**
   * How much of each connection or memory pool the clients of one non-admin token may hold, as a percentage
   * of the capacity that other tokens are not using.
   */
  readonly tokenPercent: number;
}

const MIB = 1024 * 1024;
/**
 * The lowest allowed `limits.memory_bytes`. It fits the smallest useful memory pools
 * (`src/runtime/memory/memory_pools.ts`).
 */
export const MIN_MEMORY_BYTES = 120 * MIB;
const CONNECTIONS = { min: 16, max: 1_000_000, typeName: "an integer" };

/** The valid values of each setting. */
export const LIMIT_RANGES: Readonly<Record<string, typeof CONNECTIONS>> = {
  memory_bytes: { min: MIN_MEMORY_BYTES, max: 1024 * 1024 * MIB, typeName: "an integer number of bytes" },
  client_connections: CONNECTIONS,
  http_connections: CONNECTIONS,
  token_percent: { min: 1, max: 100, typeName: "an integer" },
};

/** The limits that apply without a `[limits]` table. */
export const DEFAULT_LIMITS: Limits = {
  memoryBytes: undefined,
  clientConnections: undefined,
  httpConnections: undefined,
  tokenPercent: 75,
};

/**
 * Validates the `[limits]` table.
 *
 * @throws {ConfigError} for the first invalid setting
 */
export function parseLimits(table: Table): Limits {
  table.allowOnly(Object.keys(SETTINGS.limits));
  const read = (key: string) => table.has(key) ? table.integer(key, LIMIT_RANGES[key]!) : undefined;
  return {
    memoryBytes: read("memory_bytes"),
    clientConnections: read("client_connections"),
    httpConnections: read("http_connections"),
    tokenPercent: read("token_percent") ?? DEFAULT_LIMITS.tokenPercent,
  };
}
