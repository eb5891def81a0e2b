/**
 * Who somebody is to a node: a name for people, a role, and the keys that it is for.
 *
 * @module
 */
import { afterAllWith, compareBytes, LOCK_DATABASE } from "../../packraft/mod.ts";
import { prefixRangeOf } from "../encodings/mod.ts";

/** Each role may do what the ones before it may. */
export const ROLES = ["read", "write", "admin"] as const;

/**
 * What somebody may do: read keys; write them too; or also change the members, let another node lead, have snapshots
 * taken, and use the console.
 */
export type Role = typeof ROLES[number];

/** All keys of a space that begin with a prefix. */
export interface Scope {
  /** "" for plain keys, else the name of a database. */
  readonly space: string;
  /** Empty for all keys of the space. */
  readonly prefix: Uint8Array;
}

export interface Identity {
  readonly name: string;
  readonly role: Role;
  /** An admin is admin everywhere. */
  readonly scopes: "everywhere" | readonly Scope[];
}

/** Keys of a space: from `from` to the one before `before`; empty ones are no bounds. */
export interface KeyRange {
  readonly from: Uint8Array;
  readonly before: Uint8Array;
}

/** Looked up for every request. */
const RANKS: Readonly<Record<Role, number>> = { read: 0, write: 1, admin: 2 };

export function hasRole({ role }: Identity, wanted: Role): boolean {
  return RANKS[role] >= RANKS[wanted];
}

export function haveSameRights(a: Identity, b: Identity): boolean {
  return a.role === b.role && serializeScopes(a) === serializeScopes(b);
}

function serializeScopes({ scopes }: Identity): string {
  if (scopes === "everywhere") return scopes;
  return JSON.stringify(scopes.map(({ space, prefix }) => [space, prefix.toHex()]));
}

/** Whether the scopes of an identity hold this key. */
export function holdsKey({ scopes }: Identity, space: string, key: Uint8Array): boolean {
  if (scopes === "everywhere") return true;
  return scopes.some((scope) => {
    const prefix = prefixIn(scope, space);
    return prefix !== undefined && startsWith(key, prefix) &&
      !(endsWithPart(space, prefix) && key[prefix.length] === ESCAPED);
  });
}

/** Whether one of the scopes holds every key that this range could have. */
export function holdsRange({ scopes }: Identity, space: string, { from, before }: KeyRange): boolean {
  if (scopes === "everywhere") return true;
  return scopes.some((scope) => {
    const prefix = prefixIn(scope, space);
    if (prefix === undefined || !startsWith(from, prefix)) return false;
    const end = endOf(space, prefix);
    return end.length === 0 || (before.length > 0 && compareBytes(before, end) <= 0);
  });
}

/** Where the widest scope that holds a key ends; empty if it has no end. Undefined without such a scope. */
export function endOfScope({ scopes }: Identity, space: string, key: Uint8Array): Uint8Array | undefined {
  if (scopes === "everywhere") return undefined;
  const [widest] = scopes.flatMap((scope) => {
    const prefix = prefixIn(scope, space);
    return prefix !== undefined && startsWith(key, prefix) ? [prefix] : [];
  }).sort((a, b) => a.length - b.length);
  return widest && endOf(space, widest);
}

function endOf(space: string, prefix: Uint8Array): Uint8Array {
  return endsWithPart(space, prefix) ? prefixRangeOf(prefix).before : afterAllWith(prefix);
}

/** The whole of a space. */
export const ALL_KEYS: KeyRange = { from: new Uint8Array(), before: new Uint8Array() };

/** The part of a space that belongs to a scope; undefined if none does. */
function prefixIn({ space, prefix }: Scope, wanted: string): Uint8Array | undefined {
  if (space === wanted) return prefix;
  // Whoever may write a plain key may take the lock of that name.
  if (space !== "" || wanted !== LOCK_DATABASE) return undefined;
  if (!lockPrefixes.has(prefix)) lockPrefixes.set(prefix, startOfText(prefix));
  return lockPrefixes.get(prefix);
}

/** Cached, because a request needs them for each of its keys. */
const lockPrefixes = new WeakMap<Uint8Array, Uint8Array>();

const TEXT = 0x02, ESCAPED = 0xff;

/** The first bytes of tuples whose first part is a text with this prefix. */
function startOfText(prefix: Uint8Array): Uint8Array {
  return Uint8Array.from([TEXT, ...Array.from(prefix).flatMap((byte) => byte === 0 ? [0, ESCAPED] : [byte])]);
}

/**
 * Whether a prefix ends with a whole part of a tuple, as all do that are not plain. A key that goes on with `ESCAPED`
 * has a longer part in its place: `["a"]` is not a prefix of `["a\0b"]`, though its bytes are.
 */
function endsWithPart(space: string, prefix: Uint8Array): boolean {
  return space !== "" && prefix.length > 0;
}

function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  return key.length >= prefix.length && prefix.every((byte, at) => key[at] === byte);
}
