/**
 * Who may do what at a node. Every door asks this policy: first who somebody is, once for a connection, and then for each
 * request whether that identity may make it.
 *
 * Without grants everybody may do everything. That is how a cluster on one machine begins.
 *
 * @module
 */
import { type ClientRequest, MAX_TOKEN_BYTES } from "../../packraft/mod.ts";
import { tupleIn } from "../encodings/mod.ts";
import { haveSameRights, type Identity, type Scope } from "./identity.ts";
import { type Lack, lackFor } from "./authorization.ts";

/** What a caller shows to prove its identity. */
export interface Credentials {
  readonly token?: string | undefined;
  /** The name in a client's certificate, if the authority of the cluster has signed it. */
  readonly certificateName?: string | undefined;
}

/** An identity, and how to know it: by its token, and by a certificate with its name. */
export interface Grant extends Identity {
  /** The SHA-256 of the token; undefined if only a certificate will do. */
  readonly tokenHash: Uint8Array | undefined;
}

/** Why a door refuses a request. The codes are those of packraft. */
export interface AccessRefusal {
  readonly code: "unauthenticated" | "forbidden";
  /** One line for people. It never has a token in it. */
  readonly message: string;
}

/** The identity of every caller, where no credentials are needed. */
export const ANYBODY: Identity = { name: "anybody", role: "admin", scopes: "everywhere" };
/** The process that the node runs in. It has the node's data and keys anyway. */
export const OWN_PROCESS: Identity = { name: "the node's own process", role: "admin", scopes: "everywhere" };

export type Sha256 = (text: string) => Uint8Array;

export class AccessPolicy {
  readonly #sha256: Sha256 | undefined;
  readonly #listeners = new Set<() => void>();
  #grants: readonly Grant[] | undefined;

  /** @param access the grants, and what makes a hash of a token; without it everybody may do everything */
  constructor(access?: { readonly grants: readonly Grant[]; readonly sha256: Sha256 }) {
    this.#sha256 = access?.sha256;
    this.#grants = access?.grants;
  }

  /** Whether everybody may do everything. */
  get isOpen(): boolean {
    return this.#grants === undefined;
  }

  /** Undefined if everybody may do everything. */
  get grants(): readonly Grant[] | undefined {
    return this.#grants;
  }

  /** The identity for these credentials; undefined if they are unknown. A token counts before a certificate. */
  identify({ token, certificateName }: Credentials): Identity | undefined {
    if (this.#grants === undefined) return ANYBODY;
    if (token !== undefined && token !== "") return this.#identifyToken(token, this.#grants);
    return this.#grants.find(({ name }) => name === certificateName);
  }

  /** Whether an identity is still what it was. If not, end what was begun with it. */
  isCurrent(identity: Identity): boolean {
    if (identity === OWN_PROCESS) return true;
    return this.#grants === undefined ? identity === ANYBODY : this.#grants.includes(identity as Grant);
  }

  /**
   * Why this identity may not do this; undefined if it may.
   *
   * @param isKeyValueStore false for a custom state machine, whose commands and queries need a token without scopes
   */
  refusalOf(
    identity: Identity | undefined,
    request: ClientRequest,
    isKeyValueStore = false,
  ): AccessRefusal | undefined {
    if (identity === undefined) return UNAUTHENTICATED;
    if (identity.role === "admin") return undefined;
    const lack = lackFor(identity, request, isKeyValueStore);
    return lack === undefined ? undefined : forbidden(identity, lack);
  }

  /** Takes other grants. An identity whose grant is as before stays current. */
  replace(grants: readonly Grant[]): void {
    const before = this.#grants ?? [];
    this.#grants = grants.map((grant) => before.find((known) => areEqual(known, grant)) ?? grant);
    for (const changed of this.#listeners) changed();
  }

  /** Calls `changed` after each {@linkcode replace}. The returned function ends that. */
  onChange(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }

  /** Looks at every hash and at all of each, so that the time that it takes tells nothing about them. */
  #identifyToken(token: string, grants: readonly Grant[]): Identity | undefined {
    const hash = this.#sha256?.(token) ?? NO_HASH;
    let found: Grant | undefined;
    for (const grant of grants) if (isSameHash(grant.tokenHash ?? NO_HASH, hash)) found = grant;
    return found;
  }
}

/** The token in the `Authorization` header of an HTTP request: `Bearer TOKEN`. A malformed token counts as missing. */
export function bearerTokenIn(header: string | null): string | undefined {
  const token = /^bearer +([!-~]+) *$/i.exec(header ?? "")?.[1];
  return token !== undefined && token.length <= MAX_TOKEN_BYTES ? token : undefined;
}

export const UNAUTHENTICATED: AccessRefusal = {
  code: "unauthenticated",
  message: "this cluster serves only those whom it knows, and there was no token, or none that it knows",
};

/** The refusal for an identity that lacks a role or a scope. */
export function forbidden(identity: Identity, lack: Lack): AccessRefusal {
  return { code: "forbidden", message: `${identity.name} ${textOfLack(identity, lack)}` };
}

function textOfLack({ role, scopes }: Identity, lack: Lack): string {
  switch (lack.lacks) {
    case "role":
      return `has the role ${role}, and this needs ${lack.needed}`;
    case "scope":
      return `may only use ${scopes === "everywhere" ? "everything" : textOfAll(scopes)}`;
  }
}

/** A hash that no token has: it is too short. */
const NO_HASH = new Uint8Array();

function isSameHash(known: Uint8Array, given: Uint8Array): boolean {
  let difference = known.length ^ given.length;
  for (let at = 0; at < given.length; at++) difference |= (known[at] ?? 0) ^ (given[at] ?? 0);
  return difference === 0 && given.length > 0;
}

const decoder = new TextDecoder();

/** The message of a response has at most 1,024 bytes, and a character takes up to three. */
const MAX_SCOPES_LENGTH = 300;

function textOfAll(scopes: readonly Scope[]): string {
  const text = scopes.map(textOf).join(", ");
  return text.length <= MAX_SCOPES_LENGTH ? text : "the keys that the token file names for it";
}

function textOf({ space, prefix }: Scope): string {
  const where = space === "" ? "plain keys" : `the database ${space}`;
  if (prefix.length === 0) return where;
  if (space !== "") return `the keys under ${JSON.stringify(tupleIn(prefix))} in ${where}`;
  const isText = prefix.every((byte) => byte >= 0x20 && byte < 0x7f);
  const start = isText ? JSON.stringify(decoder.decode(prefix)) : `the bytes ${prefix.toHex()}`;
  return `${where} that begin with ${start}`;
}

function areEqual(a: Grant, b: Grant): boolean {
  return a.name === b.name && a.tokenHash?.toHex() === b.tokenHash?.toHex() && haveSameRights(a, b);
}
