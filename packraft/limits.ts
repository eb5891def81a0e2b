/**
 * The limits of the wire format. They are part of the protocol: `docs/protocol.md` lists them, and both
 * sides check them before they allocate.
 *
 * @module
 */

/** The longest frame, header included. */
export const MAX_FRAME_BYTES = 4 * 1024 * 1024;
/** The shortest key. */
export const MIN_KEY_BYTES = 1;
/** The longest key. */
export const MAX_KEY_BYTES = 2_070;
/** The longest key that a user may choose where a versionstamp may be put behind it. */
export const MAX_USER_KEY_BYTES: number = MAX_KEY_BYTES - 22;
/** The longest value. */
export const MAX_VALUE_BYTES = 1024 * 1024;
/** The longest command of a state machine: a put of the longest key and value fits, and an atomic of several. */
export const MAX_COMMAND_BYTES = 2 * 1024 * 1024;
/** The longest name of an identity (a token or client certificate). Each logged command carries one. */
export const MAX_IDENTITY_NAME_BYTES = 64;
/** The longest payload of a log entry: a command, and what surrounds it. */
export const MAX_ENTRY_DATA_BYTES: number = MAX_COMMAND_BYTES + 128;
/** The longest headers of a log entry. Headers must not burst a message that is full of entries. */
export const MAX_HEADERS_BYTES = 128;
/** The longest result of a command: it is kept for retries, a thousand of them for each client. */
export const MAX_RESULT_BYTES = 1024;
/** The longest question to a state machine. */
export const MAX_QUESTION_BYTES = 64 * 1024;
/** The longest of its answers: one pair fits, and what surrounds it. */
export const MAX_ANSWER_BYTES: number = MAX_VALUE_BYTES + MAX_KEY_BYTES + 256;
/** The most answers in one QueryResponse. */
export const MAX_ANSWERS_PER_MESSAGE = 65_536;
/** The most subscriptions of one connection. */
export const MAX_SUBSCRIPTIONS = 1_000;
/** The longest name of a state machine. */
export const MAX_MACHINE_NAME_BYTES = 64;
/** The longest page of a snapshot: the largest pair fits with room to spare. */
export const MAX_PAGE_BYTES = 2 * 1024 * 1024;
/** The most commands of one batch. */
export const MAX_BATCH_COMMANDS = 65_536;
/** The most entries in one AppendEntriesRequest. */
export const MAX_ENTRIES_PER_MESSAGE = 16_384;
/** The most puts in one PutManyRequest. */
export const MAX_PUTS_AT_ONCE = 512;
/** The most bytes that their keys and values have together. So the frame is shorter than any limit that a node can set. */
export const MAX_PUT_BYTES_AT_ONCE = 49_152;
/** The most pairs in one DataResponse. */
export const MAX_PAIRS_PER_MESSAGE = 65_536;
/** The most bytes of a snapshot in one InstallSnapshotRequest. */
export const MAX_SNAPSHOT_CHUNK_BYTES = 1024 * 1024;
/** The longest luid or transaction id. */
export const MAX_LUID_BYTES = 64;
/** The longest cluster id: the name that people choose. */
export const MAX_CLUSTER_ID_BYTES = 64;
/** A cluster's uid: 32 lower-case hex digits, drawn when it was born; or nothing. */
export const MAX_CLUSTER_UID_BYTES = 32;
/** The longest token of a client. */
export const MAX_TOKEN_BYTES = 512;
/** The longest host name in a redirect (the limit of DNS). */
export const MAX_HOST_BYTES = 255;
/** The largest TCP port. */
export const MAX_PORT = 65_535;
/** The greatest id of a node; the least is 1. */
export const MAX_NODE_ID = 65_535;
/** The longest word for what exactly is wrong with a request. */
export const MAX_REFUSAL_WORD_BYTES = 64;
/** The longest text of an error. */
export const MAX_ERROR_TEXT_BYTES = 1024;
/** A client's id: the 16 bytes of a UUID. */
export const CLIENT_ID_BYTES = 16;
/** The most members of a cluster, learners and a replacement included. */
export const MAX_MEMBERS = 16;
/** The most endpoints of a member beside its ports for nodes and clients. */
export const MAX_ENDPOINTS = 8;
/** The longest name of an endpoint. */
export const MAX_ENDPOINT_NAME_BYTES = 32;
/** The most feature levels of a cluster. */
export const MAX_LEVELS = 256;
/** The longest reason in an explanation. */
export const MAX_REASON_BYTES = 256;
/** The longest word for the kind of an event in a StatusResponse. */
export const MAX_EVENT_KIND_BYTES = 32;
/** The most intervals that a StatusResponse tells of. */
export const MAX_PACES = 120;
/** The most events that a StatusResponse holds. */
export const MAX_EVENTS = 64;
/** The most warnings in an explanation. */
export const MAX_WARNINGS = 16;
/** The longest line that is typed at a console. */
export const MAX_CONSOLE_LINE_BYTES = 256;
/** The longest prompt of a console. */
export const MAX_CONSOLE_PROMPT_BYTES = 128;
/** The longest news of a console, and its longest answer. */
export const MAX_CONSOLE_TEXT_BYTES = 1024 * 1024;
/** The longest version of a program. */
export const MAX_VERSION_BYTES = 64;

// What the key-value store allows beyond single pairs.

/** The longest name of a space. */
export const MAX_SPACE_NAME_BYTES = 64;
/** The most spaces with something in them. */
export const MAX_SPACES = 1_000;
/** The most checks of an atomic. */
export const MAX_CHECKS = 100;
/** The most mutations of an atomic. */
export const MAX_MUTATIONS = 1_000;
/** The most failed checks that a result names: the result is kept for retries. */
export const MAX_FAILED_CHECKS = 32;
/** The most ranges of one read, and the most that one atomic deletes. */
export const MAX_RANGES = 10;
/** The most pairs that go at once: more would keep everybody waiting. */
export const MAX_DELETED_PAIRS = 2_000;
/** The most keys, and the most ranges, that one watch names. */
export const MAX_WATCHED = 100;
/** The most leases at one time. */
export const MAX_LEASES = 65_536;
/** How far a restore advances versions: more than the original cluster can have written since the backup. */
export const RESTORE_VERSION_MARGIN = 4_294_967_296;
/** The highest target of `advanceVersion`, 2^48. It allows 65,535 successive restores and cannot exhaust versions. */
export const MAX_ADVANCED_VERSION = 281_474_976_710_656;
