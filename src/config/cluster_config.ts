/**
 * The validated contents of `cluster.toml`.
 *
 * @module
 */
import { ConfigError } from "./errors.ts";
import type { Limits } from "./limits.ts";

/** The addresses of one node. */
export interface NodeAddress {
  /** The node ID: a positive integer, unique within the cluster. */
  readonly id: number;
  /** The advertised host name or IP address, without brackets. */
  readonly host: string;
  /** The local or wildcard address to bind to. Defaults to `host`. */
  readonly listen?: string;
  /** The port for Raft traffic. */
  readonly peerPort: number;
  /** The port for clients. */
  readonly clientPort: number;
  /**
   * The port for the JSON, Deno KV and etcd APIs, health checks, metrics and the dashboard. Without it, HTTP
   * is off.
   */
  readonly httpPort?: number;
}

/** Paths of the TLS files. `{node}` in a path expands to the node ID. */
export interface TlsConfig {
  /** The trusted CA certificates. The file may hold several during CA rotation. */
  readonly ca: string;
  /** The node's certificate. Clients do not need it. */
  readonly cert?: string;
  /** The private key for the node's certificate. */
  readonly key?: string;
  /** Whether nodes also accept and open plaintext connections, for migrating a running cluster to TLS. */
  readonly optional: boolean;
  /** Whether the HTTP port identifies a client certificate without a `drafty://` URI by its common name. */
  readonly commonNames?: boolean;
}

/** A cluster's initial members and node settings. */
export interface ClusterConfig {
  /** The file path or label shown in messages. */
  readonly source: string;
  /** The name of the cluster. */
  readonly clusterId: string;
  /** If set, nodes and clients accept only the cluster with this UID. */
  readonly expectedUid: string | undefined;
  /** Whether empty nodes form a new cluster by themselves, or wait until an operator bootstraps it. */
  readonly bootstrap: "auto" | "manual";
  /** How often a leader sends heartbeats, in ms. */
  readonly heartbeatMs: number;
  /**
   * The inclusive range of the randomized election timeout, in ms. Nodes lengthen it while the cluster is
   * slow.
   */
  readonly electionTimeoutMs: { readonly min: number; readonly max: number };
  /** How long an idle peer connection stays open, in ms. 0 is one-shot mode: connect, send, close. */
  readonly lingerMs: number;
  /** Whether a node accepts console connections from its own host. */
  readonly consoleEnabled: boolean;
  /** Whether the nodes log the messages that they exchange with peers and clients. */
  readonly logMessages: boolean;
  /** Whether logs use the courteous classroom wording. */
  readonly polite: boolean;
  /** Where clients send reads. Both choices are linearizable. */
  readonly readFrom: "leader" | "any";
  /**
   * When a node directs a `Deno.openKv(url)` client to another node, so that the client survives the failure
   * of either node. "auto" does so only if the URL is the node's advertised address.
   */
  readonly kvFailover: "auto" | "always" | "never";
  /** The version that the etcd API reports. */
  readonly etcdVersion: string;
  /** If undefined, traffic is unencrypted and peers are not authenticated. */
  readonly tls: TlsConfig | undefined;
  /** Whether nodes may listen on non-loopback addresses without TLS and tokens. */
  readonly insecure: boolean;
  /** The token file's path. If undefined, authentication is off. */
  readonly tokensFile: string | undefined;
  /** Connection, memory and request limits. */
  readonly limits: Limits;
  /** The size of each node's in-memory watch buffer, from which interrupted watches resume. */
  readonly watchBufferBytes: number;
  /** Node N stores its data in `storageDirectory/N`. */
  readonly storageDirectory: string;
  /** The approximate size of a write-ahead log segment. */
  readonly segmentBytes: number;
  /**
   * The growth of the log, in bytes, that triggers a snapshot. If the stored data is larger, its size is the
   * threshold instead. A node may take a snapshot sooner when writes pause.
   */
  readonly snapshotAfterBytes: number;
  /** This node's storage quota. If absent, it is derived from the available memory. */
  readonly quotaBytes?: number | undefined;
  /** At least one node, in file order. */
  readonly nodes: readonly NodeAddress[];
}

/**
 * Looks up a node's addresses.
 *
 * @example
 * ```ts
 * import { defaultClusterConfig, nodeAddress } from "./mod.ts";
 *
 * console.log(nodeAddress(defaultClusterConfig(), 2).clientPort); // 9002
 * ```
 *
 * @throws {ConfigError} with code `unknownNode` if no node has this ID
 */
export function nodeAddress(config: ClusterConfig, id: number): NodeAddress {
  const node = config.nodes.find((node) => node.id === id);
  if (node !== undefined) return node;
  const ids = config.nodes.map((node) => node.id);
  const known = ids.length === 1
    ? `the only configured node is ${ids[0]}`
    : `configured nodes: ${ids.join(", ")}`;
  throw new ConfigError(config.source, `unknown node ${id}; ${known}`, { code: "unknownNode" });
}
