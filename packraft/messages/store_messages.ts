/**
 * What clients say to the key-value store beyond `put` and `get`: commands in a SubmitRequest, questions in a
 * QueryRequest, and the news that a watcher gets. A command or question begins with the two bytes of its kind
 * (`STORE_COMMANDS`, `STORE_QUESTIONS`), then come its fields.
 *
 * Every pair carries its **version**: the index of the entry that wrote it last. It grows with every write, in all of
 * the store, and 0 means that there is no such key. People and Deno KV see it as a versionstamp: 10 bytes, 20 hex digits.
 * After `advanceVersion`, versions are the log index plus an offset, as are the indexes in responses to writes and reads.
 *
 * @module
 */
import {
  MAX_CHECKS,
  MAX_FAILED_CHECKS,
  MAX_KEY_BYTES,
  MAX_MUTATIONS,
  MAX_RANGES,
  MAX_SPACE_NAME_BYTES,
  MAX_WATCHED,
} from "../limits.ts";
import { KEY, VALUE } from "./records.ts";
import { bool, bytes, list, oneOf, record, type Schema, text, varint, withDirectRead } from "../schema.ts";

/** "" for plain byte keys, which have a space of their own; else the database of tuple keys with this name. */
export const SPACE: Schema<string> = text({ max: MAX_SPACE_NAME_BYTES });
/** The database that is meant where none is named. */
export const DEFAULT_DATABASE = "default";
/** The name of the state machine that takes these commands and questions. Every file of its data directory has it. */
export const KEY_VALUE_NAME = "key-value";
/** The database in which locks are. The first part of each key is the name of a lock. */
export const LOCK_DATABASE = "drafty.locks";

/** One end of a range, which need not be a key: the key after the longest one is a byte longer. Empty: no such end. */
const BOUND = bytes({ max: MAX_KEY_BYTES + 1 });

/** How a reader takes a value. */
export type Encoding =
  | "bytes"
  /** A JavaScript value, serialised by V8. */
  | "v8"
  /** A whole number of 64 bits, little-endian: 8 bytes. */
  | "u64";
/** The form in bytes of {@linkcode Encoding}. */
export const ENCODING: Schema<Encoding> = oneOf(
  "bytes",
  "v8",
  "u64",
);

/** When a pair goes by itself, if it does: at most one of the three is not 0. */
export type EndFields = {
  /** By the wall clock of whoever leads, in ms since 1970. */
  readonly expiresAtMs: number;
  /** After this much more logged time, whatever clocks say. */
  readonly ttlMs: number;
  /** With this lease. */
  readonly lease: number;
};
const END_FIELDS = {
  expiresAtMs: varint,
  ttlMs: varint,
  lease: varint,
};

/** All of a pair. */
export type StoredPair = {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly encoding: Encoding;
  readonly version: number;
} & EndFields;
/** The form in bytes of {@linkcode StoredPair}. */
export const STORED_PAIR: Schema<StoredPair> = withDirectRead(
  record({
    key: KEY,
    value: VALUE,
    encoding: ENCODING,
    version: varint,
    ...END_FIELDS,
  }),
  (reader) => ({
    key: KEY.read(reader),
    value: VALUE.read(reader),
    encoding: ENCODING.read(reader),
    version: reader.varint(),
    expiresAtMs: reader.varint(),
    ttlMs: reader.varint(),
    lease: reader.varint(),
  }),
);

/** What each name means: its number, and its fields. */
export type Numbered<T> = {
  readonly [Name in keyof T]: { readonly number: number; readonly schema: Schema<T[Name]> };
};

// ------------------------------------------------------------------------------------------ commands

/** A key must have this version for an atomic to be done; 0: it must not exist. */
export type Check = {
  readonly key: Uint8Array;
  readonly version: number;
};
/** The form in bytes of {@linkcode Check}. */
export const CHECK: Schema<Check> = record({ key: KEY, version: varint });

/**
 * One of the things that an atomic does, in their order. What a kind does not need is empty, 0 or false. A set without
 * an end is for ever; a sum, min or max leaves the end that there is.
 */
export type Mutation = {
  readonly kind:
    | "set"
    | "delete"
    /** All keys from `key` (empty: from the first) to `before`, without that one (empty: to the last). */
    | "deleteRange"
    /** With the rules of Deno KV for numbers: U64 wraps, a BigInt or Number stays what it is. */
    | "sum"
    | "min"
    | "max"
    /** Sets `key` with the versionstamp of this write appended, as a part of a tuple (02, 20 digits, 00). */
    | "setVersionstamped";
  readonly key: Uint8Array;
  readonly before: Uint8Array;
  readonly value: Uint8Array;
  readonly encoding: Encoding;
  /** For a sum of V8 numbers: bounds, as V8 numbers of the same kind; empty for none. */
  readonly sumMin: Uint8Array;
  readonly sumMax: Uint8Array;
  /** Whether a sum that passes a bound stops at the bound, instead of failing. */
  readonly sumClamp: boolean;
} & EndFields;
const NO_BYTES = new Uint8Array();
/** What most mutations say beside their kind, key and value: nothing. */
export const PLAIN_MUTATION: Omit<Mutation, "kind"> = {
  key: NO_BYTES,
  before: NO_BYTES,
  value: NO_BYTES,
  encoding: "bytes",
  expiresAtMs: 0,
  ttlMs: 0,
  lease: 0,
  sumMin: NO_BYTES,
  sumMax: NO_BYTES,
  sumClamp: false,
};
const MUTATION_KIND = oneOf("set", "delete", "deleteRange", "sum", "min", "max", "setVersionstamped");
/** The form in bytes of {@linkcode Mutation}. */
export const MUTATION: Schema<Mutation> = withDirectRead(
  record({
    kind: MUTATION_KIND,
    key: BOUND,
    before: BOUND,
    value: VALUE,
    encoding: ENCODING,
    ...END_FIELDS,
    sumMin: VALUE,
    sumMax: VALUE,
    sumClamp: bool,
  }),
  (reader) => ({
    kind: MUTATION_KIND.read(reader),
    key: BOUND.read(reader),
    before: BOUND.read(reader),
    value: VALUE.read(reader),
    encoding: ENCODING.read(reader),
    expiresAtMs: reader.varint(),
    ttlMs: reader.varint(),
    lease: reader.varint(),
    sumMin: VALUE.read(reader),
    sumMax: VALUE.read(reader),
    sumClamp: bool.read(reader),
  }),
);

/** The one write: if all checks hold, all mutations are done; else none. */
export type Atomic = {
  readonly space: string;
  readonly checks: readonly Check[];
  readonly mutations: readonly Mutation[];
};
/** The form in bytes of {@linkcode Atomic}. */
export const ATOMIC: Schema<Atomic> = record({
  space: SPACE,
  checks: list(CHECK, { max: MAX_CHECKS }),
  mutations: list(MUTATION, { max: MAX_MUTATIONS }),
});

/**
 * What became of an atomic; its version is the index of the SubmitResponse. All other commands but `delete` answer with the
 * same.
 */
export type AtomicResult = {
  readonly status: "done" | "checkFailed" | "refused";
  /** Which checks failed, from 0, and the version that is there. The first few. */
  readonly failed: readonly {
    readonly check: number;
    readonly version: number;
  }[];
  readonly refusal:
    | "none"
    /** This version of drafty does not know the command, or one of its fields is not as it must be. */
    | "notUnderstood"
    /** A sum, min or max on a value that is no U64, or with an operand that is none. */
    | "notU64"
    | "operandNotU64"
    /** A sum of two kinds of numbers. */
    | "mixedNumbers"
    /** A sum on a V8 value that is no number, or one of more than 64 B. */
    | "unsupportedValue"
    /** A sum beyond its bounds. */
    | "outOfRange"
    /** There is no such lease any more. */
    | "noSuchLease"
    | "keyTooLong"
    /** More pairs would be deleted than may go at once: `deleteSome` does it bit by bit. */
    | "tooManyPairs"
    | "tooManyRanges"
    | "tooManySpaces"
    | "tooManyLeases"
    /** The lease belongs to another identity. */
    | "notLeaseOwner";
  /** The mutation that was refused, from 0. */
  readonly mutation: number;
  /** How many existing pairs are gone. */
  readonly deletedCount: number;
  /** After `deleteSome`: whether there are others left in the range. */
  readonly hasMore: boolean;
};
/** A check that failed. */
export const FAILED_CHECK: Schema<AtomicResult["failed"][number]> = record({
  check: varint,
  version: varint,
});
/** The form in bytes of {@linkcode AtomicResult}. */
export const ATOMIC_RESULT: Schema<AtomicResult> = record({
  status: oneOf("done", "checkFailed", "refused"),
  failed: list(FAILED_CHECK, { max: MAX_FAILED_CHECKS }),
  refusal: oneOf(
    "none",
    "notUnderstood",
    "notU64",
    "operandNotU64",
    "mixedNumbers",
    "unsupportedValue",
    "outOfRange",
    "noSuchLease",
    "keyTooLong",
    "tooManyPairs",
    "tooManyRanges",
    "tooManySpaces",
    "tooManyLeases",
    "notLeaseOwner",
  ),
  mutation: varint,
  deletedCount: varint,
  hasMore: bool,
});

/** The commands of the store by name, and what each says. `delete` is answered as a DeleteRequest is. */
export type StoreCommands = {
  readonly delete: { readonly key: Uint8Array };
  readonly atomic: Atomic;
  /** A lease for this many ms of logged time. Its id is the index of the SubmitResponse. */
  readonly grantLease: { readonly ttlMs: number };
  /** Its time begins anew. */
  readonly renewLease: { readonly lease: number };
  /** All that was set with it goes. */
  readonly endLease: { readonly lease: number };
  /** A database with all that is in it. */
  readonly dropSpace: { readonly space: string };
  /** The first pairs of a range, as many as may go at once: to be sent until there are no more. */
  readonly deleteSome: { readonly space: string; readonly from: Uint8Array; readonly before: Uint8Array };
  /** Gives all later writes a version above this one, which is at most `MAX_ADVANCED_VERSION`. Needs the admin role. */
  readonly advanceVersion: { readonly version: number };
};

/** The second byte of each command; the first is 0, which no `put` begins with. */
export const STORE_COMMANDS: Numbered<StoreCommands> = {
  delete: { number: 1, schema: record({ key: KEY }) },
  atomic: { number: 2, schema: ATOMIC },
  grantLease: { number: 3, schema: record({ ttlMs: varint }) },
  renewLease: { number: 4, schema: record({ lease: varint }) },
  endLease: { number: 5, schema: record({ lease: varint }) },
  dropSpace: { number: 6, schema: record({ space: SPACE }) },
  deleteSome: { number: 7, schema: record({ space: SPACE, from: BOUND, before: BOUND }) },
  advanceVersion: { number: 8, schema: record({ version: varint }) },
};

// ----------------------------------------------------------------------------------------- questions

/** A part of a space, in the order of keys. */
export type Range = {
  /** The first key, and the one after the last; empty: from the first, to the last. */
  readonly from: Uint8Array;
  readonly before: Uint8Array;
  /** At most this many pairs; 0: all. */
  readonly limit: number;
  /** The last first. */
  readonly reverse: boolean;
  /** Pairs, keys without values, or only how many there are. */
  readonly select: "pairs" | "keys" | "count";
};
/** The form in bytes of {@linkcode Range}. */
export const RANGE: Schema<Range> = record({
  from: BOUND,
  before: BOUND,
  limit: varint,
  reverse: bool,
  select: oneOf("pairs", "keys", "count"),
});

/** Several ranges as they are at one moment. */
export type Read = {
  readonly space: string;
  readonly ranges: readonly Range[];
};
/** The form in bytes of {@linkcode Read}. */
export const READ: Schema<Read> = record({ space: SPACE, ranges: list(RANGE, { max: MAX_RANGES }) });

/** An answer to a read holds a part of a range; those of a range follow each other, and ranges come in their order. */
export type ReadAnswer = {
  /** Which range, from 0. */
  readonly range: number;
  readonly pairs: readonly StoredPair[];
  /** How many there were in the range up to here. */
  readonly count: number;
  /** Whether the range is finished and, if its limit ended it, whether it has more pairs. */
  readonly isEnd: boolean;
  readonly hasMore: boolean;
};
/** The form in bytes of {@linkcode ReadAnswer}. */
export const READ_ANSWER: Schema<ReadAnswer> = record({
  range: varint,
  pairs: list(STORED_PAIR, { max: 65_536 }),
  count: varint,
  isEnd: bool,
  hasMore: bool,
});

/** Whatever is in the store: each space, and how much it holds. */
export type SpaceReport = {
  readonly space: string;
  readonly pairCount: number;
  readonly sizeBytes: number;
};
/** The form in bytes of {@linkcode SpaceReport}. */
export const SPACE_REPORT: Schema<SpaceReport> = record({
  space: SPACE,
  pairCount: varint,
  sizeBytes: varint,
});

// -------------------------------------------------------------------------------------------- watches

/** What is watched: single keys, ranges, or both; with none of either, all of the space. */
export type Watch = {
  readonly space: string;
  readonly keys: readonly Uint8Array[];
  readonly ranges: readonly {
    readonly from: Uint8Array;
    readonly before: Uint8Array;
  }[];
  /** Tell what happened after this version; 0: from now on. */
  readonly afterVersion: number;
};
/** All keys from `from` to the one before `before`; an empty one is no bound. */
export const KEY_RANGE: Schema<Watch["ranges"][number]> = record({ from: BOUND, before: BOUND });
/** The form in bytes of {@linkcode Watch}. */
export const WATCH: Schema<Watch> = record({
  space: SPACE,
  keys: list(KEY, { max: MAX_WATCHED }),
  ranges: list(KEY_RANGE, { max: MAX_WATCHED }),
  afterVersion: varint,
});

/** What one entry of the log did to what is watched; long news come in several pieces. */
export type News = {
  /** Of that entry. */
  readonly version: number;
  readonly changes: readonly {
    /** A pair expires by its time or its lease. */
    readonly kind: "set" | "deleted" | "expired";
    readonly key: Uint8Array;
    /** Empty if it is gone. */
    readonly value: Uint8Array;
    readonly encoding: Encoding;
  }[];
  /** Whether more changes of the same entry follow. */
  readonly more: boolean;
  /**
   * If it is not 0, the watch is over: what happened up to this version is not kept here any more. Read, and watch from the
   * version that was read.
   */
  readonly goneUpTo: number;
};
/** What became of a key. */
export const CHANGE: Schema<News["changes"][number]> = record({
  kind: oneOf("set", "deleted", "expired"),
  key: KEY,
  value: VALUE,
  encoding: ENCODING,
});
/** The form in bytes of {@linkcode News}. */
export const NEWS: Schema<News> = record({
  version: varint,
  changes: list(CHANGE, { max: 65_536 }),
  more: bool,
  goneUpTo: varint,
});

// -------------------------------------------------------------------------------- all questions

/** The questions to the store by name, and what each says. */
export type StoreQuestions = {
  /** Every pair of plain bytes, an answer each, PAIR of packraft. */
  readonly data: Record<never, never>;
  /** Answered with {@linkcode READ_ANSWER}s. */
  readonly read: Read;
  /** Answered with a {@linkcode SPACE_REPORT} each. */
  readonly spaces: Record<never, never>;
  /** For a SubscribeRequest: {@linkcode NEWS} is told. */
  readonly watch: Watch;
};

/** The second byte of each question; the first is 0. */
export const STORE_QUESTIONS: Numbered<StoreQuestions> = {
  data: { number: 1, schema: record({}) },
  read: { number: 2, schema: READ },
  spaces: { number: 3, schema: record({}) },
  watch: { number: 4, schema: WATCH },
};
