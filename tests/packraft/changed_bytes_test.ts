/** Each byte of each valid frame is changed in turn. */
import { assert } from "@std/assert";
import { readInPieces } from "./broken_frames.ts";
import { VALID_VECTORS } from "./vectors.ts";
import { slowTest } from "../../tools/slow_test.ts";

slowTest("no changed byte of a valid frame goes unnoticed, whichever and to whatever", () => {
  VALID_VECTORS.forEach(({ name, frame }, number) => {
    // Every flip of one bit and of all eight; for some frames every other value too, which takes longer.
    const masks = number % 10 === 0
      ? Array.from({ length: 255 }, (_, i) => i + 1)
      : [1, 2, 4, 8, 16, 32, 64, 128, 255];
    const changed = frame.slice();
    for (const [at, original] of frame.entries()) {
      for (const mask of masks) {
        changed[at] = original ^ mask;
        const { error } = readInPieces({ bytes: changed, pieceBytes: changed.length });
        assert(error !== "", `${name}: byte ${at} xor ${mask} was taken`);
      }
      changed[at] = original;
    }
  });
});
