/**
 * Standard error for a command that must never stand still. `drafty lock` shares the stream with its program, which may
 * have filled it. If a message waited for the reader, the lock would not be renewed, and the program not be ended.
 *
 * @module
 */
import type { CliIo } from "../../terminal/io.ts";

export class QueuedErrors implements AsyncDisposable {
  /** Its `err` returns at once. The messages keep their order. */
  readonly io: CliIo;
  #written = Promise.resolve();

  constructor(io: CliIo) {
    const write = (text: string) => io.printError?.(text) ?? io.err(text);
    this.io = { ...io, err: (text) => this.#written = this.#written.then(() => write(text)) };
  }

  /** Waits until all messages are written. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.#written;
  }
}
