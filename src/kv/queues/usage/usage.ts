/**
 * Keeps the totals of `totals.ts` up to date, as keys are added and removed.
 *
 * @module
 */
import { QueueKeys } from "../../../encodings/mod.ts";
import { entryKey, keyLengthAt, keyPrefixBytes, valueOffset } from "../../engine/entry_records.ts";
import { computeEntryBytes } from "../../quota.ts";
import { KEY_KINDS } from "./key_kinds.ts";
import { QueueSummary, QueueTotals } from "./totals.ts";

/**
 * Running totals over the entries of the queue database. They follow from the entries alone, so they cost no
 * writes, and are right after a snapshot is loaded or a database's queues are dropped.
 */
export class QueueUsage extends QueueTotals {
  /**
   * The queues that have entries, by id. The queue in `#current` is added or removed only by `#saveCurrent`.
   */
  readonly #queues = new Map<string, QueueSummary>();
  /**
   * The queue that was used last. A command writes many keys of one queue, and without this cache a job takes
   * 29 % more CPU time.
   */
  #current: { readonly keys: QueueKeys; readonly queue: QueueSummary } | undefined;

  /**
   * Updates the totals for one encoded entry of the queue database.
   *
   * @param sign 1 for an entry that is added, and -1 for one that is removed
   */
  count(entry: Uint8Array, version: number, hasExpiry: boolean, sign: 1 | -1): void {
    const keyLength = keyLengthAt(entry, 0);
    const keyStart = keyPrefixBytes(keyLength);
    const valueStart = valueOffset(entry.length, keyLength);
    const { keys, queue } = this.#current?.keys.contains(entry, keyStart)
      ? this.#current
      : this.#select(entryKey(entry));
    const bytes = computeEntryBytes(keyLength + entry.length - valueStart, hasExpiry);
    const key = { entry, keyLength, valueStart, bytes, hasExpiry, version, sign, keys, queue, usage: this };
    const part = keys.parsePart(entry, keyStart) ?? "marker";
    const inTenant = part === "in"
      ? KEY_KINDS[keys.parseTenantPart(entry, keyStart) ?? part].inTenant
      : undefined;
    const { space, headroom, counts, track } = inTenant ?? KEY_KINDS[part];
    track?.(key);
    if (space === "waits") return;
    const reservedBytes = bytes + (headroom?.(key) ?? 0);
    this.reservedBytes += sign * reservedBytes;
    if (space === "activity" || space === "totals") this.statisticsBytes[space] += sign * reservedBytes;
    else queue.bytes += sign * bytes;
    if (space === "settings") this.settingsBytes += sign * bytes;
    queue.entryCount += sign;
    if (counts) { for (const name of counts) queue[name] += sign; }
  }

  summarize({ marker }: QueueKeys): Readonly<QueueSummary> {
    return (this.#current?.keys.marker === marker ? this.#current : this.#select(marker)).queue;
  }

  measure(keys: QueueKeys): number {
    return this.summarize(keys).bytes;
  }

  listQueues(): Iterable<QueueSummary> {
    this.#saveCurrent();
    return this.#queues.values();
  }

  /** The largest queue is also the one that is closest to its limit. */
  findLargest(): QueueSummary | undefined {
    let largest: QueueSummary | undefined;
    for (const queue of this.listQueues()) if (queue.bytes > (largest?.bytes ?? 0)) largest = queue;
    return largest;
  }

  #select(key: Uint8Array): { readonly keys: QueueKeys; readonly queue: QueueSummary } {
    if (this.#current?.keys.contains(key)) return this.#current;
    this.#saveCurrent();
    const keys = QueueKeys.parse(key);
    const id = String.fromCharCode(...keys.marker);
    this.#current = { keys, queue: this.#queues.get(id) ?? new QueueSummary(id) };
    return this.#current;
  }

  #saveCurrent(): void {
    if (this.#current === undefined) return;
    const { queue } = this.#current;
    if (queue.entryCount === 0) this.#queues.delete(queue.id);
    else this.#queues.set(queue.id, queue);
  }
}
