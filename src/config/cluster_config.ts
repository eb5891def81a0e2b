/**
 * The content of a `cluster.toml` after all checks.
 *
 * @module
 */
import { ConfigError } from "./errors.ts";
import type { Limits } from "./limits.ts";

/** The addresses of one node. */
export interface NodeAddress {
  /** The id of the node: a whole number from 1, unique in the cluster. */
  readonly id: number;
  /** Where others find the node: a host name or an IP address, without brackets. */
  readonly host: string;
  /**
   * Where the node opens its ports, if not at `host`: an address of its machine, or the one that stands for all
   * interfaces.
   */
  readonly listen?: string;
  /** The port for messages between nodes. */
  readonly peerPort: number;
  /** The port for clients. */
  readonly clientPort: number;
  /** The port for clients of Deno KV. Without it the node does not serve them. */
  readonly httpPort?: number;
}

/** Where nodes and clients find their certificates. `{node}` in a path stands for the id of the node. */
export interface TlsConfig {
  /** The certificates of the authorities that the cluster trusts: one, or several while one replaces another. */
  readonly ca: string;
  /** The certificate of a node. Clients need none. */
  readonly cert?: string;
  /** The private key for that certificate. */
  readonly key?: string;
  /**
   * Whether nodes still serve, and still use, connections without TLS. A running cluster changes over to TLS this way.
   */
  readonly optional: boolean;
}

/** The configuration of a cluster: its first members, and the settings of its nodes. */
export interface ClusterConfig {
  /** The file or text that it comes from, for messages to people. */
  readonly source: string;
  /** The name of the cluster. */
  readonly clusterId: string;
  /** The uid of the cluster, if the file names one. Nodes and clients then accept no other cluster of the same name. */
  readonly idPin: string | undefined;
  /** How often a leader sends heartbeats, in ms. */
  readonly heartbeatMs: number;
  /**
   * A node without a leader stands for election after a random time between these, in ms. Both bounds are inclusive.
   */
  readonly electionTimeoutMs: { readonly min: number; readonly max: number };
  /** How long a connection to another node stays open after its last message, in ms. 0 makes it strictly one-shot. */
  readonly lingerMs: number;
  /** Whether clients on a node's own machine may open its console. */
  readonly hasConsole: boolean;
  /** Whether the nodes log their messages. */
  readonly logsMessages: boolean;
  /** Whether the log has the tone of the two systems that drafty descends from. */
  readonly isPolite: boolean;
  /** Who serves the reads of clients that use this file. */
  readonly readFrom: "leader" | "any";
  /** Undefined: nothing is encrypted, and whoever reaches a port may claim to be a node. */
  readonly tls: TlsConfig | undefined;
  /** Whether nodes may listen beyond their machine without TLS and tokens. */
  readonly isInsecure: boolean;
  /**
   * The path of the file that says which tokens clients may have. Without it everybody may do everything. A relative path
   * begins at the working directory.
   */
  readonly tokensFile: string | undefined;
  /** What connections can make a node hold and do. */
  readonly limits: Limits;
  /** How many bytes of recent changes each node keeps in memory. A watch that was interrupted continues from them. */
  readonly watchHistoryBytes: number;
  /**
   * The directory above the data directories: node N uses `storageDirectory/N`. A relative path begins at the working
   * directory.
   */
  readonly storageDirectory: string;
  /** The size in bytes at which a node closes a file of the log and begins the next. */
  readonly segmentBytes: number;
  /**
   * In bytes. A node takes a snapshot when the log has grown by this much and also by the size of all keys and values.
   */
  readonly snapshotAfterBytes: number;
  /** The nodes in the order of the file; at least one. */
  readonly nodes: readonly NodeAddress[];
}

/** The node with this id. If there is none, throws a {@linkcode ConfigError} that lists the existing ids. */
export function nodeAddress(config: ClusterConfig, id: number): NodeAddress {
  const node = config.nodes.find((node) => node.id === id);
  if (node !== undefined) return node;
  const ids = config.nodes.map((node) => node.id);
  const known = ids.length === 1 ? `its only node is ${ids[0]}` : `its nodes are ${ids.join(", ")}`;
  throw new ConfigError(config.source, `there is no node ${id}; ${known}`, { code: "unknownNode" });
}
