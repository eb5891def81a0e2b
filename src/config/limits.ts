/**
 * The `[limits]` table of `cluster.toml`, which protects a node from overload and denial of service.
 *
 * @module
 */
import { MAX_SUBSCRIPTIONS } from "../../packraft/mod.ts";
import type { Table } from "./fields.ts";
import { SETTINGS } from "./settings.ts";

/** Per-node connection, memory and request limits. */
export interface Limits {
  /** Memory budget for all connections. If undefined, it is derived from the host's memory. */
  readonly memoryBytes: number | undefined;
  /** Maximum connections on the client port. */
  readonly clientConnections: number;
  /** Maximum connections on the peer port. */
  readonly peerConnections: number;
  /** Maximum connections on the HTTP port. */
  readonly httpConnections: number;
  /** Maximum connections per port from one address. */
  readonly connectionsPerAddress: number;
  /** Maximum connections per port that have not yet sent a complete message. */
  readonly pendingConnections: number;
  /** Time allowed for a connection's first message, and for completing any later one. */
  readonly frameTimeoutMs: number;
  /** How long a client may stay idle or leave its responses unread. */
  readonly idleTimeoutMs: number;
  /** Maximum size of a client message. */
  readonly frameBytes: number;
  /** Maximum pending requests per connection. */
  readonly requestsInFlight: number;
  /** Maximum pending requests per connection that have large responses, such as range reads. */
  readonly largeResponses: number;
  /** Maximum subscriptions per connection. */
  readonly subscriptions: number;
  /** Percentage of a node's connections and watches that one non-admin token may use. */
  readonly tokenPercent: number;
}

interface Setting {
  readonly name: Exclude<keyof Limits, "memoryBytes">;
  readonly defaultValue: number;
  readonly min: number;
  readonly max: number;
  readonly typeName?: string;
}

const MIB = 1024 * 1024;
const MILLISECONDS = "an integer number of milliseconds";
const BYTES = "an integer number of bytes";
const MAX_CONNECTIONS = 100_000;
/** Fits the session cache plus four maximum-size frames per pool (`src/node/net/memory_pools.ts`). */
export const MIN_MEMORY_BYTES = 176 * MIB;
const MEMORY_BYTES = { min: MIN_MEMORY_BYTES, max: 1024 * 1024 * MIB, typeName: BYTES };

/**
 * All limits except `memory_bytes`, whose default depends on the host. A test compares them with the docs.
 */
export const LIMIT_SETTINGS: Readonly<Record<string, Setting>> = {
  client_connections: { name: "clientConnections", defaultValue: 1_024, min: 16, max: MAX_CONNECTIONS },
  // A seven-node cluster needs six, or one per in-flight message in one-shot mode.
  peer_connections: { name: "peerConnections", defaultValue: 256, min: 32, max: MAX_CONNECTIONS },
  http_connections: { name: "httpConnections", defaultValue: 1_024, min: 16, max: MAX_CONNECTIONS },
  connections_per_address: { name: "connectionsPerAddress", defaultValue: 512, min: 8, max: MAX_CONNECTIONS },
  pending_connections: { name: "pendingConnections", defaultValue: 256, min: 8, max: MAX_CONNECTIONS },
  frame_timeout_ms: {
    name: "frameTimeoutMs",
    defaultValue: 5_000,
    min: 100,
    max: 600_000,
    typeName: MILLISECONDS,
  },
  idle_timeout_ms: {
    name: "idleTimeoutMs",
    defaultValue: 60_000,
    min: 1_000,
    max: 86_400_000,
    typeName: MILLISECONDS,
  },
  // The maximum is the protocol's. The minimum fits a batch of puts, but not large values.
  frame_bytes: { name: "frameBytes", defaultValue: 4 * MIB, min: 64 * 1024, max: 4 * MIB, typeName: BYTES },
  requests_in_flight: { name: "requestsInFlight", defaultValue: 4_096, min: 1, max: 65_536 },
  large_responses: { name: "largeResponses", defaultValue: 64, min: 1, max: 4_096 },
  subscriptions: { name: "subscriptions", defaultValue: MAX_SUBSCRIPTIONS, min: 1, max: MAX_SUBSCRIPTIONS },
  token_percent: { name: "tokenPercent", defaultValue: 75, min: 1, max: 100 },
};

/** The limits that apply without a `[limits]` table. */
export const DEFAULT_LIMITS: Limits = buildLimits((_key, { defaultValue }) => defaultValue, undefined);

/** @throws {ConfigError} for the first invalid setting */
export function parseLimits(table: Table): Limits {
  table.allowOnly(Object.keys(SETTINGS.limits));
  const read = (key: string, { defaultValue, min, max, typeName = "an integer" }: Setting) =>
    table.has(key) ? table.integer(key, { min, max, typeName }) : defaultValue;
  const memoryBytes = table.has("memory_bytes") ? table.integer("memory_bytes", MEMORY_BYTES) : undefined;
  return buildLimits(read, memoryBytes);
}

function buildLimits(
  getValue: (key: string, setting: Setting) => number,
  memoryBytes: number | undefined,
): Limits {
  const values = Object.entries(LIMIT_SETTINGS).map(([key, setting]) =>
    [setting.name, getValue(key, setting)] as const
  );
  return { memoryBytes, ...Object.fromEntries(values) as Record<Setting["name"], number> };
}

/** How many HTTP connections may be open without a slot, because they are unauthenticated or waiting for one. */
export function countQueuedHttpConnections({ httpConnections }: Pick<Limits, "httpConnections">): number {
  return 3 * httpConnections;
}
