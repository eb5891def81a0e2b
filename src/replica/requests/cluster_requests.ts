/**
 * Handles requests to list members, change membership and transfer leadership. Each is passed to the Raft
 * core individually.
 *
 * @module
 */
import { type ClientRequestOf, type ClientResponse, IdMap } from "../../../packraft/mod.ts";
import type { MemberChange, Rejected, Transferred } from "../../raft/mod.ts";
import { type ClusterRequest, WAIT_DESCRIPTIONS } from "./request_context.ts";
import { membersResponse, shuttingDown, validateMember } from "./responses.ts";
import { EntryWrites, type PendingRequestInfo } from "./pending_writes.ts";
import type { ReplicaState } from "../state.ts";

export class ClusterRequests<Requester> {
  readonly #state: ReplicaState<Requester>;
  readonly #pending = new Map<
    number,
    { readonly requester: Requester; readonly type: ClusterRequest["type"] }
  >();
  /** Callbacks for the transfers and read indexes that the node itself requested. */
  readonly #callbacks = new IdMap<(failure: string | undefined) => void>();

  constructor(state: ReplicaState<Requester>) {
    this.#state = state;
  }

  get size(): number {
    return this.#pending.size;
  }

  *pending(): Generator<PendingRequestInfo<Requester>> {
    for (const { requester, type } of this.#pending.values()) {
      yield { requester, waitingFor: WAIT_DESCRIPTIONS[type], sinceMs: undefined };
    }
  }

  handle(requester: Requester, request: ClusterRequest, overload: ClientResponse | undefined): void {
    const { raft, respond, nextToken } = this.#state;
    const rejection = validateMember(request) ?? overload;
    if (rejection !== undefined) return respond(requester, [rejection]);
    const token = nextToken();
    this.#pending.set(token, { requester, type: request.type });
    switch (request.type) {
      case "MembersRequest":
        return raft.step({ kind: "read", token });
      case "ChangeMembersRequest":
        return raft.step({
          kind: "changeMembers",
          token,
          change: toMemberChange(request),
          ifIndexBelow: request.ifIndexBelow,
        });
      case "TransferRequest":
        return raft.step({ kind: "transfer", token, to: request.to });
      default:
        request satisfies never;
    }
  }

  /**
   * Transfers leadership to `to` if this node is the leader, and calls `onDone` with the reason for any
   * failure. If `to` is 0, the Raft core picks the target.
   */
  transferLeadership(onDone: (failure: string | undefined) => void, to: number): void {
    const { raft, nextToken } = this.#state;
    if (!raft.isLeader) return onDone(undefined);
    const token = nextToken();
    this.#callbacks.set(token, onDone);
    raft.step({ kind: "transfer", token, to });
  }

  /** See `Replica.readIndex`. */
  readIndex(onDone: (failure: string | undefined) => void): () => boolean {
    const { raft, nextToken } = this.#state;
    const token = nextToken();
    this.#callbacks.set(token, onDone);
    raft.step({ kind: "read", token, allowFollower: true });
    return () => raft.isReadWaiting(token);
  }

  /**
   * Removes a membership change that has been appended to the log, and returns it to be tracked as a pending
   * write. Returns undefined for an unknown token.
   */
  takeAsWrites(token: number): EntryWrites<Requester> | undefined {
    const pending = this.#take(token);
    if (pending === undefined) return undefined;
    const writes = new EntryWrites<Requester>();
    writes.add(pending.requester, pending.type);
    return writes;
  }

  /** Removes a request that the Raft core rejected and returns its requester, if any. */
  takeRejected({ token, reason, detail }: Rejected): readonly Requester[] {
    this.#callBack(token, detail ?? reason);
    const pending = this.#take(token);
    return pending === undefined ? [] : [pending.requester];
  }

  transferred({ token, leader }: Transferred): void {
    this.#callBack(token, undefined);
    const pending = this.#take(token);
    if (pending !== undefined) {
      this.#state.respond(pending.requester, [{ type: "TransferResponse", leader }]);
    }
  }

  readable(token: number): void {
    const { raft, options: { clusterId }, respond } = this.#state;
    this.#callBack(token, undefined);
    const pending = this.#take(token);
    if (pending?.type === "MembersRequest") {
      respond(pending.requester, [membersResponse(clusterId, raft.view())]);
    }
  }

  /** Fails all pending requests. */
  stop(): void {
    for (const { requester, type } of this.#pending.values()) {
      // TimeoutNow may already have been sent, so a transfer's outcome is unknown.
      this.#state.respond(requester, [shuttingDown(type === "TransferRequest" ? "unknown" : "notDone")]);
    }
    this.#pending.clear();
  }

  #callBack(token: number, failure: string | undefined): void {
    const onDone = this.#callbacks.get(token);
    this.#callbacks.delete(token);
    onDone?.(failure);
  }

  #take(token: number) {
    const pending = this.#pending.get(token);
    this.#pending.delete(token);
    return pending;
  }
}

function toMemberChange(request: ClientRequestOf<"ChangeMembersRequest">): MemberChange {
  const { change, id } = request;
  return change === "deregister" ? { kind: change, id } : { kind: change, id, address: request };
}
