/**
 * A simulated process as the client library wants it: with promises. A bug may change what goes over its connections.
 *
 * @module
 */
import { encodePacket, type Packet } from "../../packraft/mod.ts";
import type { ByteStream, ClientPlatform, ServerAddress } from "../client/mod.ts";
import type { ByteStream as NodeStream } from "../node/platform.ts";
import type { Process } from "../platform/virtual/process.ts";
import { packetsIn } from "./questions.ts";

/** A bug in the client, as it shows on the wire. */
export interface ClientBug {
  /** What is sent instead. */
  readonly request?: (packet: Packet) => Packet;
  /** The response that the client gets instead; `asked` names the request that it answers. */
  readonly response?: (packet: Packet, asked: string | undefined) => Packet;
}

export class VirtualClientPlatform implements ClientPlatform {
  readonly process: Process;
  readonly #bug: ClientBug;
  /** Whether something was told that promises may wait for. */
  isTold = true;

  constructor(process: Process, bug: ClientBug) {
    this.process = process;
    this.#bug = bug;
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
          resolve(new PromisedStream(stream, this.#bug, () => this.isTold = true));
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
  readonly #bug: ClientBug;
  #read = Promise.withResolvers<number | null>();
  #write = Promise.withResolvers<number>();
  #writtenBytes = 0;
  /** The types of all requests, by their transaction ids. */
  readonly #asked = new Map<string, string>();
  #buffer: Uint8Array = new Uint8Array();

  constructor(stream: NodeStream, bug: ClientBug, told: () => void) {
    this.#stream = stream;
    this.#bug = bug;
    stream.begin({
      came: (byteCount) => {
        told();
        this.#read.resolve(byteCount === null ? null : this.#changed(byteCount));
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
    this.#buffer = buffer;
    this.#stream.read(buffer);
    return this.#read.promise;
  }

  write(bytes: Uint8Array): Promise<number> {
    this.#write = Promise.withResolvers();
    this.#writtenBytes = bytes.length;
    this.#stream.write(changedFrames(bytes, (packet) => {
      if ("transactionId" in packet.envelope) {
        this.#asked.set(packet.envelope.transactionId, packet.message.type);
      }
      return this.#bug.request?.(packet) ?? packet;
    }));
    return this.#write.promise;
  }

  close(): void {
    this.#stream.close();
  }

  #changed(byteCount: number): number {
    const { response } = this.#bug;
    if (response === undefined) return byteCount;
    const changed = changedFrames(
      this.#buffer.slice(0, byteCount),
      (packet) =>
        response(
          packet,
          "transactionId" in packet.envelope ? this.#asked.get(packet.envelope.transactionId) : undefined,
        ),
    );
    this.#buffer.set(changed);
    return changed.length;
  }
}

/** Answers in a simulated world are short, and come whole. */
function changedFrames(bytes: Uint8Array, change: (packet: Packet) => Packet): Uint8Array {
  return new Uint8Array([...packetsIn(bytes)].flatMap((packet) => [...encodePacket(change(packet))]));
}
