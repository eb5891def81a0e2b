/**
 * Authorizes packraft requests: the identity needs a sufficient role, and scopes that cover every key
 * involved.
 *
 * Commands and queries are decoded only for scoped identities. Those that cannot be decoded, because they
 * come from a later version or target a custom state machine, require an unscoped identity.
 *
 * @module
 */
import {
  type AliasQuery,
  type Atomic,
  ByteReader,
  type ClientRequest,
  type Codec,
  compareBytes,
  DATABASE_NAME,
  decodeQueueMessage,
  KEY,
  LOCK_DATABASE,
  type Mutation,
  PackraftError,
  QUEUE_DATABASE,
  type Read,
  STORE_COMMANDS,
  STORE_QUERIES,
  type Transaction,
  type Watch,
} from "../../packraft/mod.ts";
import { queueKeyPrefix, tryDecodeTupleKey, tuplePrefixRange } from "../formats/deno_kv/mod.ts";
import { ALL_KEYS, coversKey, coversRange, hasRole, type Identity, type Role } from "./identity.ts";

/** The minimum role per request. Any authenticated identity may read status and membership. */
const REQUIRED_ROLES: Readonly<Record<ClientRequest["type"], Role>> = {
  HelloRequest: "read",
  ForwardRequest: "read",
  PingRequest: "read",
  StatusRequest: "read",
  MembersRequest: "read",
  UnsubscribeRequest: "read",
  GetRequest: "read",
  DataRequest: "read",
  QueryRequest: "read",
  SubscribeRequest: "read",
  PutRequest: "write",
  PutManyRequest: "write",
  DeleteRequest: "write",
  SubmitRequest: "write",
  SnapshotRequest: "admin",
  BackupRequest: "admin",
  ChangeMembersRequest: "admin",
  TransferRequest: "admin",
  ConsoleRequest: "admin",
};

/** Why a request is rejected: the role is too low, or a key is outside the identity's scopes. */
export type MissingPermission =
  | { readonly kind: "role"; readonly needed: Role }
  | { readonly kind: "scope" };

/** Every request that requires `admin` is recorded in the audit log. */
export function getRequiredRole(request: ClientRequest, isKeyValueStore: boolean): Role {
  return isKeyValueStore && (isAdminCommand(request) || listsLeases(request) || dropsInternalData(request))
    ? "admin"
    : REQUIRED_ROLES[request.type];
}

/** Returns undefined if the request is allowed. */
export function findMissingPermission(
  identity: Identity,
  request: ClientRequest,
  isKeyValueStore: boolean,
): MissingPermission | undefined {
  const needed = getRequiredRole(request, isKeyValueStore);
  if (!hasRole(identity, needed)) return { kind: "role", needed };
  if (identity.scopes === "everywhere") return undefined;
  return coversRequest(identity, request, isKeyValueStore) ? undefined : { kind: "scope" };
}

function coversRequest(identity: Identity, request: ClientRequest, isKeyValueStore: boolean): boolean {
  switch (request.type) {
    case "GetRequest":
      return coversKey(identity, request.database ?? "", request.key);
    case "PutRequest":
    case "DeleteRequest":
      return coversKey(identity, "", request.key);
    case "PutManyRequest":
      return request.entries.every(({ key }) => coversKey(identity, "", key));
    case "DataRequest":
      return coversRange(identity, "", ALL_KEYS);
    case "BackupRequest":
      return false;
    case "SubmitRequest":
      return isKeyValueStore && coversCommand(identity, request.command);
    case "QueryRequest":
    case "SubscribeRequest":
      return isKeyValueStore && coversQuery(identity, request.query);
    default:
      return true;
  }
}

function coversCommand(identity: Identity, command: Uint8Array): boolean {
  const reader = new ByteReader(command);
  if (command[0] !== 0) return coversKey(identity, "", tryRead(reader, KEY) ?? EMPTY);
  reader.u8();
  switch (readOpcode(reader)) {
    case STORE_COMMANDS.delete.number:
      return decodeAndCheck(reader, KEY, (key) => coversKey(identity, "", key));
    case STORE_COMMANDS.atomic.number:
      return decodeAndCheck(
        reader,
        STORE_COMMANDS.atomic.schema,
        (atomic) => coversAtomic(identity, atomic),
      );
    case STORE_COMMANDS.deleteRange.number: {
      const { schema } = STORE_COMMANDS.deleteRange;
      return decodeAndCheck(reader, schema, (range) => coversRange(identity, range.database, range));
    }
    case STORE_COMMANDS.dropDatabase.number: {
      const { schema } = STORE_COMMANDS.dropDatabase;
      return decodeAndCheck(reader, schema, ({ database }) => coversRange(identity, database, ALL_KEYS));
    }
    case STORE_COMMANDS.consume.number: {
      const { schema } = STORE_COMMANDS.consume;
      return decodeAndCheck(reader, schema, ({ database, queue }) => coversKey(identity, database, queue));
    }
    case STORE_COMMANDS.changeMessages.number: {
      const { schema } = STORE_COMMANDS.changeMessages;
      return decodeAndCheck(reader, schema, ({ database, queue }) => coversKey(identity, database, queue));
    }
    case STORE_COMMANDS.transaction.number:
      return decodeAndCheck(
        reader,
        STORE_COMMANDS.transaction.schema,
        (fields) => coversTransaction(identity, fields),
      );
    // These discard the history of every key. Both start with the database.
    case STORE_COMMANDS.setHistory.number:
    case STORE_COMMANDS.compact.number:
      return decodeAndCheck(reader, DATABASE_NAME, (database) => coversRange(identity, database, ALL_KEYS));
    case STORE_COMMANDS.aliasedLease.number:
      return decodeAndCheck(
        reader,
        STORE_COMMANDS.aliasedLease.schema,
        (fields) => coversClaim(identity, fields),
      );
    // The store checks lease ownership when it applies the command. Here its state may lag behind the log.
    case STORE_COMMANDS.grantLease.number:
    case STORE_COMMANDS.renewLease.number:
    case STORE_COMMANDS.revokeLease.number:
      return true;
    default:
      return false;
  }
}

function isAdminCommand(request: ClientRequest): boolean {
  return request.type === "SubmitRequest" && request.command[0] === 0 &&
    (request.command[1] === STORE_COMMANDS.advanceVersion.number ||
      request.command[1] === STORE_COMMANDS.recordBackup.number);
}

/** Drops or empties the locks or queues. A writer may delete the queues of one database, as part of dropping it. */
function dropsInternalData(request: ClientRequest): boolean {
  if (request.type !== "SubmitRequest" || request.command[0] !== 0) return false;
  const { command } = request;
  const { dropDatabase, deleteRange } = STORE_COMMANDS;
  if (command[1] === dropDatabase.number) {
    const database = tryRead(new ByteReader(command, 2), dropDatabase.schema)?.database;
    return database === QUEUE_DATABASE || database === LOCK_DATABASE;
  }
  if (command[1] !== deleteRange.number) return false;
  const range = tryRead(new ByteReader(command, 2), deleteRange.schema);
  if (range?.database !== QUEUE_DATABASE) return range?.database === LOCK_DATABASE;
  const [owner] = tryDecodeTupleKey(range.from) ?? [];
  return typeof owner !== "string" ||
    compareBytes(range.before, tuplePrefixRange(queueKeyPrefix(owner)).before) !== 0;
}

function listsLeases(request: ClientRequest): boolean {
  return request.type === "QueryRequest" && request.query[0] === 0 &&
    request.query[1] === STORE_QUERIES.leases.number;
}

function coversQuery(identity: Identity, query: Uint8Array): boolean {
  if (query[0] !== 0) return false;
  const reader = new ByteReader(query);
  reader.u8();
  switch (readOpcode(reader)) {
    case STORE_QUERIES.data.number:
      return coversRange(identity, "", ALL_KEYS);
    case STORE_QUERIES.read.number:
      return decodeAndCheck(reader, STORE_QUERIES.read.schema, (read) => coversRead(identity, read));
    case STORE_QUERIES.watch.number:
      return decodeAndCheck(reader, STORE_QUERIES.watch.schema, (watch) => coversWatch(identity, watch));
    case STORE_QUERIES.revisionAt.number:
    case STORE_QUERIES.historyStatus.number:
      return decodeAndCheck(reader, DATABASE_NAME, (database) => hasScopeIn(identity, database));
    case STORE_QUERIES.readHistory.number:
      return decodeAndCheck(
        reader,
        STORE_QUERIES.readHistory.schema,
        (read) => coversRange(identity, read.database, read),
      );
    case STORE_QUERIES.keyHistory.number:
      return decodeAndCheck(
        reader,
        STORE_QUERIES.keyHistory.schema,
        ({ database, key }) => coversKey(identity, database, key),
      );
    case STORE_QUERIES.transaction.number:
      return decodeAndCheck(
        reader,
        STORE_QUERIES.transaction.schema,
        (fields) => coversTransaction(identity, fields),
      );
    case STORE_QUERIES.aliasedLeases.number:
      return decodeAndCheck(
        reader,
        STORE_QUERIES.aliasedLeases.schema,
        (fields) => coversAliasQuery(identity, fields),
      );
    default:
      return false;
  }
}

function coversAtomic(
  identity: Identity,
  { database, checks, mutations }: Atomic,
): boolean {
  return checks.every(({ key }) => coversKey(identity, database, key)) &&
    mutations.every(({ kind, key, before }) =>
      kind === "deleteRange"
        ? coversRange(identity, database, { from: key, before })
        : coversKey(identity, database, key)
    ) && mutations.flatMap(findDeadLetterKeys).every((key) => coversKey(identity, database, key));
}

/** Checks every branch, whichever will run. */
function coversTransaction(identity: Identity, transaction: Transaction): boolean {
  const { database, comparisons, operations } = transaction;
  return coversClaim(identity, transaction) &&
    comparisons.every((range) => coversRange(identity, database, range)) &&
    operations.every((operation) =>
      operation.kind === "put"
        ? coversKey(identity, database, operation.from)
        : operation.kind === "nested" || coversRange(identity, database, operation)
    );
}

/** The store knows no scopes, so it relies on `writable` to authorize the use of a lease without an owner. */
function coversClaim(
  identity: Identity,
  { database, writable = [] }: Pick<Transaction, "database" | "writable">,
): boolean {
  return hasScopeIn(identity, database) && coversRead(identity, { database, ranges: writable });
}

function coversAliasQuery(identity: Identity, query: AliasQuery): boolean {
  if (query.alias === 0n) return coversRange(identity, query.database, ALL_KEYS);
  return hasScopeIn(identity, query.database) && coversRead(identity, query);
}

/** Access to any key of a database reveals its revision. */
function hasScopeIn({ scopes }: Identity, database: string): boolean {
  return scopes === "everywhere" || scopes.some((scope) => scope.database === database);
}

/** These are written with the producer's permissions. The store rejects a malformed message. */
function findDeadLetterKeys({ kind, value }: Mutation): readonly Uint8Array[] {
  return kind === "enqueue" ? decodeQueueMessage(value)?.keysIfUndelivered ?? [] : [];
}

function coversRead(identity: Identity, { database, ranges }: Pick<Read, "database"> & Ranges): boolean {
  return ranges.every((range) => coversRange(identity, database, range));
}

/** A watch without keys or ranges covers the whole database. */
function coversWatch(
  identity: Identity,
  { database, keys, ranges }: Omit<Watch, "afterVersion">,
): boolean {
  if (keys.length + ranges.length === 0) return coversRange(identity, database, ALL_KEYS);
  return keys.every((key) => coversKey(identity, database, key)) &&
    coversRead(identity, { database, ranges });
}

interface Ranges {
  readonly ranges: readonly { readonly from: Uint8Array; readonly before: Uint8Array }[];
}

const EMPTY = new Uint8Array();

/** Reads the second byte of a command or query, if there is one. */
function readOpcode(reader: ByteReader): number | undefined {
  return reader.remaining === 0 ? undefined : reader.u8();
}

/** Malformed input is denied. */
function decodeAndCheck<Content>(
  reader: ByteReader,
  codec: Codec<Content>,
  isAllowed: (content: Content) => boolean,
): boolean {
  const content = tryRead(reader, codec);
  return content !== undefined && isAllowed(content);
}

function tryRead<Content>(reader: ByteReader, codec: Codec<Content>): Content | undefined {
  try {
    return codec.read(reader);
  } catch (error) {
    if (error instanceof PackraftError) return undefined;
    throw error;
  }
}
