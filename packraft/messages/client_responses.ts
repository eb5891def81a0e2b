/**
 * Responses to client requests.
 *
 * @module
 */
import {
  MAX_CLAIMS,
  MAX_CONSOLE_PROMPT_BYTES,
  MAX_CONSOLE_TEXT_BYTES,
  MAX_EVENTS,
  MAX_HOST_BYTES,
  MAX_MACHINE_NAME_BYTES,
  MAX_MEMBERS,
  MAX_PUTS_PER_MESSAGE,
  MAX_QUERY_RESULT_BYTES,
  MAX_RATE_REPORTS,
  MAX_REASON_BYTES,
  MAX_RESULT_BYTES,
  MAX_RESULTS_PER_MESSAGE,
  MAX_STATUS_NUMBERS,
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
  RATE_REPORT,
  type RateReport,
  STATUS_NUMBER,
  type StatusNumber,
  TRAFFIC_REPORT,
  type TrafficReport,
  VOTE_REPORT,
  type VoteReport,
  WRITE_BLOCK,
  type WriteBlock,
} from "./node_reports.ts";
import {
  CLUSTER_FIELDS,
  type ClusterFields,
  CONFIGURATION,
  type Configuration,
  LEVELS,
  type Member,
  MEMBERS,
  PORT,
  ROLE,
  type RoleName,
  VALUE,
} from "./records.ts";
import { type KeyMetadata, METADATA_FIELDS } from "./store_messages.ts";
import { bool, bytes, list, record, type Schema, text, varint, withOptional } from "../schema.ts";

/** The node's id, role and current leader (0 if unknown). */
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
  /** The current leader, or 0 if unknown. */
  readonly leader: number;
  readonly version: string;
  readonly uptimeMs: number;
  readonly keyCount: number;
  /** Total size of all keys and values. */
  readonly dataBytes: number;
  /** The bytes that count towards the storage quota. Absent if 0, or if there is no quota. */
  readonly usedBytes?: number;
  /** The effective storage quota. Absent if there is none. */
  readonly quotaBytes?: number;
  /** The Unix time of the last successful backup. Absent if there has been none. */
  readonly lastBackupMs?: number;
  /**
   * How full the fullest queue is, as a percentage of its size limit, or how full the space that all queues
   * share is, if that is higher. At most 100, and absent if 0. The queue is not named, because any
   * authenticated client may read this.
   */
  readonly fullestQueuePercent?: number;
  /** The number of failed jobs in all queues. Absent if 0. */
  readonly failedMessages?: number;
  /** Free space on the data disk; 0 if full or unknown. */
  readonly freeBytes: number;
  /** The state machine's name. Absent for the key-value store. */
  readonly machine?: string;
  /**
   * For a state machine other than the key-value store, the name of its latest feature level that this node
   * supports. Absent for the initial version.
   */
  readonly machineVersion?: string;
  /**
   * Identifies the reason for the last role change, such as "electionTimeout". Later versions may add codes.
   */
  readonly roleReasonCode: string;
  /** The reason for the last role change, in words. `roleMs` is the time since that change. */
  readonly roleReason: string;
  readonly roleMs: number;
  /**
   * Time since the last message from the leader. It is 0 on the leader, and on a node that knows of no
   * leader.
   */
  readonly sinceLeaderContactMs: number;
  /** The last log index that has been fsynced. */
  readonly durableIndex: number;
  readonly writeBlock: WriteBlock;
  /** The latest configuration, committed or not. */
  readonly configuration: Configuration;
  readonly isConfigurationCommitted: boolean;
  /**
   * The log index of the oldest pending write, or 0 if there is none. `oldestWriteMs` is that write's age,
   * and `waitingWrites` is the number of pending writes.
   */
  readonly oldestWriteIndex: number;
  readonly oldestWriteMs: number;
  readonly waitingWrites: number;
  /**
   * The number of reads that wait for a leadership confirmation. `readsUnapplied` counts the confirmed reads
   * that wait for their read index to be applied.
   */
  readonly readsUnconfirmed: number;
  readonly readsUnapplied: number;
  /** The replication progress of each other member. Empty unless this node is the leader. */
  readonly followers: readonly FollowerReport[];
  /** The target of a leadership transfer in progress, or 0. */
  readonly transferTo: number;
  /**
   * Each other voter's response in the current election. Empty unless this node is a candidate or
   * pre-candidate.
   */
  readonly votes: readonly VoteReport[];
  /** The upper end of the effective election timeout. Shorter gaps between messages are normal when idle. */
  readonly electionTimeoutMs: number;
  /**
   * The upper end of the configured election timeout. It is below `electionTimeoutMs` while the node has
   * lengthened its timeout.
   */
  readonly configuredTimeoutMs: number;
  /** How long the fastest of the last three log writes took, including its fsync. */
  readonly diskLatencyMs: number;
  /** How long a pending log write has been without any response from the disk, or 0. */
  readonly diskWaitMs: number;
  /** The longest delay of the event loop in the last 30 s. */
  readonly pauseMs: number;
  /**
   * Whether the node has been unable to confirm the commit index, and so to serve linearizable reads, for a
   * long time.
   */
  readonly isOutOfSync: boolean;
  /**
   * The clock reading that the node sends to its leader. Each process starts this clock at a random value.
   */
  readonly clockMs: number;
  /** Problems that need attention, phrased to follow "node 1: ". */
  readonly warnings?: readonly string[];
  /** The index of the latest snapshot, or 0. */
  readonly snapshotIndex: number;
  /** The first index that has not been compacted. */
  readonly firstLogIndex: number;
  /** Whether `ageMs`, the staleness bound of a local read, is known. See {@linkcode AgeFields}. */
  readonly isAgeKnown: boolean;
  readonly ageMs: number;
  /**
   * Message counts per peer. `traffic`, `rates` and `events` are empty unless the request sets
   * `includeActivity`.
   */
  readonly traffic: readonly TrafficReport[];
  /** Request rates for the last ten minutes, oldest first. */
  readonly rates: readonly RateReport[];
  /** The node's recent events of interest to operators, oldest first. */
  readonly events: readonly EventReport[];
  /**
   * The numbers that were added after 0.1.0, including those that this build does not know. Absent if there
   * are none. A new number goes here, because older clients would reject a new field.
   */
  readonly numbers?: readonly StatusNumber[];
} & ClusterFields;

/** The results of a query, or the events of a subscription. */
const RESULTS: Schema<readonly Uint8Array[]> = list(bytes({ max: MAX_QUERY_RESULT_BYTES }), {
  max: MAX_RESULTS_PER_MESSAGE,
});

/** The result of a GetRequest. `value` is empty if the key was not found. */
export type GetResponse =
  & {
    readonly type: "GetResponse";
    readonly found: boolean;
    readonly value: Uint8Array;
  }
  & KeyMetadata
  & AgeFields;

/** The put committed at `index`. A retry returns the original index. */
export type PutResponse = {
  readonly type: "PutResponse";
  readonly index: number;
};

/**
 * The result of a PutManyRequest: the log index at which each put committed, or 0 for a put that this request
 * did not execute. Resend such a put alone to get its error.
 */
export type PutManyResponse = {
  readonly type: "PutManyResponse";
  readonly indexes: readonly number[];
};

/** The delete committed at `index`. `found` is whether the key existed. */
export type DeleteResponse = {
  readonly type: "DeleteResponse";
  readonly index: number;
  readonly found: boolean;
};

/** The request was not executed because this node is not the leader. Retry at the given address. */
export type RedirectResponse = {
  readonly type: "RedirectResponse";
  readonly leader: number;
  readonly host: string;
  readonly clientPort: number;
};

/** `node` has a snapshot that covers all entries up to `index`. */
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
  /** The term of the entry at `index`. */
  readonly term: number;
  /** Whether the addresses come from the log rather than from each node's configuration file. */
  readonly hasAddresses: boolean;
} & ClusterFields;

/** The transfer completed, and `leader` is the current leader. */
export type TransferResponse = {
  readonly type: "TransferResponse";
  readonly leader: number;
};

/** The node has received a ConsentRequest. Its status shows what it does next. */
export type ConsentResponse = {
  readonly type: "ConsentResponse";
  /** False if the node was not waiting for consent to that question. */
  readonly isAccepted: boolean;
};

/** The handshake succeeded. Identifies the node and its cluster. */
export type HelloResponse = {
  readonly type: "HelloResponse";
  readonly node: number;
  /** The cluster's enabled feature levels; newer commands are rejected. See {@linkcode Membership}. */
  readonly levels?: readonly string[];
} & ClusterFields;

/** Human-readable console output. */
export type ConsoleResponse = {
  readonly type: "ConsoleResponse";
  /** The prompt for the next input line. */
  readonly prompt: string;
  /** Events since the previous response, as zero or more complete lines. */
  readonly events: string;
  /** The command's output, as zero or more complete lines. */
  readonly text: string;
  /** Whether the user has quit the console. */
  readonly done: boolean;
};

/** The command was applied at `index`. A retry returns the original index and result. */
export type SubmitResponse = {
  readonly type: "SubmitResponse";
  readonly index: number;
  readonly result: Uint8Array;
};

/**
 * May replace the SubmitResponse of a `consume` command that has claimed small jobs. It includes those jobs,
 * which saves the client a separate read. Sent only to a client that has asked for it in its HelloRequest.
 */
export type ClaimResponse = {
  readonly type: "ClaimResponse";
  readonly index: number;
  readonly result: Uint8Array;
  /** Each claimed job that the worker still holds, as an encoded KeyValue. */
  readonly messages: readonly Uint8Array[];
};

/** A page of query results. */
export type QueryResponse = {
  readonly type: "QueryResponse";
  /** Whether another QueryResponse to the same request follows. */
  readonly more: boolean;
  readonly results: readonly Uint8Array[];
} & AgeFields;

/**
 * Subscription events. Sent at least every few seconds, even if empty, so that clients can detect a dead
 * node.
 */
export type SubscribeResponse = {
  readonly type: "SubscribeResponse";
  /**
   * Whether this is the last response, because the client unsubscribed or the state machine closed the
   * stream.
   */
  readonly done: boolean;
  /** All events up to this version have now been delivered; 0 if more are pending. */
  readonly progressVersion: number;
  readonly events: readonly Uint8Array[];
};

/** The subscription was cancelled or did not exist. */
export type UnsubscribeResponse = { readonly type: "UnsubscribeResponse" };

/** The node is still receiving or processing a request. Carries the transaction id of the HelloRequest. */
export type KeepAliveResponse = { readonly type: "KeepAliveResponse" };

/** Any client response, discriminated by `type`. */
export type ClientResponse =
  | PingResponse
  | StatusResponse
  | GetResponse
  | PutResponse
  | PutManyResponse
  | DeleteResponse
  | RedirectResponse
  | SnapshotResponse
  | MembersResponse
  | TransferResponse
  | ConsentResponse
  | HelloResponse
  | ConsoleResponse
  | SubmitResponse
  | ClaimResponse
  | QueryResponse
  | SubscribeResponse
  | UnsubscribeResponse
  | KeepAliveResponse
  | ErrorResponse;

/** The type number and schema of each client response. */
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
        usedBytes: varint,
        quotaBytes: varint,
        lastBackupMs: varint,
        fullestQueuePercent: varint,
        failedMessages: varint,
        freeBytes: varint,
        ...CLUSTER_FIELDS,
        machine: text({ max: MAX_MACHINE_NAME_BYTES }),
        machineVersion: text({ max: MAX_VERSION_BYTES }),
        roleReasonCode: text({ max: MAX_REASON_BYTES }),
        roleReason: text({ max: MAX_REASON_BYTES }),
        roleMs: varint,
        sinceLeaderContactMs: varint,
        durableIndex: varint,
        writeBlock: WRITE_BLOCK,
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
        configuredTimeoutMs: varint,
        diskLatencyMs: varint,
        diskWaitMs: varint,
        pauseMs: varint,
        isOutOfSync: bool,
        clockMs: varint,
        warnings: list(text({ max: MAX_REASON_BYTES }), { max: MAX_WARNINGS }),
        snapshotIndex: varint,
        firstLogIndex: varint,
        isAgeKnown: bool,
        ageMs: varint,
        traffic: list(TRAFFIC_REPORT, { max: MAX_MEMBERS }),
        rates: list(RATE_REPORT, { max: MAX_RATE_REPORTS }),
        events: list(EVENT_REPORT, { max: MAX_EVENTS }),
        numbers: list(STATUS_NUMBER, { max: MAX_STATUS_NUMBERS }),
      }),
      "machine",
      "machineVersion",
      "usedBytes",
      "quotaBytes",
      "lastBackupMs",
      "fullestQueuePercent",
      "failedMessages",
      "warnings",
      "numbers",
    ),
  },
  GetResponse: {
    number: 0x82,
    schema: record({ found: bool, value: VALUE, ...METADATA_FIELDS, ...AGE_FIELDS }),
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
      events: text({ max: MAX_CONSOLE_TEXT_BYTES }),
      text: text({ max: MAX_CONSOLE_TEXT_BYTES }),
      done: bool,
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
      results: RESULTS,
    }),
  },
  SubscribeResponse: {
    number: 0x90,
    schema: record({
      done: bool,
      progressVersion: varint,
      events: RESULTS,
    }),
  },
  UnsubscribeResponse: { number: 0x91, schema: record({}) },
  PutManyResponse: { number: 0x93, schema: record({ indexes: list(varint, { max: MAX_PUTS_PER_MESSAGE }) }) },
  KeepAliveResponse: { number: 0x94, schema: record({}) },
  ClaimResponse: {
    number: 0x95,
    schema: record({
      index: varint,
      result: bytes({ max: MAX_RESULT_BYTES }),
      messages: list(bytes({ max: MAX_QUERY_RESULT_BYTES }), { max: MAX_CLAIMS }),
    }),
  },
  ConsentResponse: { number: 0x96, schema: record({ isAccepted: bool }) },
  ErrorResponse: { number: 0x87, schema: ERROR_RESPONSE },
};
