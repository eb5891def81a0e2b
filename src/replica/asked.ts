/**
 * Requests that wait for the server to say what may be done with them.
 *
 * @module
 */
import type { ClientRequest, ClientRequestOf } from "../../packraft/mod.ts";
import type { OwnWrite, Read } from "../machine/mod.ts";
import { Writes } from "./waiting_writes.ts";

/** Requests that a replica answers. Only the node knows what has been seen of its messages. */
export type ReplicaRequest = Exclude<ClientRequest, ClientRequestOf<"SightRequest">>;

/** Requests that the server has to decide about one by one: neither reads nor writes, which have their queues. */
export type ForServer = Exclude<
  ReplicaRequest,
  Read | Write | {
    readonly type:
      | "HelloRequest"
      | "PingRequest"
      | "StatusRequest"
      | "SnapshotRequest"
      | "ExplainRequest"
      | "ConsoleRequest"
      | "SubscribeRequest"
      | "UnsubscribeRequest";
  }
>;

export type Write = OwnWrite | ClientRequestOf<"SubmitRequest">;

/** A request that the server knows by its token. */
export interface Asked<Asker> {
  readonly asker: Asker;
  readonly type: ForServer["type"];
}

/** What each kind of request waits for, in words for people. */
export const WHAT_IS_AWAITED: Readonly<Record<ForServer["type"], string>> = {
  MembersRequest: "a majority to confirm who leads",
  ChangeMembersRequest: "its place in the log",
  TransferRequest: "another node to lead",
};

/** The askers that wait for an entry that is no batch. */
export function asWrites<Asker>(asked: Asked<Asker> | undefined): Writes<Asker> | undefined {
  if (asked === undefined) return undefined;
  const writes = new Writes<Asker>();
  writes.add(asked.asker, asked.type);
  return writes;
}
