/**
 * The options of a node, and what the caller that starts one gets back.
 *
 * @module
 */
import type { Configuration, DraftyError } from "../../packraft/mod.ts";
import type { AccessPolicy } from "../auth/mod.ts";
import type { Log } from "../observability/console/mod.ts";
import type { ClusterConfig } from "../config/mod.ts";
import type { StateMachine } from "../state_machine/mod.ts";
import type { NodeFigures } from "../observability/metrics/mod.ts";
import type { MemberAddress } from "../raft/mod.ts";
import type { LocalConnection } from "./clients/local_port.ts";

/** The options of a node. */
export interface NodeOptions {
  /** The configuration of the cluster. */
  readonly config: ClusterConfig;
  /** The id of this node. */
  readonly node: number;
  /** The path of the node's data directory. No other node may use it. */
  readonly dataDirectory: string;
  /**
   * The state machine that the cluster replicates; by default the key-value store. Every node needs the same kind of
   * machine, and an object of its own. The log replaces whatever state the object holds.
   */
  readonly machine?: StateMachine;
  /** The versions of that machine that brought new commands, oldest first, each of 1 to 64 B. `levelOf` counts them. */
  readonly levels?: readonly string[];
  /** Where this node listens. By default the address in the configuration file, else the one that the cluster knows. */
  readonly address?: MemberAddress;
  /** The members, as a running cluster has told them. By default those of the configuration file. */
  readonly members?: Configuration;
  /** Whether the node logs each message between nodes as a sentence. By default as configured. */
  readonly serverMsgs?: boolean;
  /** The same for messages from and to clients. */
  readonly clientMsgs?: boolean;
  /** Whether both kinds have the tone of the originals. By default as configured. */
  readonly isPolite?: boolean;
  /** Whether clients on this machine can reach the console. By default as configured. */
  readonly hasConsole?: boolean;
  /** The operator vouches that the cluster is new. The node then does not wait until all others have said so. */
  readonly isNewCluster?: boolean;
  /** The operator says that the directory lacks some of the node's promises. The node then asks the others. */
  readonly isRejoining?: boolean;
  /** Receives the log, line by line, each with what it is about as data. By default it goes to stderr, as text. */
  readonly log?: Log;
  /**
   * Returns the advice for a notice, in the words of the program that runs the node. The log shows it after the notice.
   */
  readonly advise?: (notice: NodeNotice) => string;
}

/** The options of a node without gateways. */
export interface BareNodeOptions extends NodeOptions {
  /** Who may do what. By default everybody may do everything. */
  readonly access?: AccessPolicy;
}

/** How a node ended. */
export interface NodeEnd {
  /** The reason, as one line for people. */
  readonly reason: string;
  /** The error that ended the node; undefined if it was told to stop. */
  readonly error?: DraftyError;
}

/** Something about a node that people can act on. */
export type NodeNotice = ElsewhereNotice | UnregisteredNotice;

/** A notice: the node wants to join a cluster, and is no member of it yet. */
export interface UnregisteredNotice {
  /** The kind of notice. */
  readonly code: "notRegistered";
  /** The id of the node. */
  readonly node: number;
  /** Where the leader takes requests, as HOST:CLIENT. */
  readonly registerAt: string;
}

/** A notice: the others look for this node at another address than it listens at. */
export interface ElsewhereNotice {
  /** The kind of notice. */
  readonly code: "foundElsewhere";
  /** The id of the node. */
  readonly node: number;
  /** Where the node listens, as HOST:PEER:CLIENT. The two other addresses have the same form. */
  readonly listensAt: string;
  /** Where the others look for the node. */
  readonly knownAt: string;
  /** Where the node could listen so that the others find it. */
  readonly instead: string;
}

/** The certificate of a node as it is at present. */
export interface NodeCertificate {
  /** The certificate and its key, in PEM. */
  readonly cert: string;
  readonly key: string;
  /** The authorities that the node trusts, in PEM. */
  readonly ca: string;
  /** When it ends, in milliseconds since 1970. */
  readonly endsMs: number;
  /** Calls `changed` whenever the node has got another one. The returned function ends that. */
  onChange(changed: () => void): () => void;
}

/** A node that runs. */
export interface RunningNode {
  /** Where the node listens. */
  readonly address: MemberAddress;
  /** Whether anybody uses the console of the node. */
  readonly isWatched: boolean;
  /** Begins or ends to log every message, at the level "debug". */
  logMessages(isWanted: boolean): void;
  /** Opens a connection to the client port without a socket. Undefined once the port takes no more connections. */
  connect(): LocalConnection | undefined;
  /**
   * Stops the node cleanly: it answers what it can, seals the log and releases the directory. Resolves when all that is
   * done. Deno keeps the socket of an HTTP client that is stuck in a request or an answer, until that client hangs up.
   */
  stop(): Promise<void>;
  /** Resolves when the node has stopped, for whatever reason. */
  readonly ended: Promise<NodeEnd>;
}

/** A node as its own gateways see it. */
export interface BareNode extends RunningNode {
  /** Undefined if the cluster does not use TLS. */
  readonly certificate?: NodeCertificate | undefined;
  /** What the node counts and times while it runs. */
  readonly figures: NodeFigures;
}
