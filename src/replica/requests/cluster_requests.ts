/**
 * Requests about the cluster itself: who its members are, a change of them, and who is to lead. The server decides about
 * each by itself, and knows it by a token.
 *
 * @module
 */
import type { ClientRequestOf } from "../../../packraft/mod.ts";
import type { MemberChange, Refused, Transferred } from "../../raft/mod.ts";
import { type ForServer, type RequestDesk, WHAT_IS_AWAITED } from "./request_context.ts";
import { membersOf, refusalOfMember, shuttingDown } from "./responses.ts";
import { type WaitingRequest, Writes } from "./pending_writes.ts";

export class ClusterRequests<Asker> {
  readonly #desk: RequestDesk<Asker>;
  readonly #asked = new Map<number, { readonly asker: Asker; readonly type: ForServer["type"] }>();
  /** The node's own wishes that another node leads. */
  readonly #handingOver = new Map<number, (failure: string | undefined) => void>();

  constructor(desk: RequestDesk<Asker>) {
    this.#desk = desk;
  }

  /** How many wait. */
  get size(): number {
    return this.#asked.size;
  }

  *waiting(): Generator<WaitingRequest<Asker>> {
    for (const { asker, type } of this.#asked.values()) {
      yield { asker, what: WHAT_IS_AWAITED[type], sinceMs: undefined };
    }
  }

  handle(asker: Asker, request: ForServer): void {
    const { raft, respond, refusalOfMore, nextToken } = this.#desk;
    const refusal = refusalOfMember(request) ?? refusalOfMore();
    if (refusal !== undefined) return respond(asker, [refusal]);
    const token = nextToken();
    this.#asked.set(token, { asker, type: request.type });
    switch (request.type) {
      case "MembersRequest":
        return raft.step({ kind: "read", token });
      case "ChangeMembersRequest":
        return raft.step({ kind: "changeMembers", token, change: changeOf(request) });
      case "TransferRequest":
        return raft.step({ kind: "transfer", token, to: request.to });
    }
  }

  /** `to` is to lead, or for 0 whichever node is best. */
  handOver(ended: (failure: string | undefined) => void, to: number): void {
    const { raft, nextToken } = this.#desk;
    if (!raft.isLeader) return ended(undefined);
    const token = nextToken();
    this.#handingOver.set(token, ended);
    raft.step({ kind: "transfer", token, to });
  }

  /** A change of the members is in the log. From now on it waits as a write does. */
  takeAsWrites(token: number): Writes<Asker> | undefined {
    const asked = this.#take(token);
    if (asked === undefined) return undefined;
    const writes = new Writes<Asker>();
    writes.add(asked.asker, asked.type);
    return writes;
  }

  /** The server has refused a token: returns the asker that waits for it, if there is one. */
  takeRefused({ token, reason, detail }: Refused): readonly Asker[] {
    this.#endHandOver(token, detail ?? reason);
    const asked = this.#take(token);
    return asked === undefined ? [] : [asked.asker];
  }

  transferred({ token, leader }: Transferred): void {
    this.#endHandOver(token, undefined);
    const asked = this.#take(token);
    if (asked !== undefined) this.#desk.respond(asked.asker, [{ type: "TransferResponse", leader }]);
  }

  readable(token: number): void {
    const { raft, clusterId, respond } = this.#desk;
    const asked = this.#take(token);
    if (asked?.type === "MembersRequest") respond(asked.asker, [membersOf(clusterId, raft.view())]);
  }

  /** Answers all that wait, because the node stops. */
  stop(): void {
    for (const { asker, type } of this.#asked.values()) {
      // The successor may have been told to stand.
      this.#desk.respond(asker, [shuttingDown(type === "TransferRequest" ? "unknown" : "notDone")]);
    }
    this.#asked.clear();
  }

  #endHandOver(token: number, failure: string | undefined): void {
    const ended = this.#handingOver.get(token);
    this.#handingOver.delete(token);
    ended?.(failure);
  }

  #take(token: number) {
    const asked = this.#asked.get(token);
    this.#asked.delete(token);
    return asked;
  }
}

function changeOf(request: ClientRequestOf<"ChangeMembersRequest">): MemberChange {
  const { change, id } = request;
  return change === "deregister" ? { kind: change, id } : { kind: change, id, address: request };
}
