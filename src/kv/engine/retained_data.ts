/**
 * What captures keep, in all stores of a machine together. A store that was dropped, or replaced by a snapshot, lives on
 * as long as somebody reads it. So this outlasts both: else each slow reader could keep a database that nobody counts.
 *
 * @module
 */
import type { CapturedBytes } from "./read_views.ts";

export class OldData<Store extends { readonly capturedBytes: CapturedBytes }> {
  /** The stores that have captures. */
  readonly captured = new Set<Store>();
  /** Those that have something left to free. Any write frees some of it, because they may get no more writes. */
  readonly untidy = new Set<Store>();

  /** About how much captures hold beyond one copy: of all present data, or of the largest store that they show. */
  surplusBytes(presentCopyBytes = 0): number {
    let [sumBytes, allowedBytes] = [0, presentCopyBytes];
    for (const { capturedBytes: { heldBytes, copyBytes } } of this.captured) {
      sumBytes += heldBytes;
      allowedBytes = Math.max(allowedBytes, copyBytes);
    }
    return Math.max(0, sumBytes - allowedBytes);
  }
}
