/**
 * What a node is made of, besides its options: the platform, and what others want to see of it or put in its place.
 *
 * @module
 */
import type { PaceReport } from "../../packraft/mod.ts";
import type { Log } from "../observability/console/mod.ts";
import type { ReplicatedState } from "../state_machine/mod.ts";
import type { Outgoing } from "../observability/metrics/mod.ts";
import type { HostFacts, Replica, ReplicaOptions, ReplicaOutput } from "../replica/mod.ts";
import type { ClientAsker } from "./clients/client_listener.ts";
import type { NodeAddresses } from "./lifecycle/node_addresses.ts";
import type { NodeEnd } from "./node_options.ts";
import type { Platform } from "./platform.ts";

/** The parts of a node besides its options. */
export interface NodeParts {
  readonly platform: Platform;
  /** Without one, the node makes no sentences for its events. */
  readonly log: Log | undefined;
  /** The addresses of the node, as far as they are known before its directory is opened. */
  readonly addresses: NodeAddresses | undefined;
  readonly hostFacts: () => HostFacts;
  /** What clients got in the last ten minutes, if somebody counts it. */
  readonly paces?: () => readonly PaceReport[];
  /** The memory of the machine, if known. */
  readonly machineBytes?: number;
  /**
   * Called once, when the node has ended and released everything. `error` is the error that ended it, if there was one.
   */
  readonly ended: (end: NodeEnd, error?: unknown) => void;
  /** The replicated state machine with all that surrounds it. By default as the options say. */
  readonly store?: ReplicatedState;
  /** Makes the replica. Tests can pass a function whose replica shows all its inputs and outputs. */
  readonly makeReplica?: MakeReplica;
  /** What the replica wants said in the envelope of the message that it sends. */
  readonly outgoing?: Outgoing;
}

export type MakeReplica = (
  options: ReplicaOptions,
  output: ReplicaOutput<ClientAsker>,
  nowMs: number,
  steadyMs: number,
) => Replica<ClientAsker>;
