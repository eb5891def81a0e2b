/**
 * What a node needs from outside: sockets, files, clocks and chance. `src/platform/deno` takes them from this machine
 * and `src/platform/virtual` simulates them. The same tests check both against the comments here.
 *
 * No call here waits. Whatever takes time reports its result by a later call, and never before the function that began
 * it has returned. So a node does everything in turns, and the order of the calls decides all that happens. This makes
 * a simulated run repeatable.
 *
 * @module
 */
import type { CertifiedName } from "../../packraft/mod.ts";
import type { FileSystem } from "../storage/mod.ts";

/** The clock and the timers of a process. */
export interface Timers {
  /** A time in milliseconds that never goes back. It may stand still while the machine sleeps. */
  now(): number;
  /** Calls `run` once after `delayMs`, or a little later. The returned function cancels that. */
  after(delayMs: number, run: () => void): () => void;
  /** Calls `run` after everything that has arrived by now was handed over. */
  soon(run: () => void): void;
}

/** Receives the events of a connection. None comes after `ended` or `close`. */
export interface StreamUser {
  /** This many bytes have come into the offered buffer. Null: the other side will send no more. */
  came(byteCount: number | null): void;
  /**
   * The other side has taken a part of the present write. At 0 the write is over: its bytes may be changed, and the
   * next write may begin.
   */
  taken(bytesLeft: number): void;
  /** The connection has broken and is closed. */
  ended(reason: Error): void;
}

/** What the other side of an encrypted connection has proved with a certificate. */
export interface Proof {
  /** The name in the certificate. Undefined if the other side has shown none that is valid here. */
  readonly name: CertifiedName | undefined;
  /** What is wrong with the certificate, in words that continue "refused: "; "" if it has a name. */
  readonly problem: string;
}

/** An open connection. */
export interface ByteStream {
  /** Undefined if the connection is not encrypted. */
  readonly proof?: Proof | undefined;
  /** The address of the other side, without a port, and then that of this side. */
  readonly remoteHost: string;
  readonly localHost: string;
  /** Whether the other side is this very process. */
  readonly isOwnProcess?: boolean;
  /** Sets the receiver of the events. Call this before anything else. */
  begin(user: StreamUser): void;
  /**
   * Offers a buffer for the next bytes. Only one read may be under way. If nobody reads, the other side has to slow
   * down.
   */
  read(buffer: Uint8Array): void;
  /**
   * Writes all of `bytes`. Only one write may be under way. Before this returns, the system has what it takes at once.
   * When all is taken, the writer may use their memory again.
   */
  write(bytes: Uint8Array): void;
  /** Closes the connection, whatever is under way. A second call does nothing. */
  close(): void;
}

/** An open port. */
export interface Port {
  /** Hands over every new connection. Calls `failed` when one cannot be accepted. */
  begin(serve: (stream: ByteStream) => void, failed: (failure: AcceptFailure) => void): void;
  /** Takes no more connections. Calls `freed` when another process can open the port. */
  close(freed: () => void): void;
}

export interface AcceptFailure {
  readonly message: string;
  /** Whether the system lacks descriptors or memory for another connection. */
  readonly isShortage: boolean;
}

/** The ports of a node. */
export interface Ports {
  readonly peer: Port;
  readonly client: Port;
}

export interface Connecting {
  readonly opened: (stream: ByteStream) => void;
  readonly failed: (reason: Error) => void;
}

export interface Platform extends Timers {
  readonly files: FileSystem;
  /** The same as `now`, but it continues while the machine sleeps. */
  steadyNow(): number;
  /** The time of day, in whole milliseconds since 1970. It may be wrong, and somebody may set it. */
  wallNow(): number;
  /** A random number, evenly distributed in [0, 1). */
  random(): number;
  randomBytes(count: number): Uint8Array<ArrayBuffer>;
  /**
   * Connects to a host by name or address. Calls one of the two functions of `on`. The returned function cancels that.
   */
  connect(host: string, port: number, on: Connecting): () => void;
}
