/**
 * A connection of `node:net` or `node:tls` in the form that a node needs.
 *
 * @module
 */
import type { Socket } from "node:net";
import type { Traffic } from "../../../observability/metrics/mod.ts";
import { type ByteStream, type Proof, type StreamUser, UnreadBytes } from "../../../node/mod.ts";
import { setTlsReading } from "../workarounds/node_sockets.ts";

/** A longer write is made in parts, so that a slow reader does not count as stalled. */
const WRITE_BYTES = 256 * 1024;

export class NetStream implements ByteStream {
  readonly remoteHost: string;
  readonly localHost: string;
  readonly proof: Proof | undefined;
  readonly #socket: Socket;
  readonly #traffic: Traffic;
  #user: StreamUser | undefined;
  readonly #unread = new UnreadBytes();
  #isAtEnd = false;
  /** The buffer of the present read. */
  #buffer: Uint8Array | undefined;
  /** The part of the present write that has not been handed to the system. */
  #unwritten: Uint8Array = new Uint8Array();
  #isClosed = false;

  /** @param traffic counts the bytes, with those of other connections */
  constructor(socket: Socket, proof: Proof | undefined, traffic: Traffic) {
    this.#socket = socket;
    this.#traffic = traffic;
    this.proof = proof;
    this.remoteHost = hostOf(socket.remoteAddress);
    this.localHost = hostOf(socket.localAddress);
    socket.on("data", (bytes: Uint8Array) => this.#handle(bytes));
    socket.on("end", () => this.#end());
    socket.on("error", (error) => this.#break(error));
    socket.on("close", () => this.#break(new Error("the connection was closed")));
  }

  begin(user: StreamUser): void {
    this.#user = user;
  }

  read(buffer: Uint8Array): void {
    this.#buffer = buffer;
    if (this.#unread.length > 0 || this.#isAtEnd) queueMicrotask(this.#give);
    else if (this.#socket.isPaused()) this.#resume();
  }

  write(bytes: Uint8Array): void {
    this.#unwritten = bytes;
    this.#writeOn();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#user = undefined;
    this.#unread.clear();
    // What was written still leaves, and the other side learns that this is the end.
    if (this.#unwritten.length === 0) this.#socket.destroySoon();
    else this.#socket.destroy();
  }

  // ------------------------------------------------------------------------------------------- within

  #handle(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    this.#unread.push(bytes);
    if (this.#buffer === undefined) this.#pause();
    else this.#give();
  }

  #pause(): void {
    this.#socket.pause();
    setTlsReading(this.#socket, false);
  }

  #resume(): void {
    setTlsReading(this.#socket, true);
    this.#socket.resume();
  }

  #end(): void {
    this.#isAtEnd = true;
    setTlsReading(this.#socket, false); // Deno would keep all that follows the end of TLS
    this.#give();
  }

  #break(error: Error): void {
    const user = this.#user;
    this.close();
    user?.ended(error);
  }

  readonly #give = (): void => {
    const buffer = this.#buffer;
    if (buffer === undefined || this.#isClosed) return;
    const byteCount = this.#unread.readInto(buffer);
    if (byteCount === 0 && !this.#isAtEnd) return;
    this.#buffer = undefined;
    this.#traffic.receivedBytes += byteCount;
    this.#user?.came(byteCount === 0 ? null : byteCount);
  };

  readonly #writeOn = (): void => {
    const part = this.#unwritten.subarray(0, WRITE_BYTES);
    this.#socket.write(part, (error) => {
      if (error || this.#isClosed) return; // the socket reports the error itself
      this.#unwritten = this.#unwritten.subarray(part.length);
      this.#traffic.sentBytes += part.length;
      const bytesLeft = this.#unwritten.length;
      if (bytesLeft > 0) this.#writeOn();
      this.#user?.taken(bytesLeft);
    });
  };
}

/** The host without the prefix that a socket for both families puts before an IPv4 address. */
function hostOf(address = ""): string {
  return address.replace(/^::ffff:(?=[\d.]+$)/, "");
}
