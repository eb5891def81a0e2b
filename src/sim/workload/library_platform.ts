/**
 * A simulated process as the client library wants it: with promises.
 *
 * @module
 */
import type { ByteStream, ClientPlatform, ServerAddress } from "../../client/mod.ts";
import type { ByteStream as NodeStream } from "../../node/mod.ts";
import type { Process } from "../../platform/virtual/mod.ts";

export class VirtualClientPlatform implements ClientPlatform {
  readonly process: Process;
  /** Whether something was told that promises may wait for. */
  isTold = true;

  constructor(process: Process) {
    this.process = process;
  }

  now = () => this.process.now();
  random = () => this.process.random();

  after(delayMs: number, run: () => void): () => void {
    return this.process.after(delayMs, () => {
      this.isTold = true;
      run();
    });
  }

  connect({ host, port }: ServerAddress, signal: AbortSignal): Promise<ByteStream> {
    return new Promise((resolve, reject) => {
      const cancel = this.process.connect(host, port, {
        opened: (stream) => {
          this.isTold = true;
          resolve(new PromisedStream(stream, () => this.isTold = true));
        },
        failed: (error) => {
          this.isTold = true;
          reject(error);
        },
      });
      signal.addEventListener("abort", cancel);
    });
  }
}

/** A stream of the virtual platform as the client library wants it. */
class PromisedStream implements ByteStream {
  readonly #stream: NodeStream;
  #read = Promise.withResolvers<number | null>();
  #write = Promise.withResolvers<number>();
  #writtenBytes = 0;

  constructor(stream: NodeStream, told: () => void) {
    this.#stream = stream;
    stream.begin({
      came: (byteCount) => {
        told();
        this.#read.resolve(byteCount);
      },
      taken: () => {
        told();
        this.#write.resolve(this.#writtenBytes);
      },
      ended: (error) => {
        told();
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
