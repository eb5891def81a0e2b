/**
 * Request categories and the context shared by their handlers.
 *
 * @module
 */
import type { ClientRequest, ClientRequestOf, ClientResponse, WriteBlock } from "../../../packraft/mod.ts";
import type {
  NativeRequests,
  NativeWrite,
  Principal,
  Read,
  ReplicatedState,
} from "../../state_machine/mod.ts";
import type { RaftServer } from "../../raft/mod.ts";
import type { ApplyThrottle } from "../apply_throttle.ts";

/** Requests that go to the Raft core individually, unlike reads and writes, which are batched. */
export type ClusterRequest = Exclude<
  ClientRequest,
  Read | Write | {
    readonly type:
      | "HelloRequest"
      | "ForwardRequest"
      | "PingRequest"
      | "StatusRequest"
      | "SnapshotRequest"
      | "ConsoleRequest"
      | "SubscribeRequest"
      | "UnsubscribeRequest";
  }
>;

export type Write = NativeWrite | ClientRequestOf<"SubmitRequest">;

/** Shared by the write, read and cluster request handlers. */
export interface RequestContext<Requester> {
  readonly raft: RaftServer;
  readonly store: ReplicatedState;
  readonly throttle: Pick<ApplyThrottle, "count">;
  readonly clusterId: string;
  readonly writeBlock: () => WriteBlock;
  /** See `Replica.cannotServe`. */
  readonly cannotServe: () => boolean;
  readonly respond: (requester: Requester, responses: Iterable<ClientResponse>) => void;
  readonly principal: (requester: Requester) => Principal | undefined;
  /** Allocates an id that correlates a request with the Raft core's output. */
  readonly nextToken: () => number;
  /** Returns a rejection if the node is shutting down or has too many pending requests. */
  readonly checkAdmission: () => ClientResponse | undefined;
}

/** What each request type waits for, as shown in the console. */
export const WAIT_DESCRIPTIONS: Readonly<Record<ClusterRequest["type"], string>> = {
  MembersRequest: "a quorum to confirm the leader",
  ChangeMembersRequest: "its entry to be appended",
  TransferRequest: "the leadership transfer",
};

/**
 * The handler for requests specific to this state machine. Without one, validation has already rejected them.
 */
export function requireRequestHandler({ nativeRequests, machine }: ReplicatedState): NativeRequests {
  if (nativeRequests === undefined) {
    throw new Error(`accepted a request that state machine "${machine.name}" does not support`);
  }
  return nativeRequests;
}
