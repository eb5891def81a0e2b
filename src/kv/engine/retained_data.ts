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
  /**
   * The stores whose closed read views still retain entries. Writes to any store free those entries, because
   * these stores may be idle.
   */
  readonly reclaimable = new Set<Store>();

  /**
   * The approximate memory that open read views hold beyond an allowance. The allowance is the size of one
   * copy of the current data (`currentCopyBytes`) or of the largest store with an open view, whichever is
   * larger.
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
