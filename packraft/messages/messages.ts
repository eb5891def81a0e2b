/**
 * Every message of drafty, one schema each. The number of a message is the `type` byte of its frame.
 *
 * Three families, told apart by their numbers, each with an envelope of its own:
 *
 * | numbers | family | envelope |
 * | --- | --- | --- |
 * | 0x01–0x3f | between nodes | {@linkcode PeerEnvelope} |
 * | 0x40–0x7f | from a client | {@linkcode ClientEnvelope} |
 * | 0x80–0xbf | to a client | {@linkcode ClientEnvelope} |
 *
 * @module
 */
import type { ClientRequest } from "./client_requests.ts";
import type { ClientResponse } from "./client_responses.ts";
import { MAX_CLUSTER_ID_BYTES, MAX_HOST_BYTES, MAX_LUID_BYTES } from "../limits.ts";
import type { PeerMessage } from "./peer_messages.ts";
import { CLUSTER_UID, PORT } from "./records.ts";
import { record, type Schema, text, varint } from "../schema.ts";

export * from "./client_requests.ts";
export * from "./client_responses.ts";
export * from "./error_response.ts";
export type { Family, MessageTable } from "./message_table.ts";
export * from "./node_reports.ts";
export * from "./peer_messages.ts";
export * from "./records.ts";

// ---------------------------------------------------------------------------------------- envelopes

/** What stands in front of every message between nodes. */
export type PeerEnvelope = {
  /** The cluster that the sender belongs to; another cluster's message changes nothing. */
  readonly clusterId: string;
  /** What tells this cluster from all others of that name; empty until the sender knows it to be committed. */
  readonly clusterUid: string;
  /** The sender's node id; `to` is the receiver's, so that a swapped address is noticed. */
  readonly from: number;
  readonly to: number;
  /** Which life of that node speaks (`life` of its {@linkcode MEMBER}). */
  readonly life: number;
  /** What the sender's wall clock shows, in ms since 1970. */
  readonly wallMs: number;
  /** The highest feature level that the sender knows (`levels` of {@linkcode Membership}). */
  readonly level: number;
  /** The sender's name for this message, for logs and traces; opaque to the receiver. */
  readonly luid: string;
  /**
   * Where the sender takes messages: a receiver that does not know it yet, or not any more, can still answer it.
   * Empty and 0 if it takes none.
   */
  readonly host: string;
  readonly peerPort: number;
  /** The index of the newest configuration with this address that the sender knows to be committed; 0 if none. */
  readonly addressIndex: number;
  /** Extra fields of the message (`headers.ts`), if anything. */
  readonly headers?: Uint8Array;
};
/** The form in bytes of {@linkcode PeerEnvelope}, without the headers: the frame has them. */
export const PEER_ENVELOPE: Schema<PeerEnvelope> = record({
  clusterId: text({ max: MAX_CLUSTER_ID_BYTES }),
  clusterUid: CLUSTER_UID,
  from: varint,
  to: varint,
  life: varint,
  wallMs: varint,
  level: varint,
  luid: text({ max: MAX_LUID_BYTES }),
  host: text({ max: MAX_HOST_BYTES }),
  peerPort: PORT,
  addressIndex: varint,
});

/** What stands in front of every request of a client, and of every response to one. */
export type ClientEnvelope = {
  /** The sender's name for this request; the response carries it back unchanged. */
  readonly transactionId: string;
  /** Extra fields of the message (`headers.ts`), if anything. */
  readonly headers?: Uint8Array;
};
/** The form in bytes of {@linkcode ClientEnvelope}, without the headers. */
export const CLIENT_ENVELOPE: Schema<ClientEnvelope> = record({
  transactionId: text({ max: MAX_LUID_BYTES }),
});

// -------------------------------------------------------------------------------------------- types

/** One message between nodes by its name: `PeerMessageOf<"RequestVoteRequest">`. */
export type PeerMessageOf<Name extends PeerMessage["type"]> = Extract<PeerMessage, { type: Name }>;
/** One request by its name. */
export type ClientRequestOf<Name extends ClientRequest["type"]> = Extract<ClientRequest, { type: Name }>;
/** One response by its name. */
export type ClientResponseOf<Name extends ClientResponse["type"]> = Extract<ClientResponse, { type: Name }>;

/** A message with its envelope: what one frame carries. */
export type Packet =
  | { readonly family: "peer"; readonly envelope: PeerEnvelope; readonly message: PeerMessage }
  | { readonly family: "request"; readonly envelope: ClientEnvelope; readonly message: ClientRequest }
  | { readonly family: "response"; readonly envelope: ClientEnvelope; readonly message: ClientResponse };
