/**
 * Adapts a simulated process to the client library's promise-based platform interface.
 *
 * @module
 */
import type { ByteStream, ClientPlatform, ServerAddress } from "../../src/client/mod.ts";
import type { ByteStream as NodeStream } from "../../src/runtime/mod.ts";
import type { Process } from "../platform/mod.ts";

/**
 * Upper bound on the length of the promise chain between an event and the client's reaction, in microtask
 * ticks.
 */
const MAX_PROMISE_DEPTH = 100;

export class VirtualClientPlatform implements ClientPlatform {
  readonly process: Process;
  /** Set when an event may have resolved a promise. */
  hasPendingEvents = true;

  constructor(process: Process) {
    this.process = process;
  }

  /** Drains pending microtasks, using a fixed number of ticks for determinism. */
  async settle(): Promise<void> {
    while (this.hasPendingEvents) {
      this.hasPendingEvents = false;
      for (let i = 0; i < MAX_PROMISE_DEPTH; i++) await undefined;
      this.process.handle(() => {});
    }
  }

  now = () => this.process.now();
  random = () => this.process.random();
  randomBytes = (count: number) => this.process.randomBytes(count);

  after(delayMs: number, run: () => void): () => void {
    return this.process.after(delayMs, () => {
      this.hasPendingEvents = true;
      run();
    });
  }

  connect({ host, port }: ServerAddress, signal: AbortSignal): Promise<ByteStream> {
    return new Promise((resolve, reject) => {
      const cancel = this.process.connect(host, port, {
        onConnect: (stream) => {
          this.hasPendingEvents = true;
          resolve(new PromisedStream(stream, () => this.hasPendingEvents = true));
        },
        onError: (error) => {
          this.hasPendingEvents = true;
          reject(error);
        },
      });
      signal.addEventListener("abort", cancel);
    });
  }
}

/** Adapts a callback-based virtual stream to promises. */
class PromisedStream implements ByteStream {
  readonly #stream: NodeStream;
  #read = Promise.withResolvers<number | null>();
  #write = Promise.withResolvers<number>();
  #writtenBytes = 0;

  constructor(stream: NodeStream, onEvent: () => void) {
    this.#stream = stream;
    stream.start({
      onRead: (byteCount) => {
        onEvent();
        this.#read.resolve(byteCount);
      },
      onWritten: (bytesLeft) => {
        if (bytesLeft > 0) return;
        onEvent();
        this.#write.resolve(this.#writtenBytes);
      },
      onError: (error) => {
        onEvent();
        for (const { promise, reject } of [this.#read, this.#write]) {
          promise.catch(() => {});
          reject(error);
        }
      },
    });
  }

  read(buffer: Uint8Array): Promise<number | null> {
    this.#read = Promise.withResolvers();
    this.#stream.read(buffer);
    return this.#read.promise;
  }

  write(bytes: Uint8Array): Promise<number> {
    this.#write = Promise.withResolvers();
    this.#writtenBytes = bytes.length;
    this.#stream.write(bytes);
    return this.#write.promise;
  }

  close(): void {
    this.#stream.close();
  }
}
