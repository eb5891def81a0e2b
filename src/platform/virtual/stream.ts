/**
 * One end of a simulated connection.
 *
 * @module
 */
import { ByteArena } from "../../../packraft/mod.ts";
import { type ByteStream, type Proof, type StreamUser, UnreadBytes } from "../../node/mod.ts";
import type { Process } from "./process.ts";

/** Memory for what was written: writers use their buffers again. */
const ON_THEIR_WAY = new ByteArena();

/** Made once: an error with its stack costs as much as ten events. */
export const RESET = new Error("Connection reset by peer");

/** Carries what one end does to the other end. */
export interface Way {
  /** Takes the bytes. Nobody else uses them. */
  carry(bytes: Uint8Array): void;
  /** This end is closed. */
  closed(): void;
}

/** How many unread bytes the system keeps for a slow reader, and how many it accepts from the writer. */
const WINDOW_BYTES = 256 * 1024;

export class Stream implements ByteStream {
  readonly remoteHost: string;
  readonly localHost: string;
  readonly proof: Proof | undefined;
  /** Set once both ends exist. */
  way: Way | undefined;
  other: Stream | undefined;
  /** Whether the speed of the reader at the other end limits writes at this end. */
  isPaced = false;
  /** Whether bytes on their way from here still count when they arrive. */
  isWanted: () => boolean = () => true;
  readonly process: Process;
  #user: StreamUser | undefined;
  #isOpen = true;
  /** The buffer of the present read. */
  #buffer: Uint8Array | undefined;
  readonly #unread = new UnreadBytes();
  /** The other side has closed. */
  #isAtEnd = false;
  /** Whether a part of the present write has not been taken. */
  #isWriting = false;
  #writtenBytes = 0;
  #readBytes = 0;

  /** @param other the process at the other end, if there is one */
  constructor(process: Process, other: Process | undefined) {
    this.process = process;
    this.localHost = process.name;
    this.remoteHost = other?.name ?? "";
    this.proof = other?.proof;
  }

  get isOpen(): boolean {
    return this.#isOpen && this.process.isAlive;
  }

  // ---------------------------------------------------------------------------------------- as a stream

  begin(user: StreamUser): void {
    this.#user = user;
  }

  read(buffer: Uint8Array): void {
    this.#buffer = buffer;
    if (this.#unread.length > 0 || this.#isAtEnd) this.process.soon(() => this.#give());
  }

  write(bytes: Uint8Array): void {
    this.way?.carry(ON_THEIR_WAY.copy(bytes));
    this.#isWriting = true;
    this.#writtenBytes += bytes.length;
    this.process.soon(this.#maybeEndWrite);
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#user = undefined;
    this.#unread.clear();
    this.way?.closed();
  }

  // ------------------------------------------------------------------------------- what the network does

  /** Bytes have come. The process takes them in its next turn. */
  arrive(bytes: Uint8Array): void {
    if (!this.#isOpen) return;
    const buffer = this.#buffer;
    if (buffer !== undefined && this.#unread.length === 0 && bytes.length <= buffer.length) {
      // Nearly always: the reader waits, and has room for all of it.
      buffer.set(bytes);
      return this.#gave(bytes.length);
    }
    this.#unread.push(bytes);
    this.#give();
  }

  /** The other side has closed. */
  end(): void {
    this.#isAtEnd = true;
    this.#give();
    if (this.isPaced) this.#maybeEndWrite();
  }

  /** The connection breaks. */
  break(reason: Error): void {
    if (!this.#isOpen) return;
    const user = this.#user;
    this.close();
    user?.ended(reason);
  }

  // ------------------------------------------------------------------------------------------- within

  #give(): void {
    const buffer = this.#buffer;
    if (buffer === undefined || !this.#isOpen) return;
    if (this.#unread.length === 0) {
      if (!this.#isAtEnd) return;
      this.#buffer = undefined;
      return this.#user?.came(null);
    }
    this.#gave(this.#unread.readInto(buffer));
  }

  #gave(byteCount: number): void {
    this.#readBytes += byteCount;
    this.#buffer = undefined;
    this.other?.wasRead();
    this.#user?.came(byteCount);
  }

  /** The other side has read something, so there may be room for the present write. */
  wasRead(): void {
    if (this.#isWriting) this.process.handle(this.#maybeEndWrite);
  }

  readonly #maybeEndWrite = (): void => {
    if (!this.#isWriting || !this.#isOpen) return;
    const { other } = this;
    if (this.isPaced && other !== undefined && this.#writtenBytes - other.#readBytes > WINDOW_BYTES) {
      if (this.#isAtEnd) this.break(RESET); // nobody will read the rest
      return;
    }
    this.#isWriting = false;
    this.#user?.taken(0);
  };
}
