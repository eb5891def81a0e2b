/**
 * A socket whose every step is up to the test, for partial writes and backpressure.
 *
 * @module
 */
import { assert } from "@std/assert";
import { ByteWriter, type Packet, PacketReader } from "../../packraft/mod.ts";
import type { ByteStream, StreamHandler } from "../../src/runtime/mod.ts";

/** For code whose timeouts are not under test. */
export const NO_TIMEOUTS = {
  now: () => 0,
  after: () => () => {},
  soon: (run: () => void) => queueMicrotask(run),
};

/** Bytes with a prime period, so that a repeated or skipped chunk shows. */
export function patternBytes(length: number, first = 0): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(length);
  for (let i = 0; i < Math.min(length, 251); i++) bytes[i] = first + i;
  for (let filled = 251; filled < length; filled *= 2) bytes.copyWithin(filled, 0, filled);
  return bytes;
}

/** Like the OS, it copies from the writer's buffer only as it accepts bytes. Overlapping calls fail the test. */
export class ManualStream implements ByteStream {
  readonly remoteHost = "127.0.0.1";
  readonly localHost = "127.0.0.1";
  isClosed = false;
  readonly #sent = new ByteWriter();
  #handler: StreamHandler | undefined;
  #buffer: Uint8Array | undefined;
  #unsent: Uint8Array | undefined;

  start(handler: StreamHandler): void {
    this.#handler = handler;
  }

  read(buffer: Uint8Array): void {
    assert(!this.isReading, "a read is already pending");
    this.#buffer = buffer;
  }

  write(bytes: Uint8Array): void {
    assert(!this.isWriting, "a write is already in flight");
    this.#unsent = bytes;
  }

  close(): void {
    this.isClosed = true;
    this.#handler = this.#buffer = this.#unsent = undefined;
  }

  get isReading(): boolean {
    return this.#buffer !== undefined;
  }

  get isWriting(): boolean {
    return this.#unsent !== undefined;
  }

  /** Accepts up to `maxBytes` of the write in flight, if there is one. */
  accept(maxBytes: number): void {
    if (this.#unsent === undefined) return;
    this.#sent.raw(this.#unsent.subarray(0, maxBytes));
    const rest = this.#unsent.subarray(maxBytes);
    this.#unsent = rest.length > 0 ? rest : undefined;
    this.#handler?.onWritten(rest.length);
  }

  /** Accepts writes in small steps until there is none. */
  drain(stepBytes = 7): void {
    while (this.isWriting) this.accept(stepBytes);
  }

  /** Completes the pending read, if there is one. Returns the bytes that were not read. */
  deliver(bytes: Uint8Array): Uint8Array {
    const buffer = this.#buffer;
    if (buffer === undefined || bytes.length === 0) return bytes;
    const count = Math.min(buffer.length, bytes.length);
    buffer.set(bytes.subarray(0, count));
    this.#buffer = undefined;
    this.#handler?.onRead(count);
    return bytes.subarray(count);
  }

  /** Completes the pending read, if there is one, with EOF. */
  end(): void {
    if (!this.isReading) return;
    this.#buffer = undefined;
    this.#handler?.onRead(null);
  }

  reset(): void {
    const handler = this.#handler;
    this.close();
    handler?.onError(new Error("connection reset"));
  }

  /** The bytes accepted since the last call. */
  takeBytes(): Uint8Array {
    return this.#sent.take();
  }

  /** Decodes `takeBytes()`. Throws if a frame is damaged or incomplete. */
  takePackets(): Packet[] {
    const reader = new PacketReader({ copiesPackets: true });
    reader.push(this.takeBytes());
    const packets: Packet[] = [];
    for (let packet = reader.next(); packet !== undefined; packet = reader.next()) packets.push(packet);
    reader.end();
    return packets;
  }
}
