/**
 * What messages, log entries and snapshots consist of.
 *
 * @module
 */
import {
  MAX_BATCH_COMMANDS,
  MAX_CLUSTER_ID_BYTES,
  MAX_CLUSTER_UID_BYTES,
  MAX_ENDPOINT_NAME_BYTES,
  MAX_ENDPOINTS,
  MAX_ENTRY_DATA_BYTES,
  MAX_HOST_BYTES,
  MAX_KEY_BYTES,
  MAX_LEVELS,
  MAX_MEMBERS,
  MAX_PORT,
  MAX_VALUE_BYTES,
  MAX_VERSION_BYTES,
  MIN_KEY_BYTES,
} from "../limits.ts";
import { HEADERS } from "../headers.ts";
import {
  bool,
  bytes,
  type FieldsOf,
  list,
  oneOf,
  record,
  type Schema,
  text,
  varint,
  varintUpTo,
  withOptional,
  writtenOut,
} from "../schema.ts";

const ENTRY_KIND = oneOf("noop", "command", "configuration");
const BATCH_COUNT = varintUpTo(MAX_BATCH_COMMANDS);
const ENTRY_DATA = bytes({ max: MAX_ENTRY_DATA_BYTES });
/**
 * One entry of the replicated log. `index` is 1-based. A `noop` carries no data, a `command` what the application
 * encoded, a `configuration` the {@linkcode MEMBERSHIP} of the cluster from this entry on. Extra fields are in its
 * headers (`headers.ts`); most have none.
 *
 * Commands that a leader proposes together are one entry, a **batch** (`batches.ts`). It takes as many indexes as it has
 * commands, from `index` on. Nobody ever splits it: a log, a disk and a message have all of it or nothing.
 */
export type Entry = {
  readonly index: number;
  readonly term: number;
  readonly kind: "noop" | "command" | "configuration";
  /** How many commands a batch has; absent for a single one. */
  readonly count?: number;
  readonly headers?: Uint8Array;
  readonly data: Uint8Array;
};
const ENTRY_FIELDS: Schema<Entry> = withOptional(
  record({
    index: varint,
    term: varint,
    kind: ENTRY_KIND,
    count: BATCH_COUNT,
    headers: HEADERS,
    data: ENTRY_DATA,
  }),
  "count",
  "headers",
);

/** An entry of the log; every write and every batch goes through it. */
export const ENTRY: Schema<Entry> = {
  ...ENTRY_FIELDS,
  ...writtenOut(ENTRY_FIELDS, {
    write(writer, entry) {
      writer.varint(entry.index);
      writer.varint(entry.term);
      ENTRY_KIND.write(writer, entry.kind);
      BATCH_COUNT.write(writer, entry.count ?? 0);
      if (entry.headers === undefined) writer.u8(0);
      else HEADERS.write(writer, entry.headers);
      ENTRY_DATA.write(writer, entry.data);
    },
    read(reader) {
      const index = reader.varint();
      const term = reader.varint();
      const kind = ENTRY_KIND.read(reader);
      const count = BATCH_COUNT.read(reader);
      const headers = HEADERS.read(reader);
      const data = ENTRY_DATA.read(reader);
      if (count > 0) {
        return headers.length === 0
          ? { index, term, kind, count, data }
          : { index, term, kind, count, headers, data };
      }
      return headers.length === 0 ? { index, term, kind, data } : { index, term, kind, headers, data };
    },
  }),
};

/** A TCP port, or 0 for none. */
export const PORT: Schema<number> = varintUpTo(MAX_PORT);

/** A key. */
export const KEY: Schema<Uint8Array> = bytes({ min: MIN_KEY_BYTES, max: MAX_KEY_BYTES });
/** A value. */
export const VALUE: Schema<Uint8Array> = bytes({ max: MAX_VALUE_BYTES });

/** A key and its value. */
export type Pair = {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
};
const PAIR_FIELDS = record({ key: KEY, value: VALUE });
/** The form in bytes of {@linkcode Pair}. */
export const PAIR: Schema<Pair> = {
  ...PAIR_FIELDS,
  ...writtenOut<Pair>(PAIR_FIELDS, {
    write(writer, { key, value }) {
      KEY.write(writer, key);
      VALUE.write(writer, value);
    },
    read: (reader) => ({ key: KEY.read(reader), value: VALUE.read(reader) }),
  }),
};

/** Another door of a member, on the same host: for Deno KV's clients it is "http". */
export type Endpoint = {
  /** The protocol spoken there. A node that does not know the name hands the endpoint on unchanged. */
  readonly name: string;
  readonly port: number;
};
/** The form in bytes of {@linkcode Endpoint}. */
export const ENDPOINT: Schema<Endpoint> = record({
  name: text({ max: MAX_ENDPOINT_NAME_BYTES }),
  port: PORT,
});
/** The endpoints of a member, in bytes: few of them, or none. */
export const ENDPOINTS: Schema<readonly Endpoint[]> = list(ENDPOINT, { max: MAX_ENDPOINTS });

/** A member of a cluster, and where it is found. The id is who it is; the address may change. */
export type Member = {
  readonly id: number;
  readonly host: string;
  readonly peerPort: number;
  readonly clientPort: number;
  /** A learner is sent everything and counts for nothing. */
  readonly role: "voter" | "learner";
  /**
   * Which life the member is in: the index of the entry with which it began, 0 for one that was there when the cluster
   * was born. What an earlier life says no longer counts: it has forgotten something.
   */
  readonly life: number;
  /** The round of the RejoinRequest with which this life began; 0 if it was born with the cluster, or is to begin. */
  readonly admission: number;
  /** Its other doors, if it has any. */
  readonly endpoints?: readonly Endpoint[];
};
/** The form in bytes of {@linkcode Member}. */
export const MEMBER: Schema<Member> = withOptional(
  record({
    id: varint,
    host: text({ max: MAX_HOST_BYTES }),
    peerPort: PORT,
    clientPort: PORT,
    role: oneOf("voter", "learner"),
    life: varint,
    admission: varint,
    endpoints: ENDPOINTS,
  }),
  "endpoints",
);

/** Where a member is found. */
export type MemberAddress = Pick<Member, "host" | "peerPort" | "clientPort" | "endpoints">;

/** All members, the smallest id first. */
export const MEMBERS: Schema<readonly Member[]> = list(MEMBER, { max: MAX_MEMBERS });

/** The random id that a cluster was born with, as 32 lower-case hex digits. Empty while it is not known. */
export const CLUSTER_UID: Schema<string> = text({ max: MAX_CLUSTER_UID_BYTES });

/** A cluster, by the name that people chose and by the uid that it was born with; that one is empty until it is committed. */
export type ClusterFields = {
  readonly clusterId: string;
  readonly clusterUid: string;
};
/** Those fields in bytes, for records that have them among others. */
export const CLUSTER_FIELDS: FieldsOf<ClusterFields> = {
  clusterId: text({ max: MAX_CLUSTER_ID_BYTES }),
  clusterUid: CLUSTER_UID,
};

/** Feature levels, in bytes: `levels` of {@linkcode Membership}. */
export const LEVELS: Schema<readonly string[]> = list(text({ max: MAX_VERSION_BYTES }), { max: MAX_LEVELS });

const MEMBERSHIP_FIELDS = {
  clusterUid: CLUSTER_UID,
  hasAddresses: bool,
  members: MEMBERS,
  levels: LEVELS,
};

/** Which cluster it is, and who belongs to it: the data of a `configuration` entry. */
export type Membership = {
  readonly clusterUid: string;
  /**
   * Whether the log says where the members are found. It does once somebody registers or moves
   * one; until then the configuration file of each node does.
   */
  readonly hasAddresses: boolean;
  readonly members: readonly Member[];
  /**
   * The versions of drafty that brought what earlier ones do not understand in a log, the oldest first. Their number is
   * the **feature level**: what came later is not in the log yet. A node that knows fewer cannot go on.
   */
  readonly levels?: readonly string[];
};
/** The form in bytes of {@linkcode Membership}. */
export const MEMBERSHIP: Schema<Membership> = withOptional(record(MEMBERSHIP_FIELDS), "levels");

/** The membership as a node has it from the entry at `index` of `term`; 0 and 0 for that of the beginning. */
export type Configuration = {
  readonly index: number;
  readonly term: number;
} & Membership;
/** The configuration of a node that knows none yet. */
export const NO_CONFIGURATION: Configuration = {
  index: 0,
  term: 0,
  clusterUid: "",
  hasAddresses: false,
  members: [],
};
/** The form in bytes of {@linkcode Configuration}. */
export const CONFIGURATION: Schema<Configuration> = withOptional(
  record({ index: varint, term: varint, ...MEMBERSHIP_FIELDS }),
  "levels",
);

/** A node's part in its cluster (section 5.1 of the Raft paper; preCandidate: section 9.6 of the thesis). */
export type RoleName =
  | "follower"
  | "preCandidate"
  | "candidate"
  | "leader"
  /** It cannot know what it promised before, and finds out from the others what it must not contradict. */
  | "rejoining";
/** The form in bytes of {@linkcode RoleName}. */
export const ROLE: Schema<RoleName> = oneOf(
  "follower",
  "preCandidate",
  "candidate",
  "leader",
  "rejoining",
);

/** Why a vote was refused. `none` where it was granted. */
export type VoteRefusal =
  | "none"
  /** The request is of a term that has passed. */
  | "staleTerm"
  /** The voter gave its vote of this term to another node. */
  | "alreadyVoted"
  /** The candidate's log lacks entries that the voter has. */
  | "logBehind"
  /** The voter has heard from a leader within the minimum election timeout. */
  | "leaderAlive"
  /** The candidate is no member any more, as the voter knows for certain. */
  | "removed";
/** The form in bytes of {@linkcode VoteRefusal}. */
export const VOTE_REFUSAL: Schema<VoteRefusal> = oneOf(
  "none",
  "staleTerm",
  "alreadyVoted",
  "logBehind",
  "leaderAlive",
  "removed",
);

/** What a node's disk remembers of all that the node ever promised. */
export type Recall =
  /** All that it ever promised. */
  | "whole"
  /** Not all of it: the disk is damaged, or the others know of a later life. */
  | "lost"
  /** Nothing: it is new, or its disk was replaced. It cannot tell which. */
  | "new"
  /** Perhaps all of it: every byte is there, but the files were copied or put back, and may be older than the promises. */
  | "copied";
/** The form in bytes of {@linkcode Recall}. */
export const RECALL: Schema<Recall> = oneOf(
  "whole",
  "lost",
  "new",
  "copied",
);
