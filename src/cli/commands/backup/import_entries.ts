/**
 * Parses the objects of a file for `drafty import`: the headers and entries of an export, the entries of
 * `list --json` or of a `@deno/kv-utils` dump, and handwritten ones.
 *
 * @module
 */
import { DEFAULT_DATABASE, hasPlainKeys, parseVersionstamp } from "../../../../packraft/mod.ts";
import { defaultEncoding } from "../../../calls/mod.ts";
import { runToEnd } from "../../../encodings/mod.ts";
import {
  expiryFromJson,
  jsonExcerpt,
  type JsonObject,
  keyFromJson,
  parseTimestamp,
  valueFromJson,
} from "../../../formats/mod.ts";
import { UsageError } from "../../errors.ts";
import type { ImportedEntry } from "./deno_kv_file.ts";
import { isKvUtilsEntry, parseKvUtilsEntry } from "./kv_utils_dump.ts";

const ENTRY_FIELDS = ["db", "key", "value", "json", "u64", "v8", "expires_at", "ttl_ms"];
/** What `export` and `list --json` add to an entry. An imported key gets new revisions. */
const METADATA_FIELDS = [
  "leased",
  "lease",
  "version",
  "create_revision",
  "mod_revision",
  "write_count",
  "lossy",
  "read_at",
];
/** Names of fields that would change a key's lifetime or database, with the field that was probably meant. */
const CORRECTIONS: readonly (readonly [RegExp, string])[] = [
  [/ttl|expires?_?in/i, "ttl_ms, in milliseconds"],
  [/expir/i, "expires_at"],
  [/^(database|db)/i, "db"],
];

/** The line of an export that precedes the entries of a database. */
export interface Header {
  /** Whether those entries are in a database, rather than plain keys. */
  readonly hasDatabase: boolean;
  readonly keys: number;
  readonly databasesRemaining: number;
  readonly version: number | undefined;
  /** The Unix time from which the TTLs count. Exports of 0.1.0 lack it. */
  readonly exportedAtMs: number | undefined;
}

export interface ParsedEntry extends ImportedEntry {
  readonly database: string;
  /** The version that the key had, if the entry records it. */
  readonly version: number | undefined;
}

export function parseHeader(line: JsonObject, location: string): Header {
  const { db, keys, version, exported_at: time }: JsonObject = Object(line.export);
  return {
    hasDatabase: Boolean(db),
    keys: parseCount(keys, `${location}: invalid export header: keys`),
    databasesRemaining: parseCount(line.databases_remaining ?? 0, `${location}: databases_remaining`),
    version: parseVersion(version, location),
    exportedAtMs: time === undefined ? undefined : parseTimestamp(time, `${location}: exported_at`).getTime(),
  };
}

function parseCount(count: unknown, label: string): number {
  if (typeof count === "number" && Number.isSafeInteger(count) && count >= 0) return count;
  throw new UsageError(`${label} must be a non-negative integer, got ${jsonExcerpt(count ?? null)}`);
}

function parseVersion(version: unknown, location: string): number | undefined {
  if (version === undefined || version === null) return undefined;
  if (typeof version === "string" && /^[0-9a-f]{20}$/.test(version)) return parseVersionstamp(version);
  const fix = typeof version === "number"
    ? "etcdctl's JSON is base64, so load an etcd snapshot with drafty revert --db etcd --from FILE instead"
    : "correct or remove it";
  throw new UsageError(`${location}: version must be 20 hex digits, got ${jsonExcerpt(version)}; ${fix}`);
}

/**
 * Returns the unknown fields of an entry that follows an export's header, since a later release may have
 * added them. Throws for any other unknown field, and for one that suggests a lifetime or database.
 */
export function checkFields(entry: JsonObject, header: Header | undefined, location: string): string[] {
  const unknown = Object.keys(entry).filter((name) =>
    !ENTRY_FIELDS.includes(name) && !METADATA_FIELDS.includes(name) &&
    !(name === "versionstamp" && isKvUtilsEntry(entry))
  );
  for (const name of unknown) {
    const correction = CORRECTIONS.find(([pattern]) => pattern.test(name))?.[1];
    if (header !== undefined && correction === undefined) continue;
    const fix = correction === undefined ? `valid fields: ${ENTRY_FIELDS.join(", ")}` : `use ${correction}`;
    throw new UsageError(`${location}: unknown field ${jsonExcerpt(name)}; ${fix}`);
  }
  return unknown;
}

/** Whether the key was attached to a lease, which nothing would keep alive after an import. */
export function isLeased({ leased, lease }: JsonObject, location: string): boolean {
  if (typeof (leased ?? false) === "boolean") return leased === true || Boolean(lease);
  throw new UsageError(`${location}: leased must be true or false, got ${jsonExcerpt(leased)}`);
}

/** @param destination the database that `--db` names, which replaces the entry's own */
export function parseEntry(
  entry: JsonObject,
  header: Header | undefined,
  destination: string | undefined,
  location: string,
): ParsedEntry {
  const db = entry.db ?? DEFAULT_DATABASE;
  if (typeof db !== "string" || !db.isWellFormed()) {
    throw new UsageError(`${location}: db must be a database name, got ${jsonExcerpt(db)}`);
  }
  const version = parseVersion(entry.version, location);
  const dumped = isKvUtilsEntry(entry) ? parseKvUtilsEntry(entry, location) : undefined;
  const { database, bytes: key } = dumped
    ? { database: destination ?? db, bytes: dumped.key }
    : keyFromJson(entry.key, destination ?? db, location);
  // A line that is meant for a database must not overwrite an unrelated plain key. `export --all` starts
  // with the plain keys, and those stay plain when `--db` renames the database that follows them.
  const isForDatabase = entry.db || Array.isArray(entry.key) ||
    ["tuple", "invalid_tuple"].some((name) => name in Object(entry.key)) ||
    (destination && !hasPlainKeys(destination) && !header?.databasesRemaining);
  if (database === "" && isForDatabase) {
    throw new UsageError(
      `${location} has db ${JSON.stringify(entry.db ?? destination)} but would set a plain key; use a ` +
        'database name and a tuple, as in {"db":"shop","key":["colour"]}, or omit db',
    );
  }
  const expiry = expiryFromJson(entry, location);
  if (expiry.expiresAt !== undefined && expiry.ttlMs !== undefined) {
    throw new UsageError(`${location}: expires_at and ttl_ms are mutually exclusive`);
  }
  const value = dumped?.value ?? runToEnd(valueFromJson(entry, defaultEncoding(database), location));
  return {
    database,
    key,
    value,
    expiry: expiry.ttlMs === undefined
      ? expiry
      : { ttlMs: expiry.ttlMs - findAgeMs(entry, header, location) },
    version: dumped?.version ?? version,
  };
}

/**
 * Returns how much of an entry's TTL has passed since it was read. The TTL of a handwritten entry, which has
 * no version, starts now. So does one in an export of 0.1.0.
 */
function findAgeMs(
  { read_at: readAt, version }: JsonObject,
  header: Header | undefined,
  location: string,
): number {
  const readAtMs = readAt === undefined || readAt === null
    ? header?.exportedAtMs
    : parseTimestamp(readAt, `${location}: read_at`).getTime();
  // If the reading host's clock was ahead, the TTL must not grow.
  if (readAtMs !== undefined) return Math.max(0, Date.now() - readAtMs);
  if (header !== undefined || !version) return 0;
  throw new UsageError(
    `${location}: the key may have expired, since its ttl_ms has no start; list or export it again, ` +
      'or add the time of the listing, as in "read_at":"2030-01-31T12:00:00Z"',
  );
}
