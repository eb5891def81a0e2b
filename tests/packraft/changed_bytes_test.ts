/** Corrupts every byte of every valid frame. */
import { assert } from "@std/assert";
import { readInChunks } from "./corrupt_frames.ts";
import { VALID_VECTORS } from "../support/packraft/vectors.ts";
import { slowTest } from "../support/slow.ts";

slowTest("any single-byte corruption of a valid frame is detected", () => {
  VALID_VECTORS.forEach(({ name, frame }, number) => {
    // Flip each bit and all eight. Trying every value is slow, so do that only for every tenth frame.
    const masks = number % 10 === 0
      ? Array.from({ length: 255 }, (_, i) => i + 1)
      : [1, 2, 4, 8, 16, 32, 64, 128, 255];
    const changed = frame.slice();
    for (const [at, original] of frame.entries()) {
      for (const mask of masks) {
        changed[at] = original ^ mask;
        const { error } = readInChunks({ bytes: changed, chunkBytes: changed.length });
        assert(error !== "", `${name}: byte ${at} xor ${mask} was accepted`);
      }
      changed[at] = original;
    }
  });
});
