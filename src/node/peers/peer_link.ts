/**
 * Sends messages to one peer: connect, send, close. The connection stays open while messages follow each other, and
 * closes after a time without any (the linger). Else each message would cost a connection, and would block a port for a
 * minute.
 *
 * A connection holds no state, so any message may use a new one. The link opens a new one when the peer has closed the
 * old one or has been silent for a while. After a network was cut, old connections look open, but the system retries on
 * them ever more rarely. When the network is mended, a new connection works at once.
 *
 * On an open connection, the socket gets the message before `send` returns. The peer can then work on it while this
 * node continues its turn, which may mean that it waits for its disk.
 *
 * A link never makes its caller wait. It drops what it cannot deliver, which Raft allows. Each peer has a queue of its
 * own with a limit, so a dead or slow peer does not affect the others.
 *
 * @module
 */
import { ByteWriter, PacketReader } from "../../../packraft/mod.ts";
import type { ByteStream, Platform, StreamUser } from "../platform.ts";

/**
 * An open connection is renewed after this many `stallMs`, when nothing was sent for a moment. Its host name may lead
 * elsewhere by now, or to two machines, and only a new connection shows such a mistake.
 */
const STALLS_PER_CONNECTION = 5;
/** The same with TLS. A handshake is dear, and the certificate shows who is there, wherever a name leads. */
const STALLS_PER_TLS_CONNECTION = 60;
const QUIET_MS = 20;
/** A peer sends nothing here but the reason why it refuses the connection. */
const MAX_REFUSAL_BYTES = 1024;
/** A buffer that a burst has made larger than this is not used again. */
const KEPT_BUFFER_BYTES = 4 * 1024 * 1024;

/** The limits and times of a link. */
export interface PeerLinkOptions {
  readonly host: string;
  readonly port: number;
  readonly platform: Pick<Platform, "now" | "after" | "connect">;
  /** How long an open connection waits for another message, in ms. 0 makes the link strictly one-shot. */
  readonly lingerMs: number;
  /**
   * In ms. The link gives up a connection if connecting takes longer, or if the peer takes nothing or says nothing for
   * so long.
   */
  readonly stallMs: number;
  readonly maxQueuedBytes: number;
  /** Why the node at the other end is not the one that the messages are for; undefined if it is. */
  readonly problemOf?: (stream: ByteStream) => string | undefined;
  /**
   * Called when messages are lost: with the reason, and the greatest number that can be lost. Some messages of a failed
   * write may have arrived.
   */
  readonly onLoss: (reason: string, messageCount: number) => void;
}

export class PeerLink implements StreamUser {
  readonly #options: PeerLinkOptions;
  /** The frames that wait, and how many they are. */
  #queue = new ByteWriter();
  #queuedCount = 0;
  /** The bytes of the present write. The two buffers take turns, so a message needs no new memory. */
  #leaving = new ByteWriter();
  #isClosed = false;
  #stream: ByteStream | undefined;
  /** Cancels the present attempt to connect; undefined if there is none. */
  #endConnecting: (() => void) | undefined;
  /** The number of messages in the present write. */
  #inWrite = 0;
  /** When the last write ended, or when the peer took a part of the present one. */
  #activeMs = 0;
  /** When the peer last sent something on any connection, or when this connection was opened. */
  #heardMs = 0;
  #openedMs = 0;
  #cancelWatch: (() => void) | undefined;
  readonly #refusal: Uint8Array;

  constructor(options: PeerLinkOptions) {
    this.#options = options;
    this.#refusal = new Uint8Array(options.lingerMs > 0 ? MAX_REFUSAL_BYTES : 0);
  }

  /** Sends a frame, or drops it. The caller never learns which. The frame is copied before this returns. */
  send(frame: Uint8Array): void {
    if (this.#isClosed) return;
    if (this.#queue.length + frame.length > this.#options.maxQueuedBytes) {
      this.#options.onLoss(`${this.#queue.length} B wait to be sent already`, 1);
      return;
    }
    this.#queue.raw(frame);
    this.#queuedCount++;
    if (this.#inWrite > 0) return;
    if (this.#stream !== undefined && this.#isOutdated()) this.#disconnect();
    if (this.#stream !== undefined) this.#write(this.#stream);
    else if (this.#endConnecting === undefined) this.#connect();
  }

  /** Whether a new connection would be better than the present one. */
  #isOutdated(): boolean {
    const nowMs = this.#options.platform.now();
    const { stallMs } = this.#options;
    if (nowMs - this.#heardMs > stallMs) return true;
    // Not while messages follow each other: the peer refuses a message that another has overtaken.
    const stalls = this.#stream?.proof === undefined ? STALLS_PER_CONNECTION : STALLS_PER_TLS_CONNECTION;
    return nowMs - this.#openedMs > stallMs * stalls && nowMs - this.#activeMs > QUIET_MS;
  }

  /** The peer has sent something, so it is alive and reachable. */
  heard(): void {
    this.#heardMs = this.#options.platform.now();
  }

  /** Whether a connection is open, and how much waits. */
  report(): { isOpen: boolean; messageCount: number; bytes: number } {
    return {
      isOpen: this.#stream !== undefined,
      messageCount: this.#queuedCount + this.#inWrite,
      bytes: this.#queue.length,
    };
  }

  /** Drops the queue, and closes the connection or stops connecting. */
  close(): void {
    this.#isClosed = true;
    this.#dropQueue();
    this.#endConnecting?.();
    this.#disconnect();
  }

  // ------------------------------------------------------------------------------------------- within

  #connect(): void {
    const { platform, host, port, stallMs } = this.#options;
    const end = () => {
      cancelLimit();
      this.#endConnecting = undefined;
    };
    const cancelLimit = platform.after(stallMs, () => {
      this.#endConnecting?.();
      this.#lose(`no connection within ${stallMs} ms`);
    });
    const cancel = platform.connect(host, port, {
      opened: (stream) => {
        end();
        this.#opened(stream);
      },
      failed: (reason) => {
        end();
        this.#lose(reason.message);
      },
    });
    this.#endConnecting = () => {
      end();
      cancel();
    };
  }

  #opened(stream: ByteStream): void {
    this.#stream = stream;
    this.#heardMs = this.#openedMs = this.#options.platform.now();
    stream.begin(this);
    const problem = this.#options.problemOf?.(stream);
    if (problem !== undefined) return this.#lose(`refused: ${problem}`);
    // Without a read, this node would not notice that the peer has closed the connection, and would lose the next
    // write.
    if (this.#options.lingerMs > 0) stream.read(this.#refusal);
    this.#write(stream);
  }

  /** Writes the queue, with what is added meanwhile. Then the connection lingers. */
  #write(stream: ByteStream): void {
    if (this.#queuedCount === 0) return;
    const frames = this.#queue;
    this.#queue = this.#leaving;
    this.#leaving = frames;
    this.#activeMs = this.#options.platform.now();
    this.#inWrite = this.#queuedCount;
    this.#queuedCount = 0;
    this.#watch();
    stream.write(frames.view());
  }

  taken(bytesLeft: number): void {
    this.#activeMs = this.#options.platform.now();
    if (bytesLeft > 0) return;
    this.#inWrite = 0;
    this.#leaving = emptied(this.#leaving);
    if (this.#queuedCount > 0 && this.#stream !== undefined) this.#write(this.#stream);
    else if (this.#options.lingerMs === 0) this.#disconnect();
  }

  /** The peer has closed the connection, or has said why it refuses it. */
  came(byteCount: number | null): void {
    if (byteCount !== null) this.#lose(reasonIn(this.#refusal.subarray(0, byteCount)));
    else if (this.#inWrite === 0) this.#disconnect();
    else this.#lose("closed the connection");
  }

  ended(reason: Error): void {
    if (this.#inWrite === 0) this.#disconnect();
    else this.#lose(reason.message);
  }

  /** The connection has failed, and the messages on it are lost. */
  #lose(reason: string): void {
    // When a refusal comes, the write before it may be over.
    const lostCount = Math.max(1, this.#queuedCount + this.#inWrite);
    this.#dropQueue();
    this.#disconnect();
    if (!this.#isClosed) this.#options.onLoss(reason, lostCount);
  }

  #disconnect(): void {
    this.#cancelWatch?.();
    this.#cancelWatch = undefined;
    if (this.#inWrite > 0) this.#leaving = new ByteWriter(); // the stream may still read the old one
    this.#inWrite = 0;
    this.#stream?.close();
    this.#stream = undefined;
  }

  /**
   * Watches for the end of the linger and for stalls, with one timer that renews itself. A timer for each message would
   * cost as much as to send the message.
   */
  #watch(): void {
    if (this.#cancelWatch !== undefined) return;
    const { lingerMs, stallMs, platform } = this.#options;
    const quietMs = platform.now() - this.#activeMs;
    const leftMs = this.#inWrite > 0 || lingerMs === 0 ? stallMs - quietMs : lingerMs - quietMs;
    // At the latest when a linger would end that begins with the end of the present write.
    const delayMs = lingerMs === 0 ? leftMs : Math.min(leftMs, lingerMs);
    this.#cancelWatch = platform.after(Math.max(1, delayMs), () => {
      this.#cancelWatch = undefined;
      if (this.#stream === undefined) return;
      const nowQuietMs = platform.now() - this.#activeMs;
      if (this.#inWrite > 0 && nowQuietMs >= stallMs) this.#lose(`took no bytes for ${stallMs} ms`);
      else if (this.#inWrite === 0 && nowQuietMs >= lingerMs) this.#disconnect();
      else this.#watch();
    });
  }

  #dropQueue(): void {
    this.#queue = emptied(this.#queue);
    this.#queuedCount = 0;
  }
}

function emptied(writer: ByteWriter): ByteWriter {
  if (writer.length > KEPT_BUFFER_BYTES) return new ByteWriter();
  writer.reset();
  return writer;
}

/** The reason in a refusal. */
function reasonIn(bytes: Uint8Array): string {
  const reader = new PacketReader({ families: ["response"], copiesPackets: true });
  try {
    reader.push(bytes);
    const message = reader.next()?.message;
    if (message?.type === "ErrorResponse") return message.message;
  } catch {
    // Not even a node.
  } finally {
    reader.close();
  }
  return "answered, which no node does: is that the port for peers?";
}
