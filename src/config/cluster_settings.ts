/**
 * Configuration as a typed object. It goes through the validation of `cluster.toml`, so the two cannot
 * diverge.
 *
 * @module
 */
import type { ClusterConfig, NodeAddress, TlsConfig } from "./cluster_config.ts";
import { ConfigError } from "./errors.ts";
import { isTable, Table } from "./fields.ts";
import type { Limits } from "./limits.ts";
import { parseRoot } from "./parse.ts";

const SOURCE = "config";

/**
 * The tables and keys of `cluster.toml` in camelCase. See `docs/reference/configuration.md` for the defaults.
 */
export interface ClusterSettings {
  /** The initial members. */
  readonly nodes: readonly NodeAddress[];
  /** The cluster's identity, timing and logging. */
  readonly cluster?: {
    readonly id?: string;
    readonly expectedUid?: string;
    readonly bootstrap?: "auto" | "manual";
    readonly preset?: "production" | "classroom";
    readonly heartbeatMs?: number;
    readonly electionTimeoutMs?: readonly [min: number, max: number];
    readonly lingerMs?: number;
    readonly readFrom?: "leader" | "any";
    readonly kvFailover?: "auto" | "always" | "never";
    readonly etcdVersion?: string;
    readonly watchBufferBytes?: number;
    readonly console?: boolean;
    readonly logMessages?: boolean;
    readonly polite?: boolean;
    readonly insecure?: boolean;
  };
  /** The path of the token file. Without it, authentication is off. */
  readonly access?: { readonly tokens?: string };
  /** The paths of the TLS files. */
  readonly tls?: Partial<TlsConfig> & Pick<TlsConfig, "ca">;
  /** Connection, memory and request limits. */
  readonly limits?: Partial<Limits>;
  /** The storage quota and log sizes. */
  readonly storage?: Partial<Pick<ClusterConfig, "quotaBytes" | "segmentBytes" | "snapshotAfterBytes">>;
}

/**
 * Validates settings and fills in the defaults. `startNode()` also accepts the settings directly.
 *
 * @example
 * ```ts
 * import { createClusterConfig } from "@drafty/drafty";
 *
 * const nodes = [{ id: 1, host: "127.0.0.1", peerPort: 8001, clientPort: 9001 }];
 * console.log(createClusterConfig({ nodes, cluster: { heartbeatMs: 200 } }).electionTimeoutMs.min); // 500
 * ```
 *
 * @throws {ConfigError} for the first invalid or unknown setting
 */
export function createClusterConfig(settings: ClusterSettings): ClusterConfig {
  if (!Array.isArray(settings?.nodes) || settings.nodes.length === 0) {
    const problem = "nodes must be a non-empty array of { id, host, peerPort, clientPort }";
    throw new ConfigError(SOURCE, problem, { field: "nodes" });
  }
  try {
    return parseRoot(new Table("", Object(toTomlKeys(settings)), SOURCE, { lineOf: () => 1 }), SOURCE);
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    throw new ConfigError(SOURCE, toPropertyNames(error.problem), { field: toPropertyNames(error.field) });
  }
}

function toTomlKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(toTomlKeys);
  if (!isTable(value)) return value;
  const rename = (key: string) => key.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [rename(key), toTomlKeys(item)]));
}

/** Turns `nodes[1].peer_port` into `nodes[0].peerPort`, except in quoted values. */
function toPropertyNames(text: string): string {
  return text.replaceAll(
    /"[^"]*"|_([a-z])|nodes\[(\d+)\]/g,
    (quoted, letter, position) => letter?.toUpperCase() ?? (position ? `nodes[${position - 1}]` : quoted),
  );
}
