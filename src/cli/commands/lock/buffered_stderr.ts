/**
 * Non-blocking standard error for `drafty lock`. The child program shares the stream and may fill it. A
 * blocked write would prevent both renewing the lease and terminating the program.
 *
 * @module
 */
import type { CliIo } from "../../terminal/io.ts";

export class BufferedStderr implements AsyncDisposable {
  /** Its `err` queues messages in order and returns immediately. */
  readonly io: CliIo;
  #written = Promise.resolve();

  constructor(io: CliIo) {
    const write = (text: string) => io.printError?.(text) ?? io.err(text);
    this.io = { ...io, err: (text) => this.#written = this.#written.then(() => write(text)) };
  }

  /** Flushes the queue. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.#written;
  }
}
