/**
 * Request categories, for their handlers.
 *
 * @module
 */
import type { ClientRequest, ClientRequestOf } from "../../../packraft/mod.ts";
import type {
  NativeRequests,
  NativeWrite,
  Read,
  ReplicatedState,
  SessionFields,
} from "../../state_machine/mod.ts";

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
      | "ConsentRequest"
      | "ConsoleRequest"
      | "SubscribeRequest"
      | "UnsubscribeRequest";
  }
>;

/** A write request. `after` is not a field of the message, but comes from its envelope. */
export type Write = (NativeWrite | ClientRequestOf<"SubmitRequest">) & Pick<SessionFields, "after">;

/** What each request type waits for, as shown in the console. */
export const WAIT_DESCRIPTIONS: Readonly<Record<ClusterRequest["type"], string>> = {
  MembersRequest: "a quorum to confirm the leader",
  ChangeMembersRequest: "its entry to be appended",
  TransferRequest: "the leadership transfer",
};

/**
 * Returns the handler for requests specific to this state machine, such as puts and gets. Throws if there is
 * none, because validation should then have rejected the request.
 */
export function requireRequestHandler({ nativeRequests, machine }: ReplicatedState): NativeRequests {
  if (nativeRequests === undefined) {
    throw new Error(`accepted a request that state machine "${machine.name}" does not support`);
  }
  return nativeRequests;
}
