/**
 * The kinds of requests that a replica answers, and what their handlers share.
 *
 * @module
 */
import type { ClientRequest, ClientRequestOf, ClientResponse, WriteObstacle } from "../../../packraft/mod.ts";
import type { OwnRequests, OwnWrite, Principal, Read, ReplicatedState } from "../../state_machine/mod.ts";
import type { RaftServer } from "../../raft/mod.ts";
import type { ApplyPace } from "../apply_throttle.ts";

/** Requests that the server has to decide about one by one: neither reads nor writes, which have their queues. */
export type ForServer = Exclude<
  ClientRequest,
  Read | Write | {
    readonly type:
      | "HelloRequest"
      | "PingRequest"
      | "StatusRequest"
      | "SnapshotRequest"
      | "ConsoleRequest"
      | "SubscribeRequest"
      | "UnsubscribeRequest";
  }
>;

export type Write = OwnWrite | ClientRequestOf<"SubmitRequest">;

/** What the three kinds of requests that have to wait share: writes, reads, and those about the cluster. */
export interface RequestDesk<Asker> {
  readonly raft: RaftServer;
  readonly store: ReplicatedState;
  readonly pace: Pick<ApplyPace, "count">;
  readonly clusterId: string;
  readonly writeObstacle: () => WriteObstacle;
  readonly respond: (asker: Asker, responses: Iterable<ClientResponse>) => void;
  readonly principal: (requester: Asker) => Principal | undefined;
  /** A new number by which the server knows a request. */
  readonly nextToken: () => number;
  /** The answer to one more request that would have to wait; undefined if there is room for it. */
  readonly refusalOfMore: () => ClientResponse | undefined;
}

/** What each kind of request waits for, in words for people. */
export const WHAT_IS_AWAITED: Readonly<Record<ForServer["type"], string>> = {
  MembersRequest: "a majority to confirm who leads",
  ChangeMembersRequest: "its place in the log",
  TransferRequest: "another node to lead",
};

/** The requests that this machine alone serves. If it has none, such a request has been refused. */
export function ownRequestsOf({ ownRequests, machine }: ReplicatedState): OwnRequests {
  if (ownRequests === undefined) {
    throw new Error(`a request that "${machine.name}" does not know was accepted`);
  }
  return ownRequests;
}
