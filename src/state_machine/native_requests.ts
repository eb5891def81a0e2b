/**
 * Requests of packraft that one machine alone serves, beside SubmitRequest and QueryRequest, which are for every machine.
 * They say in fields what would otherwise be bytes within bytes, and so cost less: a `put` is read, logged and answered
 * without a copy in between.
 *
 * @module
 */
import type { ByteWriter, ClientRequestOf, ClientResponse, ClientResponseOf } from "../../packraft/mod.ts";

export type OwnWrite = ClientRequestOf<"PutRequest" | "PutManyRequest" | "DeleteRequest">;
/** A read, of any machine. */
export type Read = OwnRead | ClientRequestOf<"QueryRequest">;
export type OwnRead = ClientRequestOf<"GetRequest" | "DataRequest">;

/** Which state a read has seen, and how old that may be. */
export type Seen = Pick<ClientResponseOf<"GetResponse">, "appliedIndex" | "isAgeKnown" | "ageMs">;

export interface OwnRequests {
  /** For how many puts a command counts in a batch; at least 1. The machine has given it a level before. */
  weightOf(command: Uint8Array): number;
  /** Writes the command that a request stands for; of several, the one at `place`. */
  writeCommand(writer: ByteWriter, request: OwnWrite, place: number): void;
  /** The response for the result of such a command, which the entry at `index` carried out. */
  responseTo(type: "PutRequest" | "DeleteRequest", index: number, result: Uint8Array): ClientResponse;
  /** These reads come next, so the machine may fetch what they need all at once. This changes nothing. */
  prepare?(reads: readonly Read[]): void;
  /**
   * The answer to a read: an array if it was read now, else responses that are read as they are taken. `seen` tells which
   * state that is, at the moment at which it is asked. The bytes of a response are valid until the next write.
   */
  answerTo(request: OwnRead, seen: () => Seen): Iterable<ClientResponse>;
}
