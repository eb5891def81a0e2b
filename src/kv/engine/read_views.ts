/**
 * Keeps the old pairs that walks of a store still have to show.
 *
 * A capture is one moment of a store. Each begins a new epoch, so it sees exactly what was written in earlier epochs.
 * When a record that a capture may see is written to, it gets new bytes, and the newest capture keeps the old ones;
 * older captures find them there. A removed pair leaves its whole record to the newest capture. So a capture costs at
 * most a second copy of what existed when it began. While there is only one, it frees what it has passed.
 *
 * When a capture has ended, each pair that it kept goes to the open capture before it, if that one may see it, or is
 * freed. Later writes do that, a few pairs each: for a million at once, a node would stand still until it is deposed.
 * Until then, older captures still find the pairs at the one that has ended.
 *
 * @module
 */
import type { KeptPair, PairRecords } from "./entry_records.ts";
import { LEAF_RECORDS } from "./key_order.ts";

const PART_BITS = 12;

/** What a kept pair takes beside its bytes, as measured. */
const PAIR_OVERHEAD_BYTES = 140;
/** What the order of the keys takes for each, and how much of it is copied when a key comes or goes. */
const ORDER_BYTES_PER_KEY = 8;
const ORDER_PIECE_BYTES = LEAF_RECORDS * Uint32Array.BYTES_PER_ELEMENT;
/** What the list of those pieces takes for each key. Captures share it until a key comes or goes. */
const LIST_BYTES_PER_KEY = 1 / 4;
/** The end of a capture hands over so many pairs itself. Most have fewer, and so count for the older one at once. */
const HANDED_AT_END = 256;

/** The old bytes of a record, or that its pair was removed: then the record itself still has them. */
type Kept = KeptPair | "removed";

/** A store when a capture began: its pairs, their size, and how often a key had come or gone. */
export interface StoreCounts {
  readonly pairCount: number;
  readonly contentBytes: number;
  readonly orderChanges: number;
}

export interface Capture {
  readonly epoch: number;
  readonly counts: StoreCounts;
  readonly kept: RecordMap<Kept>;
  /** About how much memory `kept` stands for; 0 only if it is empty. */
  keptBytes: number;
}

export interface CapturedBytes {
  /** About how much memory the captures of a store hold. */
  readonly heldBytes: number;
  /** The most that one of them can come to hold. */
  readonly copyBytes: number;
}

export class Captures {
  readonly #records: PairRecords;
  /** Those that have not ended, the oldest first. */
  readonly #open: Capture[] = [];
  /** Those that have ended and still keep something, and how far tidying has got in each. */
  readonly #ended: { readonly capture: Capture; readonly left: Iterator<[number, Kept]> }[] = [];
  /** Those of both kinds that keep something. Of thousands of captures, most do not. */
  readonly #keepers = new Set<Capture>();
  #epoch = 0;

  constructor(records: PairRecords) {
    this.#records = records;
  }

  /** The epoch of what is written now. */
  get epoch(): number {
    return this.#epoch;
  }

  get openCount(): number {
    return this.#open.length;
  }

  /** Whether those that have ended keep nothing more. */
  get isTidy(): boolean {
    return this.#ended.length === 0;
  }

  begin(counts: StoreCounts): Capture {
    const capture = { epoch: ++this.#epoch, counts, kept: new RecordMap<Kept>(), keptBytes: 0 };
    this.#open.push(capture);
    return capture;
  }

  /** The capture that must keep the pair of a record before it changes; undefined if none sees it. */
  keeperOf(record: number): Capture | undefined {
    const newest = this.#open.at(-1);
    return newest !== undefined && this.#records.epochOf(record) < newest.epoch ? newest : undefined;
  }

  keep(capture: Capture, record: number, kept: Kept): void {
    if (capture.keptBytes === 0) this.#keepers.add(capture);
    capture.kept.set(record, kept);
    capture.keptBytes += this.#memoryOf(record, kept);
  }

  /** What a capture sees in a record; undefined if the record still has that. */
  oldPairOf({ epoch }: Capture, record: number): KeptPair | undefined {
    if (this.#records.epochOf(record) < epoch) return undefined;
    for (const keeper of this.#keepers) {
      // It was replaced after this epoch began, and written before.
      const kept = keeper.epoch < epoch ? undefined : keeper.kept.get(record);
      if (typeof kept === "object" && kept.epoch < epoch) return kept;
    }
    throw new Error(`no capture keeps what record ${record} had before epoch ${epoch}`);
  }

  /** A capture will not look at this record again. If it is the only one, nobody needs the old pair. */
  pass(capture: Capture, record: number): void {
    if (this.#open.length > 1) return;
    const kept = capture.kept.get(record);
    if (kept !== undefined) this.#free(capture, record, kept);
    else if (this.#records.epochOf(record) < capture.epoch) this.#records.setEpoch(record, capture.epoch);
  }

  /** Ends an open capture. This frees no bytes: its reader may still hold the last pair. */
  end(capture: Capture): void {
    this.#open.splice(this.#openBefore(capture), 1);
    if (capture.keptBytes === 0) return;
    const heir = this.#heirOf(capture);
    if (heir !== undefined) {
      for (const [record, kept] of capture.kept.entries().take(HANDED_AT_END)) {
        this.#maybeHandOver(capture, heir, record, kept);
      }
    }
    if (capture.keptBytes > 0) this.#ended.push({ capture, left: capture.kept.entries() });
  }

  /** Hands over or frees up to `count` pairs of a capture that has ended. Returns their memory in bytes. */
  tidy(count: number): number {
    const last = this.#ended.at(-1);
    if (last === undefined) return 0;
    const { capture, left } = last;
    const heir = this.#heirOf(capture);
    const bytesBefore = capture.keptBytes;
    for (let i = 0; i < count && capture.keptBytes > 0; i++) {
      const [record, kept] = left.next().value;
      const isHandedOver = heir !== undefined && this.#maybeHandOver(capture, heir, record, kept);
      if (!isHandedOver) this.#free(capture, record, kept);
    }
    if (capture.keptBytes === 0) this.#ended.pop();
    return bytesBefore - capture.keptBytes;
  }

  /**
   * Of the open captures. To close one of their readers would not free what ended ones keep.
   *
   * @param orderChanges how often the order of the store has changed by now
   */
  bytesAt(orderChanges: number): CapturedBytes {
    let heldBytes = 0;
    let copyBytes = 0;
    for (const [place, { keptBytes, counts }] of this.#open.entries()) {
      const changes = (this.#open[place + 1]?.counts.orderChanges ?? orderChanges) - counts.orderChanges;
      heldBytes += keptBytes + orderBytesOf(counts.pairCount, changes);
      copyBytes = Math.max(copyBytes, copyBytesOf(counts.pairCount, counts.contentBytes));
    }
    return { heldBytes, copyBytes };
  }

  #heirOf(ended: Capture): Capture | undefined {
    return this.#open[this.#openBefore(ended) - 1];
  }

  /** How many open captures are older than this one. */
  #openBefore({ epoch }: Capture): number {
    let [low, high] = [0, this.#open.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#open[middle]?.epoch ?? epoch) < epoch) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns whether the heir may see the pair, and so keeps it now. */
  #maybeHandOver(ended: Capture, heir: Capture, record: number, kept: Kept): boolean {
    const epoch = kept === "removed" ? this.#records.epochOf(record) : kept.epoch;
    if (epoch >= heir.epoch) return false;
    this.#forget(ended, record, kept);
    this.keep(heir, record, kept);
    return true;
  }

  #free(capture: Capture, record: number, kept: Kept): void {
    this.#forget(capture, record, kept);
    if (kept === "removed") this.#records.remove(record);
    else this.#records.release(kept);
  }

  #forget(capture: Capture, record: number, kept: Kept): void {
    capture.kept.delete(record);
    capture.keptBytes -= this.#memoryOf(record, kept);
    if (capture.keptBytes === 0) this.#keepers.delete(capture);
  }

  #memoryOf(record: number, kept: Kept): number {
    return PAIR_OVERHEAD_BYTES + (kept === "removed" ? this.#records.sizeBytesOf(record) : kept.sizeBytes);
  }
}

/** What a capture alone has of the order, after so many keys have come or gone. */
function orderBytesOf(pairCount: number, changes: number): number {
  if (changes === 0) return 0;
  const listBytes = Math.ceil(pairCount * LIST_BYTES_PER_KEY);
  return Math.min(pairCount * ORDER_BYTES_PER_KEY, listBytes + changes * ORDER_PIECE_BYTES);
}

/** About how much memory a capture of these pairs holds after all have been replaced. */
export function copyBytesOf(pairCount: number, contentBytes: number): number {
  return contentBytes + pairCount * (PAIR_OVERHEAD_BYTES + ORDER_BYTES_PER_KEY);
}

/**
 * A map by the number of a record, in parts. A `Map` copies all it has when it grows or shrinks: with a million items
 * that stopped a node for 58 ms.
 */
class RecordMap<Item> {
  readonly #parts = new Map<number, Map<number, Item>>();

  get(record: number): Item | undefined {
    return this.#parts.get(record >>> PART_BITS)?.get(record);
  }

  set(record: number, item: Item): void {
    const part = this.#parts.get(record >>> PART_BITS) ?? new Map<number, Item>();
    if (part.size === 0) this.#parts.set(record >>> PART_BITS, part);
    part.set(record, item);
  }

  delete(record: number): void {
    const part = this.#parts.get(record >>> PART_BITS);
    if (part?.delete(record) === true && part.size === 0) this.#parts.delete(record >>> PART_BITS);
  }

  /** Items may be deleted meanwhile. Keep it to go on later: a new one must skip the places of all deleted items. */
  *entries(): Generator<[record: number, item: Item], undefined> {
    for (const part of this.#parts.values()) yield* part;
  }
}
