/**
 * The responses to clients.
 *
 * @module
 */
import {
  MAX_ANSWER_BYTES,
  MAX_ANSWERS_PER_MESSAGE,
  MAX_CONSOLE_PROMPT_BYTES,
  MAX_CONSOLE_TEXT_BYTES,
  MAX_EVENTS,
  MAX_HOST_BYTES,
  MAX_MACHINE_NAME_BYTES,
  MAX_MEMBERS,
  MAX_PACES,
  MAX_PAIRS_PER_MESSAGE,
  MAX_PUTS_AT_ONCE,
  MAX_REASON_BYTES,
  MAX_RESULT_BYTES,
  MAX_VERSION_BYTES,
  MAX_WARNINGS,
} from "../limits.ts";
import { ERROR_RESPONSE, type ErrorResponse } from "./error_response.ts";
import type { MessageTable } from "./message_table.ts";
import {
  AGE_FIELDS,
  type AgeFields,
  EVENT_REPORT,
  type EventReport,
  FOLLOWER_REPORT,
  type FollowerReport,
  PACE_REPORT,
  type PaceReport,
  TRAFFIC_REPORT,
  type TrafficReport,
  VOTE_REPORT,
  type VoteReport,
  WRITE_OBSTACLE,
  type WriteObstacle,
} from "./node_reports.ts";
import {
  CLUSTER_FIELDS,
  type ClusterFields,
  CONFIGURATION,
  type Configuration,
  LEVELS,
  type Member,
  MEMBERS,
  PAIR,
  type Pair,
  PORT,
  ROLE,
  type RoleName,
  VALUE,
} from "./records.ts";
import { bool, bytes, list, record, text, varint, withOptional } from "../schema.ts";

/** Who the node is, and which leader it knows (0: none). */
export type PingResponse = {
  readonly type: "PingResponse";
  readonly node: number;
  readonly role: RoleName;
  readonly leader: number;
};

/** One node's report of its own state. It needs no quorum. */
export type StatusResponse = {
  readonly type: "StatusResponse";
  readonly node: number;
  readonly role: RoleName;
  readonly term: number;
  readonly lastLogIndex: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  /** The leader that this node knows, or 0. */
  readonly leader: number;
  readonly version: string;
  readonly uptimeMs: number;
  readonly keyCount: number;
  /** Of all keys and values. */
  readonly dataBytes: number;
  /** The room on the disk with its data; 0 for none, and where that cannot be known. */
  readonly freeBytes: number;
  /** The name of its state machine; absent for the key-value store. */
  readonly machine?: string;
  /** The newest version of that machine that brought commands, as far as this node knows; absent for the first. */
  readonly machineVersion?: string;
  /** Why it has this role, and for how long. */
  readonly roleReason: string;
  readonly roleMs: number;
  /** How long ago it heard from that leader; 0 for a leader. */
  readonly leaderSilentMs: number;
  /** Up to here its log is on its disk. */
  readonly durableIndex: number;
  readonly writeObstacle: WriteObstacle;
  /** The members as it knows them, committed or not. */
  readonly configuration: Configuration;
  readonly isConfigurationCommitted: boolean;
  /** The oldest write that waits: its index, or 0 for none, and for how long; and how many wait. */
  readonly oldestWriteIndex: number;
  readonly oldestWriteMs: number;
  readonly waitingWrites: number;
  /** Reads that wait: for a leader to confirm that it leads, and for entries to be applied. */
  readonly readsUnconfirmed: number;
  readonly readsUnapplied: number;
  /** Only a leader reports these. */
  readonly followers: readonly FollowerReport[];
  /** The node that a leader is handing over to, or 0. */
  readonly transferTo: number;
  /** Only a node that stands for election reports these. */
  readonly votes: readonly VoteReport[];
  /** The longest election timeout of this node. A shorter silence is usual in an idle cluster. */
  readonly electionTimeoutMs: number;
  /** Whether it has not known for long what is committed, so that it can serve no linearizable read. */
  readonly isOutOfTouch: boolean;
  /** Problems of this node that need attention, in words that follow "node 1: ". */
  readonly warnings?: readonly string[];
  /** The index of its newest snapshot; 0 if there is none. */
  readonly snapshotIndex: number;
  /** The first entry that its log still has. */
  readonly firstLogIndex: number;
  /** Staleness bound of a local read, as in {@linkcode AgeFields}. */
  readonly isAgeKnown: boolean;
  readonly ageMs: number;
  /** Message counts per peer. This and the next two lists are empty unless the request sets `includeActivity`. */
  readonly traffic: readonly TrafficReport[];
  /** The last ten minutes, the oldest interval first. */
  readonly paces: readonly PaceReport[];
  /** The oldest first. */
  readonly events: readonly EventReport[];
} & ClusterFields;

/** The value of a key; an empty one if it was not found. */
export type GetResponse = {
  readonly type: "GetResponse";
  readonly found: boolean;
  readonly value: Uint8Array;
} & AgeFields;

/** Some of the pairs, in key order. */
export type DataResponse = {
  readonly type: "DataResponse";
  /** Whether another DataResponse to the same request follows. */
  readonly more: boolean;
  readonly pairs: readonly Pair[];
} & AgeFields;

/** Written and committed at `index`: for a retry, the index of the first time. */
export type PutResponse = {
  readonly type: "PutResponse";
  readonly index: number;
};

/** For each put the index of a PutResponse; 0 if nothing was done for it now. Send that put alone to learn why. */
export type PutManyResponse = {
  readonly type: "PutManyResponse";
  readonly indexes: readonly number[];
};

/** Committed at `index`; `found` says whether there was such a key. */
export type DeleteResponse = {
  readonly type: "DeleteResponse";
  readonly index: number;
  readonly found: boolean;
};

/** This node does not lead; `leader` does, at this client address. Nothing was done. */
export type RedirectResponse = {
  readonly type: "RedirectResponse";
  readonly leader: number;
  readonly host: string;
  readonly clientPort: number;
};

/** `node` has a snapshot that stands for all entries up to `index`. */
export type SnapshotResponse = {
  readonly type: "SnapshotResponse";
  readonly node: number;
  readonly index: number;
  readonly totalBytes: number;
};

/** The members as of the entry at `index`. */
export type MembersResponse = {
  readonly type: "MembersResponse";
  readonly index: number;
  readonly leader: number;
  readonly members: readonly Member[];
  /** The term of that entry. */
  readonly term: number;
  /** Whether the log says where the members are found; until it does, each node's configuration file does. */
  readonly hasAddresses: boolean;
} & ClusterFields;

/** `leader` leads now. */
export type TransferResponse = {
  readonly type: "TransferResponse";
  readonly leader: number;
};

/** The node belongs to the cluster that was meant, which is this one. */
export type HelloResponse = {
  readonly type: "HelloResponse";
  readonly node: number;
  /** The feature levels of the cluster: what came later is refused (as in {@linkcode Membership}). */
  readonly levels?: readonly string[];
} & ClusterFields;

/** What the console says, for people. */
export type ConsoleResponse = {
  readonly type: "ConsoleResponse";
  /** What stands in front of the next line that is typed. */
  readonly prompt: string;
  /** What has happened since the last answer: nothing, or whole lines. */
  readonly news: string;
  /** The answer to the line: nothing, or whole lines. */
  readonly text: string;
  /** The person wants to leave the console. */
  readonly isOver: boolean;
};

/** Carried out by the entry at `index`, with this result: for a retry, as it was the first time. */
export type SubmitResponse = {
  readonly type: "SubmitResponse";
  readonly index: number;
  readonly result: Uint8Array;
};

/** Some of the answers of the state machine. */
export type QueryResponse = {
  readonly type: "QueryResponse";
  /** Whether another QueryResponse to the same request follows. */
  readonly more: boolean;
  readonly answers: readonly Uint8Array[];
} & AgeFields;

/** What has happened. One comes at least every few seconds, even if nothing has: a silent node is one that has gone. */
export type SubscribeResponse = {
  readonly type: "SubscribeResponse";
  /** Nothing more follows: the client wanted no more, or the state machine has no more to tell. */
  readonly isOver: boolean;
  /** With this response, the client has heard everything up to this entry; 0 if there is more to tell. */
  readonly toldUpTo: number;
  readonly news: readonly Uint8Array[];
};

/** The subscription has ended, if there was one. */
export type UnsubscribeResponse = { readonly type: "UnsubscribeResponse" };

/** Any response to a client, told apart by `type`. */
export type ClientResponse =
  | PingResponse
  | StatusResponse
  | GetResponse
  | DataResponse
  | PutResponse
  | PutManyResponse
  | DeleteResponse
  | RedirectResponse
  | SnapshotResponse
  | MembersResponse
  | TransferResponse
  | HelloResponse
  | ConsoleResponse
  | SubmitResponse
  | QueryResponse
  | SubscribeResponse
  | UnsubscribeResponse
  | ErrorResponse;

/** The responses to clients: number, name, fields. */
export const CLIENT_RESPONSES: MessageTable<ClientResponse> = {
  PingResponse: { number: 0x80, schema: record({ node: varint, role: ROLE, leader: varint }) },
  StatusResponse: {
    number: 0x81,
    schema: withOptional(
      record({
        node: varint,
        role: ROLE,
        term: varint,
        lastLogIndex: varint,
        commitIndex: varint,
        lastApplied: varint,
        leader: varint,
        version: text({ max: MAX_VERSION_BYTES }),
        uptimeMs: varint,
        keyCount: varint,
        dataBytes: varint,
        freeBytes: varint,
        ...CLUSTER_FIELDS,
        machine: text({ max: MAX_MACHINE_NAME_BYTES }),
        machineVersion: text({ max: MAX_VERSION_BYTES }),
        roleReason: text({ max: MAX_REASON_BYTES }),
        roleMs: varint,
        leaderSilentMs: varint,
        durableIndex: varint,
        writeObstacle: WRITE_OBSTACLE,
        configuration: CONFIGURATION,
        isConfigurationCommitted: bool,
        oldestWriteIndex: varint,
        oldestWriteMs: varint,
        waitingWrites: varint,
        readsUnconfirmed: varint,
        readsUnapplied: varint,
        followers: list(FOLLOWER_REPORT, { max: MAX_MEMBERS }),
        transferTo: varint,
        votes: list(VOTE_REPORT, { max: MAX_MEMBERS }),
        electionTimeoutMs: varint,
        isOutOfTouch: bool,
        warnings: list(text({ max: MAX_REASON_BYTES }), { max: MAX_WARNINGS }),
        snapshotIndex: varint,
        firstLogIndex: varint,
        isAgeKnown: bool,
        ageMs: varint,
        traffic: list(TRAFFIC_REPORT, { max: MAX_MEMBERS }),
        paces: list(PACE_REPORT, { max: MAX_PACES }),
        events: list(EVENT_REPORT, { max: MAX_EVENTS }),
      }),
      "machine",
      "machineVersion",
      "warnings",
    ),
  },
  GetResponse: { number: 0x82, schema: record({ found: bool, value: VALUE, ...AGE_FIELDS }) },
  DataResponse: {
    number: 0x83,
    schema: record({
      more: bool,
      ...AGE_FIELDS,
      pairs: list(PAIR, { max: MAX_PAIRS_PER_MESSAGE }),
    }),
  },
  PutResponse: { number: 0x84, schema: record({ index: varint }) },
  DeleteResponse: { number: 0x85, schema: record({ index: varint, found: bool }) },
  RedirectResponse: {
    number: 0x86,
    schema: record({
      leader: varint,
      host: text({ max: MAX_HOST_BYTES }),
      clientPort: PORT,
    }),
  },
  SnapshotResponse: { number: 0x88, schema: record({ node: varint, index: varint, totalBytes: varint }) },
  MembersResponse: {
    number: 0x89,
    schema: record({
      index: varint,
      leader: varint,
      members: MEMBERS,
      term: varint,
      ...CLUSTER_FIELDS,
      hasAddresses: bool,
    }),
  },
  TransferResponse: { number: 0x8a, schema: record({ leader: varint }) },
  HelloResponse: {
    number: 0x8c,
    schema: withOptional(record({ node: varint, ...CLUSTER_FIELDS, levels: LEVELS }), "levels"),
  },
  ConsoleResponse: {
    number: 0x8d,
    schema: record({
      prompt: text({ max: MAX_CONSOLE_PROMPT_BYTES }),
      news: text({ max: MAX_CONSOLE_TEXT_BYTES }),
      text: text({ max: MAX_CONSOLE_TEXT_BYTES }),
      isOver: bool,
    }),
  },
  SubmitResponse: {
    number: 0x8e,
    schema: record({ index: varint, result: bytes({ max: MAX_RESULT_BYTES }) }),
  },
  QueryResponse: {
    number: 0x8f,
    schema: record({
      more: bool,
      ...AGE_FIELDS,
      answers: list(bytes({ max: MAX_ANSWER_BYTES }), { max: MAX_ANSWERS_PER_MESSAGE }),
    }),
  },
  SubscribeResponse: {
    number: 0x90,
    schema: record({
      isOver: bool,
      toldUpTo: varint,
      news: list(bytes({ max: MAX_ANSWER_BYTES }), { max: MAX_ANSWERS_PER_MESSAGE }),
    }),
  },
  UnsubscribeResponse: { number: 0x91, schema: record({}) },
  PutManyResponse: { number: 0x93, schema: record({ indexes: list(varint, { max: MAX_PUTS_AT_ONCE }) }) },
  ErrorResponse: { number: 0x87, schema: ERROR_RESPONSE },
};
