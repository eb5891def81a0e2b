/**
 * Authorizes packraft requests: the identity needs a sufficient role, and scopes that cover every key
 * involved.
 *
 * The tables in `src/kv` say what each command and query needs. Those that cannot be decoded, because they
 * come from a later version or target a custom state machine, require an unscoped identity.
 *
 * @module
 */
import { ByteReader, type ClientRequest, KEY, type KeyRange } from "../../packraft/mod.ts";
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
  | { readonly kind: "scope"; readonly denied?: DeniedKeys | undefined };

/** A key or lock that is outside an identity's scopes, or the start of a range that no scope covers. */
export interface DeniedKeys {
  readonly kind: "key" | "lock" | "range";
  readonly database: string;
  readonly key: Uint8Array;
}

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
  const check = new ScopeCheck(identity);
  return coversRequest(check, request, isKeyValueStore) ? undefined : { kind: "scope", denied: check.denied };
}

/** Checks the keys of one request against an identity's scopes, and remembers the last that it refused. */
class ScopeCheck {
  denied: DeniedKeys | undefined;

  constructor(readonly identity: Identity) {}

  key(database: string, key: Uint8Array, kind: "key" | "lock" = "key"): boolean {
    return coversKey(this.identity, database, key) || this.#deny({ kind, database, key });
  }

  range(database: string, range: KeyRange): boolean {
    return coversRange(this.identity, database, range) ||
      this.#deny({ kind: "range", database, key: range.from });
  }

  #deny(denied: DeniedKeys): false {
    this.denied = denied;
    return false;
  }
}

function coversRequest(check: ScopeCheck, request: ClientRequest, isKeyValueStore: boolean): boolean {
  switch (request.type) {
    case "GetRequest":
      return check.key(request.database ?? "", request.key);
    case "PutRequest":
    case "DeleteRequest":
      return check.key("", request.key);
    case "PutManyRequest":
      return request.entries.every(({ key }) => check.key("", key));
    case "BackupRequest":
      return false;
    case "SubmitRequest":
      return isKeyValueStore && coversCommand(check, request.command);
    case "QueryRequest":
    case "SubscribeRequest":
      return isKeyValueStore && coversQuery(check, request.query);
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

function coversCommand(check: ScopeCheck, command: Uint8Array): boolean {
  if (command[0] !== 0) {
    return isValidPut(command) && check.key("", KEY.read(new ByteReader(command)));
  }
  const parsed = parseCommand(command);
  return parsed?.type.keys(parsed.fields, createKeyAccess(check, parsed.fields)) ?? false;
}

function coversQuery(check: ScopeCheck, query: Uint8Array): boolean {
  const type = findQueryType(query);
  const fields = type && tryReadFields(type.schema, query);
  return fields !== undefined && type!.keys(fields, createKeyAccess(check, fields));
}

function createKeyAccess(check: ScopeCheck, fields: object): KeyAccess {
  const database = findDatabase(fields);
  const { scopes } = check.identity;
  return {
    key: (key) => check.key(database, key),
    range: (range) => check.range(database, range),
    allKeys: () => check.range(database, ALL_KEYS),
    anyKey: () => scopes === "everywhere" || scopes.some((scope) => scope.database === database),
    lock: (lock) => check.key(lock.database, lock.name, "lock"),
  };
}
