/**
 * The peer messages with which a follower hands its own clients' writes to the leader. The Raft core never
 * sees them.
 *
 * @module
 */
import { MAX_IDENTITY_NAME_BYTES, MAX_RESULT_BYTES } from "../limits.ts";
import { bool, bytes, record, text, varint } from "../schema.ts";
import { COMMAND, SESSION_FIELDS } from "./client_requests.ts";
import { ERROR_FIELDS, type ErrorResponse } from "./error_response.ts";
import type { MessageTable } from "./message_table.ts";

/**
 * A follower's attempt to forward a client's write to the leader. The follower has already authorized the
 * write.
 */
export type ProposeRequest = {
  readonly type: "ProposeRequest";
  /** Identifies the attempt. */
  readonly id: number;
  /** The term whose leader may accept the write. A leader of any other term must not. */
  readonly term: number;
  /** The caller's name, or "" if authentication is off. */
  readonly principal: string;
  readonly isAdmin: boolean;
  readonly clientId: Uint8Array;
  readonly sequence: number;
  readonly acknowledgedUpTo: number;
  readonly command: Uint8Array;
};

/**
 * The leader's response to the ProposeRequest with this `id`: the write was applied. `index` and `result` are
 * as in a SubmitResponse.
 */
export type ProposeResponse = {
  readonly type: "ProposeResponse";
  readonly id: number;
  readonly index: number;
  readonly result: Uint8Array;
};

/** The leader's response to the ProposeRequest with this `id` if that attempt failed. */
export type ProposeRejection = Omit<ErrorResponse, "type"> & {
  readonly type: "ProposeRejection";
  readonly id: number;
};

/**
 * Any peer message with which writes are forwarded to the leader, discriminated by `type`.
 *
 * @internal
 */
export type ProposalMessage = ProposeRequest | ProposeResponse | ProposeRejection;

/** The type number and schema of each {@linkcode ProposalMessage}. */
export const PROPOSAL_MESSAGES: MessageTable<ProposalMessage> = {
  ProposeRequest: {
    number: 0x10,
    schema: record({
      id: varint,
      term: varint,
      principal: text({ max: MAX_IDENTITY_NAME_BYTES }),
      isAdmin: bool,
      ...SESSION_FIELDS,
      command: COMMAND,
    }),
  },
  ProposeResponse: {
    number: 0x11,
    schema: record({ id: varint, index: varint, result: bytes({ max: MAX_RESULT_BYTES }) }),
  },
  ProposeRejection: { number: 0x12, schema: record({ id: varint, ...ERROR_FIELDS }) },
};

/** Whether a peer message belongs to the forwarding of writes, rather than to Raft itself. */
export function isProposalMessage(message: { readonly type: string }): message is ProposalMessage {
  return message.type in PROPOSAL_MESSAGES;
}
