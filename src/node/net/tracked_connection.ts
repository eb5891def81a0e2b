/**
 * What a node notes about a connection, so that it can close those that only take up room.
 *
 * @module
 */
import type { ByteStream } from "../platform.ts";

type ClosableStream = Pick<ByteStream, "remoteHost" | "close">;

/** A connection as the table sees it. */
export class TrackedConnection<Stream extends ClosableStream = ClosableStream> {
  readonly luid: string;
  readonly stream: Stream;
  readonly #now: () => number;
  /**
   * When the last bytes came or the last answer had left, whichever was later. Before either, the time of connecting.
   */
  heardMs: number;
  /** Since when an incomplete frame has waited for its rest, and how many of its bytes are there. */
  incomplete: { readonly sinceMs: number; bytes: number } | undefined;
  #hasSpoken = false;
  /** Since when the other side has taken nothing of the present write; undefined while there is no write. */
  untakenSinceMs: number | undefined;
  /** Since when the present write has been under way, whether or not the other side took some of it. */
  offeredSinceMs: number | undefined;
  /**
   * Called with the number of bytes by which the incomplete frame has grown or, if negative, shrunk. The table sets it,
   * and the next one too.
   */
  onGrowth: (bytes: number) => void = () => {};
  /** Called when the connection has spoken for the first time. */
  onFirstWord: () => void = () => {};
  /** Called once when the connection has been closed. The reader of the connection sets it. */
  onClose: () => void = () => {};
  #isClosed = false;

  constructor(luid: string, stream: Stream, now: () => number) {
    this.luid = luid;
    this.stream = stream;
    this.#now = now;
    this.heardMs = now();
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Closes the connection, whatever is under way. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.stream.close();
    this.onClose();
  }

  heard(isWhole: boolean, pendingBytes: number): void {
    const before = this.incomplete?.bytes ?? 0;
    this.heardMs = this.#now();
    if (isWhole) {
      this.incomplete = undefined;
      if (!this.#hasSpoken && this.isWelcome()) {
        this.#hasSpoken = true;
        this.onFirstWord();
      }
    }
    if (pendingBytes === 0) this.incomplete = undefined;
    else if (this.incomplete === undefined) this.incomplete = { sinceMs: this.heardMs, bytes: pendingBytes };
    else this.incomplete.bytes = pendingBytes;
    if (pendingBytes !== before) this.onGrowth(pendingBytes - before);
  }

  /** A write has begun. */
  offered(): void {
    this.offeredSinceMs = this.untakenSinceMs = this.#now();
  }

  /** The other side has taken a part of the write. */
  tookSome(): void {
    this.untakenSinceMs = this.#now();
  }

  /** The other side has taken all of the write. It is its turn now, and its silence counts from here. */
  tookAll(): void {
    this.offeredSinceMs = this.untakenSinceMs = undefined;
    this.heardMs = this.#now();
  }

  /**
   * Whether the connection has sent something whole, and was not refused for it. It may then be silent for longer, and
   * does not count as new.
   */
  get hasSpoken(): boolean {
    return this.#hasSpoken;
  }

  /** Whether what has come so far was accepted. */
  isWelcome(): boolean {
    return true;
  }

  /** Whether it has spoken, and has not shown who it is. Where there are too many connections, such go first. */
  isStranger(): boolean {
    return false;
  }

  /** Whether the connection waits for this node, and not the node for it. */
  isOwedAnAnswer(): boolean {
    return false;
  }
}
