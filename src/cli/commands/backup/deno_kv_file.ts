/**
 * Reads the SQLite file of `Deno.openKv(path)` or denokv, for `drafty import`.
 *
 * @module
 */
import { type EncodedValue, type ExpiryOptions, MAX_DATE_MS } from "../../../client/mod.ts";
import { NEWEST_VERSION, TAG, WRITTEN_VERSION } from "../../../encodings/mod.ts";
import { UsageError } from "../../errors.ts";
import { IoError } from "../../terminal/io.ts";

const SQLITE_MAGIC = "SQLite format 3\0";
/** Values of the `v_encoding` column. */
const ENCODINGS: Readonly<Record<number, EncodedValue["encoding"]>> = { 1: "v8", 2: "u64", 3: "bytes" };

export interface ImportedEntry {
  readonly key: Uint8Array;
  readonly value: EncodedValue;
  readonly expiry: ExpiryOptions;
}

export async function isSqliteFile(path: string): Promise<boolean> {
  try {
    if (!(await Deno.stat(path)).isFile) return false; // reading a pipe would consume its data
    using file = await Deno.open(path);
    const start = new Uint8Array(SQLITE_MAGIC.length);
    await file.read(start);
    return new TextDecoder().decode(start) === SQLITE_MAGIC;
  } catch {
    return false; // the next read reports the error
  }
}

/** The highest version that the database has issued, including those of deleted keys; undefined if unreadable. */
export async function readDenoKvVersion(path: string): Promise<number | undefined> {
  const { DatabaseSync } = await import("node:sqlite");
  try {
    using sqlite = new DatabaseSync(path, { readOnly: true, timeout: 5_000 });
    const version = sqlite.prepare(
      "select max(version) * 1.0 as highest from (select version from data_version union all select version from kv)",
    ).get()?.highest;
    return typeof version === "number" && version >= 0 ? Math.ceil(version) : undefined;
  } catch {
    return undefined; // if the keys are unreadable too, readDenoKvEntries reports why
  }
}

/**
 * Yields all entries. Reads the table directly, because the Deno KV API does not expose expiry
 * times, and not all decoded keys and values can be re-encoded to the same bytes.
 */
export async function* readDenoKvEntries(path: string): AsyncGenerator<ImportedEntry, void> {
  const { DatabaseSync } = await import("node:sqlite");
  try {
    using sqlite = new DatabaseSync(path, { readOnly: true, timeout: 5_000 });
    const rows = sqlite.prepare("select k, v, v_encoding, expiration_ms from kv order by k");
    rows.setReadBigInts(true);
    for (const row of rows.iterate()) {
      const expiresAtMs = Number(row.expiration_ms); // negative if there is no expiry
      if (!(row.k instanceof Uint8Array && row.v instanceof Uint8Array) || Number.isNaN(expiresAtMs)) {
        throw new TypeError(
          "table kv has a malformed row: k and v must be blobs, and expiration_ms a number",
        );
      }
      yield {
        key: row.k,
        value: toEncodedValue(row.v, Number(row.v_encoding)),
        expiry: expiresAtMs < 0 ? {} : { expiresAt: new Date(Math.min(expiresAtMs, MAX_DATE_MS)) },
      };
    }
  } catch (error) {
    if (error instanceof Error && isMalformed(error)) {
      throw new UsageError(`${path} is not a valid Deno KV file: ${error.message}`);
    }
    throw new IoError(`cannot read ${path}`, error, "specify a readable and writable Deno KV file");
  }
}

function toEncodedValue(value: Uint8Array, number: number): EncodedValue {
  const encoding = ENCODINGS[number];
  if (encoding === undefined) throw new TypeError(`unknown value encoding ${number}, expected 1 to 3`);
  // As in the KV Connect gateway: Node 20 rejects the newest format, which differs only in this byte.
  if (encoding === "v8" && value[0] === TAG.version && value[1] === NEWEST_VERSION) {
    value[1] = WRITTEN_VERSION;
  }
  return { value, encoding };
}

/** SQLITE_ERROR (such as a missing table), SQLITE_CORRUPT and SQLITE_NOTADB. */
const MALFORMED_FILE_CODES = [1, 11, 26];

function isMalformed(error: Error & { errcode?: number }): boolean {
  return error instanceof TypeError || MALFORMED_FILE_CODES.includes((error.errcode ?? 0) & 0xff);
}
