/**
 * The requests of clients.
 *
 * @module
 */
import {
  CLIENT_ID_BYTES,
  MAX_COMMAND_BYTES,
  MAX_CONSOLE_LINE_BYTES,
  MAX_HOST_BYTES,
  MAX_LUID_BYTES,
  MAX_MACHINE_NAME_BYTES,
  MAX_PUTS_AT_ONCE,
  MAX_QUESTION_BYTES,
  MAX_TOKEN_BYTES,
} from "../limits.ts";
import type { MessageTable } from "./message_table.ts";
import {
  CLUSTER_FIELDS,
  type ClusterFields,
  type Endpoint,
  ENDPOINTS,
  KEY,
  LEVELS,
  PAIR,
  type Pair,
  PORT,
  VALUE,
} from "./records.ts";
import {
  bool,
  bytes,
  fixedBytes,
  list,
  oneOf,
  record,
  type Schema,
  text,
  varint,
  withOptional,
} from "../schema.ts";

/** The client's id: 16 bytes, drawn at random by the client. */
export const CLIENT_ID: Schema<Uint8Array> = fixedBytes(CLIENT_ID_BYTES);

/** The session fields of a write: what makes a repeated request take effect once. */
export type SessionFields = {
  readonly clientId: Uint8Array;
  /** The number of this write among those of the client, from 1. A retry keeps it. */
  readonly sequence: number;
  /** The client holds the answers of all its writes up to this one; their results may be forgotten. */
  readonly answeredUpTo: number;
};
const SESSION_FIELDS = {
  clientId: CLIENT_ID,
  sequence: varint,
  answeredUpTo: varint,
};

const NO_FIELDS = {};

/** How current a read must be, and who serves it. */
export type ReadMode =
  /** Linearizable; a node that does not lead redirects. */
  | "leader"
  /** Linearizable; any node serves it, after it has asked the leader. */
  | "any"
  /** As the node has it; the answer says how old that may be. */
  | "stale";
/** The form in bytes of {@linkcode ReadMode}. */
export const READ_MODE: Schema<ReadMode> = oneOf(
  "leader",
  "any",
  "stale",
);

/** Who are you, and who leads? */
export type PingRequest = { readonly type: "PingRequest" };

/** Requests the node's status report. */
export type StatusRequest = {
  readonly type: "StatusRequest";
  /** Adds peer traffic, request rates and recent events, which can take many kilobytes. */
  readonly includeActivity: boolean;
};

/** What is the value of this key? */
export type GetRequest = {
  readonly type: "GetRequest";
  readonly key: Uint8Array;
  readonly mode: ReadMode;
};

/** All pairs, in key order: answered by one or more DataResponses. */
export type DataRequest = {
  readonly type: "DataRequest";
  readonly mode: ReadMode;
};

/** Give this key this value. */
export type PutRequest = {
  readonly type: "PutRequest";
  readonly key: Uint8Array;
  readonly value: Uint8Array;
} & SessionFields;

/** Remove this key. */
export type DeleteRequest = {
  readonly type: "DeleteRequest";
  readonly key: Uint8Array;
} & SessionFields;

/** Take a snapshot now, on the node that is asked, and remove the part of the log that it makes superfluous. */
export type SnapshotRequest = { readonly type: "SnapshotRequest" };

/** Who are the members? Linearizable. */
export type MembersRequest = { readonly type: "MembersRequest" };

/** Answered with the new members when the change is committed. */
export type ChangeMembersRequest = {
  readonly type: "ChangeMembersRequest";
  /** Add a learner; remove a member; give a member another address. */
  readonly change: "register" | "deregister" | "move";
  readonly id: number;
  /** Empty and 0 for `deregister`. */
  readonly host: string;
  readonly peerPort: number;
  readonly clientPort: number;
  /** The member's other doors, if it has any. */
  readonly endpoints?: readonly Endpoint[];
};

/** Let another node lead: `to`, or for 0 the one that is furthest ahead. */
export type TransferRequest = {
  readonly type: "TransferRequest";
  readonly to: number;
};

/**
 * "I mean this cluster": by name and by uid, each empty for any. It may stand in front of the first request of a
 * connection, without waiting for its answer. A node of another cluster refuses it, and all that follows there.
 */
export type HelloRequest = {
  readonly type: "HelloRequest";
  /** The feature levels that the client knows (as in {@linkcode Membership}), if there are any. */
  readonly levels?: readonly string[];
  /** Who asks, for a cluster that wants to know: it holds for this connection, from here on. */
  readonly token?: string;
} & ClusterFields;

/** A line typed at the console of this node; an empty one asks for the news. Switches apply to this connection. */
export type ConsoleRequest = {
  readonly type: "ConsoleRequest";
  readonly line: string;
};

/** Bytes mean something else to each state machine. So a request can say for which one it is. */
export type MachineField = {
  /** The name of the machine. A cluster that runs another one refuses the request. Without it, any takes it. */
  readonly machine?: string;
};
/** The form in bytes of a command. */
export const COMMAND: Schema<Uint8Array> = bytes({ max: MAX_COMMAND_BYTES });
/** The form in bytes of a question. */
export const QUESTION: Schema<Uint8Array> = bytes({ max: MAX_QUESTION_BYTES });
const MACHINE = text({ max: MAX_MACHINE_NAME_BYTES });

/** A command for the state machine that the cluster runs. */
export type SubmitRequest =
  & {
    readonly type: "SubmitRequest";
    readonly command: Uint8Array;
  }
  & SessionFields
  & MachineField;

/** A question to it: answered by one or more QueryResponses. */
export type QueryRequest = {
  readonly type: "QueryRequest";
  readonly question: Uint8Array;
  readonly mode: ReadMode;
} & MachineField;

/**
 * "Tell me what happens from now on, as far as it answers this question." Any node serves it, from its own state. Answered by
 * SubscribeResponses, the first at once, until one says that it is over.
 */
export type SubscribeRequest = {
  readonly type: "SubscribeRequest";
  readonly question: Uint8Array;
} & MachineField;

/** That is enough: ends what the SubscribeRequest with this transaction id began on the same connection. */
export type UnsubscribeRequest = {
  readonly type: "UnsubscribeRequest";
  readonly subscription: string;
};

/** Puts whose sequences count up from `sequence`. They only travel together: each is a write of its own. */
export type PutManyRequest = {
  readonly type: "PutManyRequest";
  readonly pairs: readonly Pair[];
} & SessionFields;

/** Any request of a client, told apart by `type`. */
export type ClientRequest =
  | PingRequest
  | StatusRequest
  | GetRequest
  | DataRequest
  | PutRequest
  | PutManyRequest
  | DeleteRequest
  | SnapshotRequest
  | MembersRequest
  | ChangeMembersRequest
  | TransferRequest
  | HelloRequest
  | ConsoleRequest
  | SubmitRequest
  | QueryRequest
  | SubscribeRequest
  | UnsubscribeRequest;

/** The requests of clients: number, name, fields. */
export const CLIENT_REQUESTS: MessageTable<ClientRequest> = {
  PingRequest: { number: 0x40, schema: record(NO_FIELDS) },
  StatusRequest: { number: 0x41, schema: record({ includeActivity: bool }) },
  GetRequest: { number: 0x42, schema: record({ key: KEY, mode: READ_MODE }) },
  DataRequest: { number: 0x43, schema: record({ mode: READ_MODE }) },
  PutRequest: { number: 0x44, schema: record({ ...SESSION_FIELDS, key: KEY, value: VALUE }) },
  DeleteRequest: { number: 0x45, schema: record({ ...SESSION_FIELDS, key: KEY }) },
  SnapshotRequest: { number: 0x46, schema: record(NO_FIELDS) },
  MembersRequest: { number: 0x47, schema: record(NO_FIELDS) },
  ChangeMembersRequest: {
    number: 0x48,
    schema: withOptional(
      record({
        change: oneOf("register", "deregister", "move"),
        id: varint,
        host: text({ max: MAX_HOST_BYTES }),
        peerPort: PORT,
        clientPort: PORT,
        endpoints: ENDPOINTS,
      }),
      "endpoints",
    ),
  },
  TransferRequest: { number: 0x49, schema: record({ to: varint }) },
  HelloRequest: {
    number: 0x4b,
    schema: withOptional(
      record({ ...CLUSTER_FIELDS, levels: LEVELS, token: text({ max: MAX_TOKEN_BYTES }) }),
      "levels",
      "token",
    ),
  },
  ConsoleRequest: { number: 0x4c, schema: record({ line: text({ max: MAX_CONSOLE_LINE_BYTES }) }) },
  SubmitRequest: {
    number: 0x4d,
    schema: withOptional(record({ ...SESSION_FIELDS, command: COMMAND, machine: MACHINE }), "machine"),
  },
  QueryRequest: {
    number: 0x4e,
    schema: withOptional(record({ question: QUESTION, mode: READ_MODE, machine: MACHINE }), "machine"),
  },
  SubscribeRequest: {
    number: 0x4f,
    schema: withOptional(record({ question: QUESTION, machine: MACHINE }), "machine"),
  },
  UnsubscribeRequest: { number: 0x50, schema: record({ subscription: text({ max: MAX_LUID_BYTES }) }) },
  PutManyRequest: {
    number: 0x52,
    schema: record({ ...SESSION_FIELDS, pairs: list(PAIR, { max: MAX_PUTS_AT_ONCE }) }),
  },
};

/** How many requests this one counts as. */
export function requestCountOf(request: ClientRequest): number {
  return request.type === "PutManyRequest" ? request.pairs.length : 1;
}

/** The bytes of all keys and values. */
export function pairBytesOf({ pairs }: PutManyRequest): number {
  let bytes = 0;
  for (const { key, value } of pairs) bytes += key.length + value.length;
  return bytes;
}
