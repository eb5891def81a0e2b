/**
 * Cuts what goes to standard output into writes that can be repeated safely.
 *
 * A parent in Node or Go may have made the stream "non-blocking". Then a write fails with "try again" while the reader
 * is slow. But Deno writes through a line buffer, and fails in the same way if it has taken a part and cannot flush the
 * buffer. It does not say how much it took. To repeat such a write prints that part twice.
 *
 * For three kinds of write it is known what "try again" means:
 *
 * | write                                       | was taken                                  |
 * | ------------------------------------------- | ------------------------------------------ |
 * | whole lines, no more than the system's atom | nothing: the system takes all or nothing   |
 * | no newline, and too long for the buffer     | nothing: it goes past the buffer           |
 * | no newline, and short                       | all; it is in the buffer, which must flush |
 *
 * `tests/cli/terminal/io_test.ts` holds this against a real pipe, in case a later Deno behaves otherwise.
 *
 * @module
 */

const NEWLINE = 0x0a;
const LINE_BUFFER_BYTES = 1024;
/** A write of nothing flushes the buffer. */
const FLUSH = new Uint8Array(0);

/** How much standard output takes at once or not at all. For pipes this is PIPE_BUF. A terminal promises nothing. */
export function outputAtomBytes(): number {
  if (Deno.stdout.isTerminal()) return 1;
  return Deno.build.os === "linux" ? 4096 : 512;
}

/** Yields each write. Pass back how many bytes it took, or undefined for "try again". */
export function* outputPieces(
  bytes: Uint8Array,
  atomBytes: number,
): Generator<Uint8Array, void, number | undefined> {
  for (let rest = bytes; rest.length > 0;) {
    const linesBytes = rest.subarray(0, atomBytes).lastIndexOf(NEWLINE) + 1;
    const newlineAt = rest.indexOf(NEWLINE);
    const piece = rest.subarray(0, linesBytes || (newlineAt < 0 ? rest.length : newlineAt));
    let takenBytes = yield piece;
    if (takenBytes === undefined && linesBytes === 0 && piece.length < LINE_BUFFER_BYTES) {
      while ((yield FLUSH) === undefined);
      takenBytes = piece.length;
    }
    rest = rest.subarray(takenBytes ?? 0);
  }
}
