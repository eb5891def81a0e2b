/**
 * The part of the simulated world that a host depends on.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, PeerMessage } from "../packraft/mod.ts";
import type { EventQueue, Streams } from "./platform/mod.ts";
import type { NodeId } from "../src/raft/mod.ts";
import type { ReplicaEvent } from "../src/replica/mod.ts";
import type { Checker } from "./checkers/checker.ts";
import type { Mutant } from "./mutant.ts";
import type { Settings } from "./settings.ts";

/** `nonMember`: a spare or removed node. `halted`: stopped by an error that a restart cannot fix. */
export type HostStatus = "up" | "down" | "nonMember" | "halted";

export interface HostWorld {
  readonly queue: EventQueue;
  readonly streams: Streams;
  readonly settings: Settings;
  readonly checker: Checker;
  readonly mutant: Mutant | undefined;
  /** Whether this is another cluster, with certificates from a different CA. */
  readonly isForeign?: boolean;
  /** Called when a node sends a peer message. */
  onMessage(from: NodeId, to: NodeId, message: PeerMessage, departMs: number): void;
  /** Called when a node receives a client request. */
  onRequest(node: NodeId, client: string, request: ClientRequest): void;
  /** Called when a node sends a client response. */
  onResponse(
    node: NodeId,
    client: string,
    request: ClientRequest,
    response: ClientResponse,
    times: { readonly requestedMs: number; readonly departMs: number },
  ): void;
  /** Adds a host lifecycle event to the trace. `kind` identifies it in the trace hash. */
  traceHost(node: NodeId, kind: number, text: () => string, error?: unknown): void;
  /** Called when a node starts a step of installing a peer's snapshot. */
  onInstallStep(node: NodeId): void;
  /** Called when a node has to rejoin because of a write that it could not finish. */
  onUnfinishedRecord(node: NodeId): void;
  countFault(kind: string): void;
  onEvent(node: NodeId, event: ReplicaEvent): void;
}
