/**
 * Tracks the memory retained by read views across all databases. Readers keep a store alive after it is
 * dropped or replaced by a snapshot, so this tracker outlives both. Otherwise each slow reader could pin an
 * unaccounted database.
 *
 * @module
 */
import type { ReadViewMemory } from "./read_views.ts";

/** Memory that a reader holds outside the stores. It counts like that of a read view until it is closed. */
export interface ReaderBuffer {
  heldBytes: number;
  close(): void;
}

export class RetainedData<Store extends { readonly readViewMemory: ReadViewMemory }> {
  readonly withOpenViews = new Set<Store>();
  /**
   * The stores whose closed read views still retain entries. Writes to any store free those entries, because
   * these stores may be idle.
   */
  readonly reclaimable = new Set<Store>();
  readonly #buffers = new Set<ReaderBuffer>();
  readonly #abandonedBuffers = new FinalizationRegistry<ReaderBuffer>((buffer) => buffer.close());

  /** Starts to count a reader's buffer. If `owner` is garbage-collected first, the buffer is closed. */
  trackBuffer(owner: object): ReaderBuffer {
    const buffer = { heldBytes: 0, close: () => void this.#buffers.delete(buffer) };
    this.#buffers.add(buffer);
    this.#abandonedBuffers.register(owner, buffer);
    return buffer;
  }

  /**
   * The approximate memory that open read views and readers' buffers hold beyond an allowance. The allowance
   * is the size of one copy of the current data (`currentCopyBytes`) or of the largest store with an open
   * view, whichever is larger.
   */
  retainedBytes(currentCopyBytes = 0): number {
    let sumBytes = 0;
    let allowedBytes = currentCopyBytes;
    for (const { readViewMemory: { heldBytes, copyBytes } } of this.withOpenViews) {
      sumBytes += heldBytes;
      allowedBytes = Math.max(allowedBytes, copyBytes);
    }
    for (const { heldBytes } of this.#buffers) sumBytes += heldBytes;
    return Math.max(0, sumBytes - allowedBytes);
  }
}
