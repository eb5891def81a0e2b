/**
 * Authorizes packraft requests: the identity needs a sufficient role, and scopes that cover every key
 * involved.
 *
 * The tables in `src/kv` say what each command and query needs. Those that cannot be decoded, because they
 * come from a later version or target a custom state machine, require an unscoped identity.
 *
 * @module
 */
import { ByteReader, type ClientRequest, KEY } from "../../packraft/mod.ts";
import {
  findDatabase,
  findQueryType,
  isValidPut,
  type KeyAccess,
  parseCommand,
  requiredCommandRole,
  tryReadFields,
} from "../kv/mod.ts";
import { ALL_KEYS, coversKey, coversRange, hasRole, type Identity, type Role } from "./identity.ts";

/** The minimum role per request. Any authenticated identity may read status and membership. */
const REQUIRED_ROLES: Readonly<Record<ClientRequest["type"], Role>> = {
  HelloRequest: "monitor",
  ForwardRequest: "monitor",
  PingRequest: "monitor",
  StatusRequest: "monitor",
  MembersRequest: "monitor",
  UnsubscribeRequest: "read",
  GetRequest: "read",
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
  ConsentRequest: "admin",
  ConsoleRequest: "admin",
};

/** Why a request is rejected: the role is too low, or a key is outside the identity's scopes. */
export type MissingPermission =
  | { readonly kind: "role"; readonly needed: Role }
  | { readonly kind: "scope" };

/** Returns the minimum role for a request. The audit log also uses it, to recognize admin actions. */
export function getRequiredRole(request: ClientRequest, isKeyValueStore: boolean): Role {
  if (isKeyValueStore && request.type === "QueryRequest") return findQueryType(request.query)?.role ?? "read";
  if (isKeyValueStore && request.type === "SubmitRequest") return requiredCommandRole(request.command);
  return REQUIRED_ROLES[request.type];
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
    case "BackupRequest":
      return false;
    case "SubmitRequest":
      return isKeyValueStore && coversCommand(identity, request.command);
    case "QueryRequest":
    case "SubscribeRequest":
      return isKeyValueStore && coversQuery(identity, request.query);
    case "HelloRequest":
    case "ForwardRequest":
    case "PingRequest":
    case "StatusRequest":
    case "MembersRequest":
    case "UnsubscribeRequest":
    case "SnapshotRequest":
    case "ChangeMembersRequest":
    case "TransferRequest":
    case "ConsentRequest":
    case "ConsoleRequest":
      return true; // these requests name no keys to check against the scopes
  }
}

function coversCommand(identity: Identity, command: Uint8Array): boolean {
  if (command[0] !== 0) {
    return isValidPut(command) && coversKey(identity, "", KEY.read(new ByteReader(command)));
  }
  const parsed = parseCommand(command);
  return parsed?.type.keys(parsed.fields, createKeyAccess(identity, parsed.fields)) ?? false;
}

function coversQuery(identity: Identity, query: Uint8Array): boolean {
  const type = findQueryType(query);
  const fields = type && tryReadFields(type.schema, query);
  return fields !== undefined && type!.keys(fields, createKeyAccess(identity, fields));
}

function createKeyAccess(identity: Identity, fields: object): KeyAccess {
  const database = findDatabase(fields);
  const { scopes } = identity;
  return {
    key: (key) => coversKey(identity, database, key),
    range: (range) => coversRange(identity, database, range),
    allKeys: () => coversRange(identity, database, ALL_KEYS),
    anyKey: () => scopes === "everywhere" || scopes.some((scope) => scope.database === database),
    lock: (lock) => coversKey(identity, lock.database, lock.name),
  };
}
