/**
 * Public types for starting and controlling a node.
 *
 * @module
 */
import type { Configuration, DraftyError } from "../../packraft/mod.ts";
import type { AccessPolicy } from "../auth/mod.ts";
import type { Log } from "../observability/console/mod.ts";
import type { ClusterConfig } from "../config/mod.ts";
import type { StateMachine } from "../state_machine/mod.ts";
import type { MetricsProvider } from "../observability/metrics/mod.ts";
import type { MemberAddress } from "../raft/mod.ts";
import type { LocalConnection } from "./local_port.ts";
import type { LocalNode } from "../service/requests/mod.ts";
import type { Capacity, CertificateVerification, NodeCertificate, Platform, Port } from "../runtime/mod.ts";

/** Options for running a node. */
export interface NodeOptions {
  /** The cluster configuration, from `loadClusterConfig()` or `parseClusterConfig()`. */
  readonly config: ClusterConfig;
  /** This node's id: an integer from 1 to `MAX_NODE_ID`. */
  readonly node: number;
  /** Path of the data directory, which is created if missing. Each node needs its own. */
  readonly dataDirectory: string;
  /**
   * A custom state machine to replicate instead of the key-value store. All nodes must use the same
   * implementation, each with its own instance. Recovery replaces any state that the instance holds.
   */
  readonly machine?: StateMachine;
  /**
   * Feature levels: the names of the state machine versions that added commands, oldest first, 1 to 64 bytes
   * each. Level N is `levels[N - 1]`.
   */
  readonly levels?: readonly string[];
  /** The listen address. Defaults to the one in `config`, then to the one in the cluster's membership. */
  readonly address?: MemberAddress;
  /** The initial membership, as reported by a running cluster. Defaults to the nodes in `config`. */
  readonly members?: Configuration;
  /** Logs every peer message. Defaults to the setting in `config`. */
  readonly serverMsgs?: boolean;
  /** Logs every client request and response. Defaults to the setting in `config`. */
  readonly clientMsgs?: boolean;
  /** Logs messages in the classroom preset's courteous wording. Defaults to the setting in `config`. */
  readonly polite?: boolean;
  /** Lets clients on this host use the console. Defaults to the setting in `config`. */
  readonly consoleEnabled?: boolean;
  /**
   * Bootstraps without waiting for every peer to confirm that it has no data. Use only for a cluster that has
   * never run. Defaults to false.
   */
  readonly newCluster?: boolean;
  /**
   * Use after restoring a disk or VM snapshot: the node won't vote until it has resynced. Defaults to false.
   */
  readonly rejoin?: boolean;
  /**
   * Receives each log line with its level and structured fields. Errors it throws are ignored. Defaults to
   * text on stderr.
   */
  readonly log?: Log;
  /** Returns application-specific advice to append to a notice in the log, such as a command to run. */
  readonly advise?: (notice: NodeNotice) => string;
}

/** Options for a node without an HTTP gateway. */
export interface BareNodeOptions extends NodeOptions {
  /** Defaults to no authentication. */
  readonly access?: AccessPolicy;
  /** Called synchronously whenever the known leader may have changed. */
  readonly onLeader?: (leader: number | undefined, term: number) => void;
  /** Called once the node is listening, with a function that returns its status and the writes applied so far. */
  readonly watchStatus?: (
    getStatus: () => ReturnType<MetricsProvider["report"]> & { readonly writeCount: number },
  ) => void;
  /** Test clusters simulate a partition by dropping the messages from these peers. */
  readonly isPeerBlocked?: (peer: number) => boolean;
}

/** Why a node stopped. */
export interface NodeExit {
  /** A one-line, human-readable reason. */
  readonly reason: string;
  /** The fatal error, or undefined after a successful `stop()`. */
  readonly error?: DraftyError;
}

/** A condition that needs an operator's attention. */
export type NodeNotice = AddressMismatchNotice | UnregisteredNotice;

/** The node is waiting to join a cluster but has not been added as a member. */
export interface UnregisteredNotice {
  /** The kind of notice. */
  readonly code: "notRegistered";
  /** The id of the node. */
  readonly node: number;
  /** The leader's client address, as `HOST:PORT`. */
  readonly leaderAddress: string;
}

/**
 * The node is not listening on its registered address. Addresses have the form `HOST:PEER_PORT:CLIENT_PORT`.
 */
export interface AddressMismatchNotice {
  /** The kind of notice. */
  readonly code: "addressMismatch";
  /** The id of the node. */
  readonly node: number;
  /** The address that the node is listening on. */
  readonly listenAddress: string;
  /** The address in the membership, which peers connect to. */
  readonly registeredAddress: string;
  /** A listen address at which peers would reach the node. */
  readonly suggestedAddress: string;
}

/** A handle to a running node. */
export interface RunningNode {
  /** The listen address. */
  readonly address: MemberAddress;
  /** Whether a console is attached. */
  readonly isConsoleAttached: boolean;
  /** Turns debug-level logging of every message on or off. */
  logMessages(enabled: boolean): void;
  /** Connects to the client port in-process, without any privileges. Returns undefined once the port has closed. */
  connect(): LocalConnection | undefined;
  /**
   * Shuts down gracefully: transfers leadership (waiting up to 1 s), responds to pending requests, seals the
   * log and unlocks the data directory. Idempotent.
   */
  stop(): Promise<void>;
  /** Resolves when the node has stopped for any reason. A failure is reported in `error`. */
  readonly exited: Promise<NodeExit>;
}

/** The node handle that the HTTP gateway uses. */
export interface BareNode extends RunningNode {
  /** Undefined if the cluster does not use TLS. */
  readonly certificate?: NodeCertificate | undefined;
  readonly metrics: MetricsProvider;
  readonly local: LocalNode;
  readonly capacity: Capacity;
  readonly platform: Platform;
  /** @param as the certificate of the TLS client to act as, or "admin" to need no credentials */
  connect(as?: CertificateVerification | "admin"): LocalConnection | undefined;
  /** Binds a port on the node's addresses, with the node's TLS credentials. */
  openHttpPort(port: number): Promise<Port>;
}
