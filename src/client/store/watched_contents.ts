/**
 * Tracks the keys that a watch has delivered, so that a read can be turned into the events that its consumer
 * lacks.
 *
 * @module
 */
import { NO_METADATA, type StoredEntry, type Watch } from "../../../packraft/mod.ts";
import type { RpcCalls } from "./rpc_calls.ts";
import { keyBounds, type WatchChange } from "../../calls/mod.ts";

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
  /**
   * By key, the versions of entries that were read at a later version than the subscription starts from,
   * which happens when a read takes several requests. The subscription repeats the changes up to those
   * versions, so they must be skipped.
   */
  readonly #readAhead = new Map<string, number>();

  constructor(calls: RpcCalls, resync: boolean) {
    this.#calls = calls;
    this.resync = resync;
  }

  /** Returns the watched entries, oldest first, and the version to subscribe from. */
  async read(
    { database, keys, ranges }: Omit<Watch, "afterVersion">,
    signal: AbortSignal | undefined,
  ): Promise<{ version: number; entries: StoredEntry[] }> {
    const bounds = [...ranges, ...keys.map(keyBounds)];
    if (bounds.length === 0) bounds.push({ from: EMPTY, before: EMPTY });
    const read = await this.#calls.readMany(database, bounds, { signal });
    // Remove duplicates: a key can be in `keys` and also inside a watched range.
    const unique = new Map(
      read.ranges.flatMap(({ entries }) => entries).map((entry) => [toId(entry.key), entry]),
    );
    return { version: read.version, entries: [...unique.values()].sort((a, b) => a.version - b.version) };
  }

  /** Returns the differences between a read and what has been delivered. */
  reconcile(entries: readonly StoredEntry[], readVersion: number): WatchChange[] {
    const changes: WatchChange[] = [];
    const missing = new Set(this.#versions.keys());
    this.#readAhead.clear();
    for (const { key, value, encoding, version, createRevision, modRevision, writeCount } of entries) {
      const id = toId(key);
      missing.delete(id);
      if (version > readVersion) this.#readAhead.set(id, version);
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

  /** Records streamed changes, and returns those that the read did not already reflect. */
  record(changes: readonly WatchChange[], version: number): WatchChange[] {
    return changes.filter(({ kind, key }) => {
      const id = toId(key);
      // Skip a change that the read of the contents already included; `#readAhead` has the versions that it
      // saw. Do not compare with the key's last delivered version (`#versions`): a command can write a
      // dead-letter key several times with one version, and all but the first write would be dropped.
      if (version <= (this.#readAhead.get(id) ?? 0)) return false;
      if (kind !== "set") return this.#versions.delete(id);
      this.#versions.set(id, version);
      return true;
    });
  }
}

function toId(key: Uint8Array): string {
  return String.fromCharCode(...key);
}
