/**
 * Reads the SQLite file of a `Deno.openKv(path)` or of a denokv, for `client import`.
 *
 * @module
 */
import { encodedOf, keyBytesOf } from "../client/deno_kv/entries.ts";
import type { EncodedValue, Lifetime } from "../client/mod.ts";
import { UsageError } from "./errors.ts";
import { IoError } from "./io.ts";

const SQLITE_MARK = "SQLite format 3\0";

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

/** All pairs that have not expired. */
export async function* denoKvPairs(path: string): AsyncGenerator<ImportedPair, void> {
  if (typeof Deno.openKv !== "function") {
    throw new UsageError(`only Deno KV can read ${path}; start Deno with --unstable-kv`);
  }
  const { DatabaseSync } = await import("node:sqlite");
  try {
    // Deno KV does not tell when a pair expires, but its table does. This comes first: it fails for the file of
    // another program, to which Deno.openKv would add tables.
    using tables = new DatabaseSync(path, { readOnly: true, timeout: 5_000 });
    const expiry = tables.prepare("select expiration_ms from kv where k = ?");
    using kv = await Deno.openKv(path);
    for await (const entry of kv.list({ prefix: [] }, { batchSize: 500 })) {
      const key = keyBytesOf(entry.key);
      const row = expiry.get(key);
      if (row === undefined) continue; // it was removed just now
      const endMs = Number(row.expiration_ms); // negative for never
      if (endMs >= 0 && endMs <= Date.now()) continue;
      yield { key, value: encodedOf(entry.value), lifetime: endMs < 0 ? {} : { expiresAt: new Date(endMs) } };
    }
  } catch (error) {
    throw new IoError(`cannot read ${path}`, error, "name a file of Deno KV that you may read and write");
  }
}
