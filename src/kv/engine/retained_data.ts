/**
 * Tracks the memory retained by read views across all databases. Readers keep a store alive after it is
 * dropped or replaced by a snapshot, so this tracker outlives both. Otherwise each slow reader could pin an
 * unaccounted database.
 *
 * @module
 */
import type { ReadViewMemory } from "./read_views.ts";

export class RetainedData<Store extends { readonly readViewMemory: ReadViewMemory }> {
  readonly withOpenViews = new Set<Store>();
  /** Stores with entries left to reclaim. Writes to any store do that work, because these may be idle. */
  readonly reclaimable = new Set<Store>();

  /**
   * Approximate memory that views hold beyond one copy of the current data or of the largest viewed store.
   */
  retainedBytes(currentCopyBytes = 0): number {
    let sumBytes = 0;
    let allowedBytes = currentCopyBytes;
    for (const { readViewMemory: { heldBytes, copyBytes } } of this.withOpenViews) {
      sumBytes += heldBytes;
      allowedBytes = Math.max(allowedBytes, copyBytes);
    }
    return Math.max(0, sumBytes - allowedBytes);
  }
}
