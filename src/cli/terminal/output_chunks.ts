/**
 * Splits standard output into writes that are safe to retry.
 *
 * A Node or Go parent may have made the stream non-blocking, so that writes fail with EAGAIN when the reader
 * is slow. Deno line-buffers the stream, and reports the same error after a partial write, without a byte
 * count. Retrying such a write would duplicate output.
 *
 * EAGAIN is unambiguous for three kinds of write:
 *
 * | write                                    | consumed on EAGAIN                       |
 * | ---------------------------------------- | ---------------------------------------- |
 * | whole lines, up to the atomic write size | nothing: the write is atomic             |
 * | no newline, too large for the buffer     | nothing: it bypasses the buffer          |
 * | no newline, fits in the buffer           | everything, but the buffer needs a flush |
 *
 * `tests/cli/terminal/io_test.ts` verifies this against a real pipe, in case Deno changes.
 *
 * @module
 */
import { IS_WINDOWS } from "../../platform/operating_system.ts";

const NEWLINE = 0x0a;
const LINE_BUFFER_BYTES = 1024;
/** An empty write flushes the buffer. */
const FLUSH = new Uint8Array(0);

/** For less output than this, finding out what standard output is costs more than the small writes. */
const BULK_BYTES = 32 * 1024;

/**
 * The largest write to standard output that is safe to retry: PIPE_BUF, or one byte for a terminal, which
 * makes no atomicity guarantee.
 */
export function atomicWriteBytes(): number {
  if (Deno.stdout.isTerminal()) return 1;
  return Deno.build.os === "linux" ? 4096 : 512;
}

/**
 * Whether `totalBytes` are best written at once, which a file allows because it never fails with EAGAIN. Only
 * asynchronous writes are slow enough to be worth this check, which loads `node:fs`.
 */
export function isBulkForFile(totalBytes: number): boolean {
  if (totalBytes < BULK_BYTES || IS_WINDOWS || Deno.stdout.isTerminal()) return false;
  const info = process.getBuiltinModule("node:fs").fstatSync(1);
  return !info.isFIFO() && !info.isSocket();
}

/** Yields each chunk to write. Pass the number of bytes written to `next()`, or undefined on EAGAIN. */
export function* outputChunks(
  bytes: Uint8Array,
  atomicBytes: number,
): Generator<Uint8Array, void, number | undefined> {
  for (let rest = bytes; rest.length > 0;) {
    const linesBytes = rest.subarray(0, atomicBytes).lastIndexOf(NEWLINE) + 1;
    const newlineAt = rest.indexOf(NEWLINE);
    const chunk = rest.subarray(0, linesBytes || (newlineAt < 0 ? rest.length : newlineAt));
    let writtenBytes = yield chunk;
    if (writtenBytes === undefined && linesBytes === 0 && chunk.length < LINE_BUFFER_BYTES) {
      while ((yield FLUSH) === undefined);
      writtenBytes = chunk.length;
    }
    rest = rest.subarray(writtenBytes ?? 0);
  }
}
