/**
 * The limits of the wire format. They are part of the protocol: `docs/reference/protocol.md` lists them, and
 * both sides check them before they allocate.
 *
 * @module
 */

/** Maximum frame size, including the header. */
export const MAX_FRAME_BYTES = 4 * 1024 * 1024;
/** Minimum key size. */
export const MIN_KEY_BYTES = 1;
/** Maximum key size. */
export const MAX_KEY_BYTES = 2_070;
/** Maximum size of a key to which a versionstamp may be appended. */
export const MAX_USER_KEY_BYTES: number = MAX_KEY_BYTES - 22;
/** Maximum value size, which is the size of etcd's largest request. */
export const MAX_VALUE_BYTES = 1536 * 1024;
/** Maximum size of a state machine command. Fits the largest put, or a transaction of several writes. */
export const MAX_COMMAND_BYTES = 2 * 1024 * 1024;
/** Maximum size of an identity name (of a token or client certificate). Each logged command carries one. */
export const MAX_IDENTITY_NAME_BYTES = 64;
/** Maximum log entry payload: a command plus its metadata. */
export const MAX_ENTRY_DATA_BYTES: number = MAX_COMMAND_BYTES + 128;
/**
 * Maximum size of an entry's headers. Small enough that a full AppendEntriesRequest still fits in a frame.
 */
export const MAX_HEADERS_BYTES = 128;
/** Maximum size of a command result. Up to a thousand per client are cached for retries. */
export const MAX_RESULT_BYTES = 1024;
/** Maximum size of a state machine query. It has room for the largest read of many keys. */
export const MAX_QUERY_BYTES = 1536 * 1024;
/** Maximum size of a subscription's query, which a node keeps for as long as the subscription lasts. */
export const MAX_SUBSCRIPTION_QUERY_BYTES = 64 * 1024;
/** Maximum size of one query result: the largest key and value plus metadata. */
export const MAX_QUERY_RESULT_BYTES: number = MAX_VALUE_BYTES + MAX_KEY_BYTES + 256;
/** Maximum number of results in a QueryResponse, or events in a SubscribeResponse. */
export const MAX_RESULTS_PER_MESSAGE = 65_536;
/** Maximum number of subscriptions per connection. It bounds the work of closing a connection. */
export const MAX_SUBSCRIPTIONS = 10_000;
/** Maximum size of a state machine name. */
export const MAX_MACHINE_NAME_BYTES = 64;
/** Maximum size of a snapshot page. Fits the largest key and value. */
export const MAX_PAGE_BYTES = 2 * 1024 * 1024;
/** Maximum number of commands in a batch. */
export const MAX_BATCH_COMMANDS = 65_536;
/** Maximum number of entries in an AppendEntriesRequest. */
export const MAX_ENTRIES_PER_MESSAGE = 16_384;
/** Maximum number of puts in a PutManyRequest. */
export const MAX_PUTS_PER_MESSAGE = 512;
/** Maximum total key and value size of a PutManyRequest. Stays below any frame limit a node can configure. */
export const MAX_PUT_BYTES_PER_MESSAGE = 49_152;
/** Maximum chunk size in an InstallSnapshotRequest. */
export const MAX_SNAPSHOT_CHUNK_BYTES = 1024 * 1024;
/** Maximum size of a peer message's id (its `luid`) or of a client request's transaction id. */
export const MAX_LUID_BYTES = 64;
/** Maximum size of a cluster id, the name chosen by the operator. */
export const MAX_CLUSTER_ID_BYTES = 64;
/** Size of a cluster uid: 32 lowercase hex digits, generated at bootstrap. */
export const MAX_CLUSTER_UID_BYTES = 32;
/** Maximum size of a client token. */
export const MAX_TOKEN_BYTES = 512;
/** Maximum size of a host name (the DNS limit). */
export const MAX_HOST_BYTES = 255;
/** The largest TCP port. */
export const MAX_PORT = 65_535;
/** The highest node id. The lowest is 1. */
export const MAX_NODE_ID = 65_535;
/** Maximum size of `ErrorResponse.reason`. */
export const MAX_ERROR_REASON_BYTES = 64;
/** Maximum size of `ErrorResponse.message`. */
export const MAX_ERROR_TEXT_BYTES = 1024;
/** Size of a client id (a UUID). */
export const CLIENT_ID_BYTES = 16;
/** Maximum number of members, including learners and a replacement node. */
export const MAX_MEMBERS = 16;
/** Maximum number of endpoints per member, besides its peer and client ports. */
export const MAX_ENDPOINTS = 8;
/** Maximum size of an endpoint name. */
export const MAX_ENDPOINT_NAME_BYTES = 32;
/** Maximum number of feature levels. */
export const MAX_LEVELS = 256;
/** Maximum size of a role reason, warning or event text in a StatusResponse. */
export const MAX_REASON_BYTES = 256;
/** Maximum size of `EventReport.kind`. */
export const MAX_EVENT_KIND_BYTES = 32;
/** Maximum number of rate intervals in a StatusResponse. */
export const MAX_RATE_REPORTS = 120;
/** Maximum number of events in a StatusResponse. */
export const MAX_EVENTS = 64;
/** Maximum number of warnings in a StatusResponse. */
export const MAX_WARNINGS = 16;
/** Maximum length of `StatusResponse.numbers`: at most 4 KiB. Older clients would reject a longer list. */
export const MAX_STATUS_NUMBERS = 256;
/** Maximum size of a console input line. */
export const MAX_CONSOLE_LINE_BYTES = 256;
/** Maximum size of a console prompt. */
export const MAX_CONSOLE_PROMPT_BYTES = 128;
/** Maximum size of each of `events` and `text` in a ConsoleResponse. */
export const MAX_CONSOLE_TEXT_BYTES = 1024 * 1024;
/** Maximum size of a version string. */
export const MAX_VERSION_BYTES = 64;

// Key-value store limits.

/** Maximum size of a database name. */
export const MAX_DATABASE_NAME_BYTES = 64;
/** Maximum number of non-empty databases, besides those of queues, locks and etcd. */
export const MAX_DATABASES = 1_000;
/** Maximum number of checks in a transaction. */
export const MAX_CHECKS = 100;
/** Maximum number of mutations in a transaction. */
export const MAX_MUTATIONS = 1_000;
/** Maximum number of failed checks listed in a result. Kept small because results are cached for retries. */
export const MAX_FAILED_CHECKS = 32;
/** Maximum number of ranges per read, and of range deletes per transaction. */
export const MAX_RANGES = 10;
/** Maximum number of credentials that one command revokes. */
export const MAX_REVOKED_CREDENTIALS = 1_000;
/** Maximum size of the text that identifies a revoked token or certificate identity. */
export const MAX_CREDENTIAL_ID_BYTES = 256;
/** Maximum number of keys per read of many keys. */
export const MAX_READ_KEYS = 10_000;
/** Maximum total size of the keys that a client puts in one read of many keys. */
export const MAX_READ_KEY_BYTES = 1024 * 1024;
/** The most increments whose results a transaction returns. They must fit in `MAX_RESULT_BYTES`. */
export const MAX_SUMS = 64;
/** The most ranges in a Replacement's `writable`, which has one for each scope of a token. */
export const MAX_WRITABLE_RANGES = 10_000;
/** How much of a denied key a transaction's result returns. It must fit in `MAX_RESULT_BYTES`. */
export const MAX_DENIED_KEY_BYTES = 256;
/** Maximum number of keys, and separately of ranges, in a watch. */
export const MAX_WATCHED = 100;
/**
 * Maximum number of active leases. Each lease also counts against the storage quota, which by default depends
 * on the host's memory.
 */
export const MAX_LEASES = 262_144;
/** Maximum number of leases of one non-admin identity: three quarters of the total. */
export const MAX_LEASES_PER_OWNER = 196_608;
/** Once the cluster has this many leases, only admins can create more. */
export const MAX_NON_ADMIN_LEASES = 245_760;
/**
 * The least by which a restore or an import advances key versions, so that no version is issued twice. A
 * restore adds more for the age of the backup.
 */
export const RESTORE_VERSION_MARGIN = 4_294_967_296;
/**
 * The highest version that the `advanceVersion` command accepts, 2^48. That leaves room for many
 * restores, and keeps the command from exhausting the versions.
 */
export const MAX_ADVANCED_VERSION = 281_474_976_710_656;
/** Maximum size of the key that names a queue. */
export const MAX_QUEUE_KEY_BYTES = 256;
/** Maximum number of jobs that one `consume` command claims. */
export const MAX_CLAIMS = 100;
/**
 * Maximum number of databases with history, including `etcd`. It is low because the state digest, which is
 * computed for every write, includes each of them.
 */
export const MAX_HISTORIES = 16;
/**
 * Maximum number of operations, and separately of comparisons, in a Transaction. The result has one outcome
 * per operation, and must fit in `MAX_RESULT_BYTES`.
 */
export const MAX_TRANSACTION_STEPS = 768;
/**
 * How many times, on average, the range comparisons of a transaction with writes may visit each key that they
 * cover. Exceeding it fails with `tooExpensive`, unless there are at most 10,000 visits in total.
 */
export const MAX_COMPARISONS_PER_KEY = 4;
