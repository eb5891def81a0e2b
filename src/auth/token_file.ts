/**
 * The file that says who may do what: a table for each token, with its hash and not the token itself.
 *
 * ```toml
 * [[tokens]]
 * name = "shop"
 * scopes = [{ prefix = "shop/" }, { database = "default", prefix = ["orders"] }]
 * role = "write"
 * sha256 = "64 hex digits"
 * ```
 *
 * Without `scopes` a token is for everything. A scope without `database` means the plain keys. Without `sha256`, only a
 * client certificate with the same name will do. Older files say `places` for `scopes`, and still work.
 *
 * The name is the identity that owns leases and sessions. During rotation, several tokens share a name and its rights.
 *
 * A token has 256 random bits, so a plain SHA-256 protects it: no one can try so many. Slow hashes are for passwords,
 * which people choose, and would cost a node a tenth of a second for each connection.
 *
 * @module
 */
import { MAX_IDENTITY_NAME_BYTES, MAX_KEY_BYTES, MAX_SPACE_NAME_BYTES } from "../../packraft/mod.ts";
import { type Table, tomlRoot } from "../config/mod.ts";
import { encodeTupleKey, type KeyPart } from "../encodings/mod.ts";
import type { Grant } from "./access_policy.ts";
import { haveSameRights, ROLES, type Scope } from "./identity.ts";

/** All hashes are looked at for each connection. */
export const MAX_TOKENS = 1_000;

/** A scope as the file has it: text for plain keys, the parts of a tuple for those of a database. */
export interface ScopeText {
  readonly database?: string;
  readonly prefix?: string | readonly (string | number | boolean)[];
}

/**
 * Reads the text of a token file.
 *
 * @param source the name of the text in errors: the path of the file
 * @throws {ConfigError} for the first mistake, with its line
 */
export function parseTokenFile(text: string, source: string): Grant[] {
  const root = tomlRoot(text, source);
  root.allowOnly(["tokens"]);
  const tables = root.tables("tokens");
  if (tables.length > MAX_TOKENS) {
    throw root.wrong("tokens", `has ${tables.length} tables; give at most ${MAX_TOKENS}`, tables.length);
  }
  const byName = new Map<string, Grant>();
  return tables.map((table) => {
    const grant = grantOf(table);
    if (!haveSameRights(grant, byName.get(grant.name) ?? grant)) {
      throw table.wrong(
        "name",
        "is used by two tokens with different rights; use the same role and scopes, or another name",
      );
    }
    byName.set(grant.name, grant);
    return grant;
  });
}

/** The text for one token, to be put behind those that are in the file. */
export function tokenText(
  { name, role, tokenHash, scope }: Pick<Grant, "name" | "role" | "tokenHash"> & {
    readonly scope: ScopeText | undefined;
  },
): string {
  const lines = [`name = ${JSON.stringify(name)}`];
  // Before the role, which no token can lack. Else a copy that breaks off could leave a token for all keys.
  if (scope !== undefined) {
    const fields = Object.entries(scope).map(([key, value]) => `${key} = ${JSON.stringify(value)}`);
    lines.push(`scopes = [{ ${fields.join(", ")} }]`);
  }
  lines.push(`role = ${JSON.stringify(role)}`);
  if (tokenHash !== undefined) lines.push(`sha256 = "${tokenHash.toHex()}"`);
  return `[[tokens]]\n${lines.join("\n")}\n`;
}

function grantOf(table: Table): Grant {
  table.allowOnly(["name", "role", "sha256", "scopes", "places"]);
  if (table.has("scopes") && table.has("places")) {
    throw table.wrong("places", "is the older name of scopes; give only one of them");
  }
  const field = table.has("places") ? "places" : "scopes";
  const role = table.oneOf("role", ROLES);
  if (role === "admin" && table.has(field)) {
    throw table.wrong(field, "limits an admin, who may do everything; leave it out, or give another role");
  }
  return {
    name: table.text("name", MAX_IDENTITY_NAME_BYTES),
    role,
    scopes: table.has(field) ? table.tables(field).map(scopeOf) : "everywhere",
    tokenHash: table.has("sha256") ? hashOf(table) : undefined,
  };
}

function hashOf(table: Table): Uint8Array {
  const digits = table.text("sha256", 64);
  if (/^[0-9a-f]{64}$/.test(digits)) return Uint8Array.fromHex(digits);
  // This value may be the token itself, so it is not shown.
  throw table.wrong("sha256", "is no SHA-256; give the 64 hex digits of the token's hash", "…");
}

const encoder = new TextEncoder();

function scopeOf(table: Table): Scope {
  table.allowOnly(["database", "prefix"]);
  const space = table.has("database") ? table.text("database", MAX_SPACE_NAME_BYTES) : "";
  if (!table.has("prefix")) return { space, prefix: new Uint8Array() };
  const given = table.raw("prefix");
  const isFitting = space === "" ? typeof given === "string" : Array.isArray(given) && given.every(isPart);
  if (!isFitting) {
    const wanted = space === ""
      ? "is no text, which plain keys begin with"
      : "is no list of text, numbers and booleans, as the keys of a database are";
    throw table.wrong("prefix", `${wanted}; give ${space === "" ? '"users/"' : '["users"]'}`);
  }
  const prefix = typeof given === "string" ? encoder.encode(given) : encodeTupleKey(given as KeyPart[]);
  if (prefix.length <= MAX_KEY_BYTES) return { space, prefix };
  throw table.wrong("prefix", `has ${prefix.length} bytes; give at most ${MAX_KEY_BYTES}`);
}

function isPart(part: unknown): boolean {
  return typeof part === "string" || typeof part === "number" || typeof part === "boolean";
}
