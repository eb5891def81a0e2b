/**
 * The table `[limits]` of a `cluster.toml`: what those who connect to a node can make it do.
 *
 * @module
 */
import { MAX_SUBSCRIPTIONS } from "../../packraft/mod.ts";
import type { Table } from "./fields.ts";
import { SETTINGS } from "./settings.ts";

/** What connections can make one node hold and do. */
export interface Limits {
  /**
   * The memory that connections can make a node hold, in bytes. By default the node chooses a limit for its machine.
   */
  readonly memoryBytes: number | undefined;
  /** The number of connections at the port for clients. */
  readonly clientConnections: number;
  /** The same for the port of the nodes. */
  readonly peerConnections: number;
  /** The same for the port of HTTP. */
  readonly httpConnections: number;
  /** How many connections at one port may come from the same address. */
  readonly connectionsPerAddress: number;
  /** How many connections at one port may be new: they have not sent anything whole yet. */
  readonly newConnections: number;
  /** How long the first message of a connection, or the rest of any message, may take, in ms. */
  readonly frameTimeoutMs: number;
  /** How long a client may say nothing, or take nothing of its answers, in ms. */
  readonly idleTimeoutMs: number;
  /** The longest message of a client, in bytes. */
  readonly frameBytes: number;
  /** How many requests of one connection may wait for answers. */
  readonly requestsInFlight: number;
  /** How many of them may wait for long answers, such as all pairs. */
  readonly longAnswers: number;
  /** How many subscriptions one connection may have. */
  readonly subscriptions: number;
}

/** A setting that is a whole number: its name here, its default and its bounds. */
interface Setting {
  readonly name: Exclude<keyof Limits, "memoryBytes">;
  readonly usual: number;
  readonly min: number;
  readonly max: number;
  readonly what?: string;
}

const MIB = 1024 * 1024;
const MILLISECONDS = "a whole number of milliseconds";
const BYTES = "a whole number of bytes";
const MAX_CONNECTIONS = 100_000;
/** The results of sessions, and shares that each hold four of the longest frames (`src/node/net/memory_pools.ts`). */
export const LEAST_MEMORY_BYTES = 176 * MIB;
const MEMORY_BYTES = { min: LEAST_MEMORY_BYTES, max: 1024 * 1024 * MIB, what: BYTES };

/** All settings but `memory_bytes`, whose default depends on the machine. A test compares them with the docs. */
export const LIMIT_SETTINGS: Readonly<Record<string, Setting>> = {
  client_connections: { name: "clientConnections", usual: 1_024, min: 16, max: MAX_CONNECTIONS },
  // A cluster of seven has up to six at once, and one for each message if it is one-shot.
  peer_connections: { name: "peerConnections", usual: 256, min: 32, max: MAX_CONNECTIONS },
  http_connections: { name: "httpConnections", usual: 1_024, min: 16, max: MAX_CONNECTIONS },
  connections_per_address: { name: "connectionsPerAddress", usual: 512, min: 8, max: MAX_CONNECTIONS },
  pending_connections: { name: "newConnections", usual: 256, min: 8, max: MAX_CONNECTIONS },
  frame_timeout_ms: { name: "frameTimeoutMs", usual: 5_000, min: 100, max: 600_000, what: MILLISECONDS },
  idle_timeout_ms: { name: "idleTimeoutMs", usual: 60_000, min: 1_000, max: 86_400_000, what: MILLISECONDS },
  // The protocol allows no more, and the least is enough for puts that share a frame. Long values need more.
  frame_bytes: { name: "frameBytes", usual: 4 * MIB, min: 64 * 1024, max: 4 * MIB, what: BYTES },
  requests_in_flight: { name: "requestsInFlight", usual: 4_096, min: 1, max: 65_536 },
  large_responses: { name: "longAnswers", usual: 64, min: 1, max: 4_096 },
  subscriptions: { name: "subscriptions", usual: MAX_SUBSCRIPTIONS, min: 1, max: MAX_SUBSCRIPTIONS },
};

/** The limits of a node whose configuration says nothing of them. */
export const DEFAULT_LIMITS: Limits = limitsBy((_key, { usual }) => usual, undefined);

/** @throws {ConfigError} for the first mistake */
export function limitsOf(table: Table): Limits {
  table.allowOnly(Object.keys(SETTINGS.limits));
  const read = (key: string, { usual, min, max, what = "a whole number" }: Setting) =>
    table.has(key) ? table.wholeNumber(key, { min, max, what }) : usual;
  const memoryBytes = table.has("memory_bytes") ? table.wholeNumber("memory_bytes", MEMORY_BYTES) : undefined;
  return limitsBy(read, memoryBytes);
}

function limitsBy(
  valueOf: (key: string, setting: Setting) => number,
  memoryBytes: number | undefined,
): Limits {
  const values = Object.entries(LIMIT_SETTINGS).map(([key, setting]) =>
    [setting.name, valueOf(key, setting)] as const
  );
  return { memoryBytes, ...Object.fromEntries(values) as Record<Setting["name"], number> };
}
