/**
 * Reads the SQLite file of a `Deno.openKv(path)` or of a denokv, for `drafty import`.
 *
 * @module
 */
import { type EncodedValue, type ExpiryOptions, LAST_DATE_MS } from "../../../client/mod.ts";
import { NEWEST_VERSION, TAG, WRITTEN_VERSION } from "../../../encodings/mod.ts";
import { UsageError } from "../../errors.ts";
import { IoError } from "../../terminal/io.ts";

const SQLITE_MARK = "SQLite format 3\0";
/** What the numbers in the column `v_encoding` stand for. */
const ENCODINGS: Readonly<Record<number, EncodedValue["encoding"]>> = { 1: "v8", 2: "u64", 3: "bytes" };

export interface ImportedPair {
  readonly key: Uint8Array;
  readonly value: EncodedValue;
  readonly lifetime: ExpiryOptions;
}

export async function isSqliteFile(path: string): Promise<boolean> {
  try {
    if (!(await Deno.stat(path)).isFile) return false; // a pipe would lose what is read here
    using file = await Deno.open(path);
    const start = new Uint8Array(SQLITE_MARK.length);
    await file.read(start);
    return new TextDecoder().decode(start) === SQLITE_MARK;
  } catch {
    return false; // whoever reads it next says why it cannot be read
  }
}

/** The highest version that the database has issued, including those of deleted keys; undefined if unreadable. */
export async function readDenoKvVersion(path: string): Promise<number | undefined> {
  const { DatabaseSync } = await import("node:sqlite");
  try {
    using tables = new DatabaseSync(path, { readOnly: true, timeout: 5_000 });
    const version = tables.prepare(
      "select max(version) * 1.0 as highest from (select version from data_version union all select version from kv)",
    ).get()?.highest;
    return typeof version === "number" && version >= 0 ? Math.ceil(version) : undefined;
  } catch {
    return undefined; // if the keys are unreadable too, denoKvPairs reports why
  }
}

/**
 * All pairs that have not expired. They come from the table itself: Deno KV does not tell when a pair expires, and not
 * every key and value that it gives can be turned back into its bytes.
 */
export async function* denoKvPairs(path: string): AsyncGenerator<ImportedPair, void> {
  const { DatabaseSync } = await import("node:sqlite");
  try {
    using tables = new DatabaseSync(path, { readOnly: true, timeout: 5_000 });
    const rows = tables.prepare("select k, v, v_encoding, expiration_ms from kv order by k");
    rows.setReadBigInts(true);
    for (const row of rows.iterate()) {
      const endMs = Number(row.expiration_ms); // negative for never
      if (endMs >= 0 && endMs <= Date.now()) continue;
      if (!(row.k instanceof Uint8Array && row.v instanceof Uint8Array) || Number.isNaN(endMs)) {
        throw new TypeError(
          "table kv has a malformed row: k and v must be blobs, and expiration_ms a number",
        );
      }
      yield {
        key: row.k,
        value: valueOf(row.v, Number(row.v_encoding)),
        lifetime: endMs < 0 ? {} : { expiresAt: new Date(Math.min(endMs, LAST_DATE_MS)) },
      };
    }
  } catch (error) {
    if (error instanceof Error && isMalformed(error)) {
      throw new UsageError(`${path} is not a valid Deno KV file: ${error.message}`);
    }
    throw new IoError(`cannot read ${path}`, error, "name a file of Deno KV that you may read and write");
  }
}

function valueOf(value: Uint8Array, number: number): EncodedValue {
  const encoding = ENCODINGS[number];
  if (encoding === undefined) throw new TypeError(`a value has the encoding ${number}, not 1 to 3`);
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
