/**
 * What a simulated machine needs of the world that it is in.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, PeerMessage } from "../../packraft/mod.ts";
import type { EventQueue, Streams } from "../platform/virtual/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import type { ReplicaEvent } from "../replica/mod.ts";
import type { Checker } from "./checkers/checker.ts";
import type { Mutant } from "./mutant.ts";
import type { Settings } from "./settings.ts";

/** What a machine does at present. One that is `away` is no member, as far as it knows; `refused` is for good. */
export type MachineCondition = "up" | "down" | "away" | "refused";

/** What a machine needs of its world. */
export interface MachineWorld {
  readonly queue: EventQueue;
  readonly streams: Streams;
  readonly settings: Settings;
  readonly checker: Checker;
  readonly mutant: Mutant | undefined;
  /** Whether this is another cluster, whose certificates another authority has made. */
  readonly isForeign?: boolean;
  /** A message leaves a node. */
  onMessage(from: NodeId, to: NodeId, message: PeerMessage, departMs: number): void;
  /** A node takes a request; `client` says whose. */
  onRequest(node: NodeId, client: string, request: ClientRequest): void;
  /** The answer leaves. */
  onAnswer(
    node: NodeId,
    client: string,
    request: ClientRequest,
    response: ClientResponse,
    times: { readonly askedMs: number; readonly departMs: number },
  ): void;
  /** Something happened that a reader of the trace wants to know. */
  tell(node: NodeId, kind: number, text: () => string, error?: unknown): void;
  onEvent(node: NodeId, event: ReplicaEvent): void;
}
