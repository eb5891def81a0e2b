/**
 * What a capture keeps of the pairs, and how it leaves that to the one before it. `pair_store.ts` has the theory.
 *
 * @module
 */
import { LEAF_RECORDS, type RecordRun, type Span } from "./key_order.ts";
import type { KeptPair } from "./pair_records.ts";

/** What a kept pair takes beside its bytes, as measured. */
const PAIR_OVERHEAD_BYTES = 140;
/** What the order of the keys takes for each, and how much of it is copied when a key comes or goes. */
const ORDER_BYTES_PER_KEY = 8;
const ORDER_PIECE_BYTES = LEAF_RECORDS * Uint32Array.BYTES_PER_ELEMENT;

export interface Capture {
  /** The capture sees what was written in earlier epochs. */
  readonly epoch: number;
  readonly runs: readonly RecordRun[];
  readonly span: Span;
  readonly isReverse: boolean;
  /** The old bytes of records that were written to while this was the newest capture. */
  kept: Map<number, KeptPair>;
  /** The records of pairs that were removed while this was the newest capture. */
  readonly removed: Set<number>;
  /** The size of the pairs in `kept` and in `removed`, until it ends. */
  keptBytes: number;
  removedBytes: number;
  /** Of the store when the capture began: its pairs, their size, and how often a key had come or gone. */
  readonly pairCount: number;
  readonly contentBytes: number;
  readonly orderChanges: number;
}

export function keep(capture: Capture, record: number, pair: KeptPair): void {
  capture.kept.set(record, pair);
  capture.keptBytes += pair.sizeBytes;
}

/** Gives what an ending capture has kept to the one before it, as far as that one needs it. */
export function handOver(capture: Capture, before: Capture): void {
  for (const [record, kept] of capture.kept) {
    if (kept.epoch >= before.epoch) continue;
    keep(before, record, kept);
    capture.kept.delete(record);
  }
}

/**
 * The same if the capture before has kept less: it takes everything, and adds what it had itself, so the time depends
 * on the smaller part. What it does not need is never read, and is freed when it ends.
 */
export function takeOver(before: Capture, capture: Capture): void {
  const all = capture.kept;
  const displaced = new Map<number, KeptPair>();
  for (const [record, kept] of before.kept) {
    const newer = all.get(record);
    if (newer !== undefined) displaced.set(record, newer);
    all.set(record, kept);
  }
  before.kept = all;
  before.keptBytes += capture.keptBytes;
  for (const { sizeBytes } of displaced.values()) before.keptBytes -= sizeBytes;
  capture.kept = displaced;
}

export interface CapturedBytes {
  /** About how much memory the captures of a store hold. */
  readonly heldBytes: number;
  /** The most that one of them can come to hold. */
  readonly copyBytes: number;
}

/** About how much memory a capture of these pairs holds after all have been replaced. */
export function copyBytesOf(pairCount: number, contentBytes: number): number {
  return contentBytes + pairCount * (PAIR_OVERHEAD_BYTES + ORDER_BYTES_PER_KEY);
}

/** @param orderChanges how often the order of their store has changed by now */
export function capturedBytesOf(captures: readonly Capture[], orderChanges: number): CapturedBytes {
  let heldBytes = 0;
  let copyBytes = 0;
  for (const [place, capture] of captures.entries()) {
    const { kept, keptBytes, removed, removedBytes, pairCount, contentBytes } = capture;
    const orderBytes = pairCount * ORDER_BYTES_PER_KEY;
    const changes = (captures[place + 1]?.orderChanges ?? orderChanges) - capture.orderChanges;
    heldBytes += keptBytes + removedBytes + (kept.size + removed.size) * PAIR_OVERHEAD_BYTES;
    heldBytes += Math.min(orderBytes, changes * ORDER_PIECE_BYTES);
    copyBytes = Math.max(copyBytes, copyBytesOf(pairCount, contentBytes));
  }
  return { heldBytes, copyBytes };
}
