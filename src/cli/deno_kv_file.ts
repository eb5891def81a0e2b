/**
 * Reads the SQLite file of a `Deno.openKv(path)` or of a denokv, for `client import`.
 *
 * @module
 */
import { decodeV8, type EncodedValue, encodeV8, type Lifetime } from "../client/mod.ts";
import { IoError } from "./io.ts";

const SQLITE_MARK = "SQLite format 3\0";
/** What the numbers in the column `v_encoding` stand for. */
const ENCODINGS: Readonly<Record<number, EncodedValue["encoding"]>> = { 1: "v8", 2: "u64", 3: "bytes" };

export interface ImportedPair {
  readonly key: Uint8Array;
  readonly value: EncodedValue;
  readonly lifetime: Lifetime;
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

/**
 * All pairs that have not expired. They come from the table itself: Deno KV does not tell when a pair expires, and not
 * every key and value that it gives can be turned back into its bytes.
 */
export async function* denoKvPairs(path: string): AsyncGenerator<ImportedPair, void> {
  const { DatabaseSync } = await import("node:sqlite");
  try {
    using tables = new DatabaseSync(path, { readOnly: true, timeout: 5_000 });
    const rows = tables.prepare("select k, v, v_encoding, expiration_ms from kv order by k");
    for (const row of rows.iterate()) {
      const endMs = Number(row.expiration_ms); // negative for never
      if (endMs >= 0 && endMs <= Date.now()) continue;
      yield {
        key: row.k as Uint8Array,
        value: valueOf(row.v as Uint8Array, Number(row.v_encoding)),
        lifetime: endMs < 0 ? {} : { expiresAt: new Date(endMs) },
      };
    }
  } catch (error) {
    throw new IoError(`cannot read ${path}`, error, "name a file of Deno KV that you may read and write");
  }
}

function valueOf(value: Uint8Array, number: number): EncodedValue {
  const encoding = ENCODINGS[number];
  if (encoding === undefined) throw new TypeError(`a value has the encoding ${number}, not 1 to 3`);
  if (encoding !== "v8") return { value, encoding };
  try {
    // Written anew, in a version of the format that older engines read too.
    return { value: encodeV8(decodeV8(value)), encoding };
  } catch {
    return { value, encoding }; // an object of Deno, which Deno can read again
  }
}
