/**
 * Tracks the keys that a watch has delivered, so that a read can be turned into the events that its consumer
 * lacks.
 *
 * @module
 */
import { NO_METADATA, type StoredEntry, type Watch } from "../../../packraft/mod.ts";
import type { RpcCalls } from "./rpc_calls.ts";
import type { WatchChange } from "../../calls/mod.ts";

const EMPTY = new Uint8Array();

/** The state behind the `initial` and `resync` options. */
export class WatchedContents {
  /** Whether compaction causes another read instead of an error. */
  readonly resync: boolean;
  /** Whether the watch must read before it subscribes. */
  needsRead = true;
  readonly #calls: RpcCalls;
  /** The delivered version of each existing key. */
  readonly #versions = new Map<string, number>();

  constructor(calls: RpcCalls, resync: boolean) {
    this.#calls = calls;
    this.resync = resync;
  }

  /** Returns the watched entries, oldest first, and the version to subscribe from. */
  async read(
    { database, keys, ranges }: Omit<Watch, "afterVersion">,
    signal: AbortSignal | undefined,
  ): Promise<{ version: number; entries: StoredEntry[] }> {
    if (keys.length + ranges.length === 0) ranges = [{ from: EMPTY, before: EMPTY }];
    const read = await this.#calls.readMany({ database, keys, ranges }, { signal });
    // Remove duplicates: a key can be in `keys` and also inside a watched range.
    const unique = new Map(read.entries.map((entry) => [toId(entry.key), entry]));
    return { version: read.version, entries: [...unique.values()].sort((a, b) => a.version - b.version) };
  }

  /** Returns the differences between a read and what has been delivered. */
  reconcile(entries: readonly StoredEntry[], readVersion: number): WatchChange[] {
    const changes: WatchChange[] = [];
    const missing = new Set(this.#versions.keys());
    for (const { key, value, encoding, version, createRevision, modRevision, writeCount } of entries) {
      const id = toId(key);
      missing.delete(id);
      if (this.#versions.get(id) === version) continue;
      this.#versions.set(id, version);
      changes.push({ kind: "set", key, value, encoding, version, createRevision, modRevision, writeCount });
    }
    for (const id of missing) {
      this.#versions.delete(id);
      const key = Uint8Array.from(id, (character) => character.charCodeAt(0));
      changes.push({ ...NO_METADATA, kind: "deleted", key, value: EMPTY, version: readVersion });
    }
    return changes;
  }

  /** Records streamed changes, and returns them without the deletions of keys that were never delivered. */
  record(changes: readonly WatchChange[], version: number): WatchChange[] {
    return changes.filter(({ kind, key }) => {
      const id = toId(key);
      if (kind !== "set") return this.#versions.delete(id);
      this.#versions.set(id, version);
      return true;
    });
  }
}

function toId(key: Uint8Array): string {
  return String.fromCharCode(...key);
}
