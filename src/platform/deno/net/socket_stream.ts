/**
 * A TCP connection of Deno in the form that a node needs: with calls where Deno has promises.
 *
 * @module
 */
import type { Traffic } from "../../../observability/metrics/mod.ts";
import type { ByteStream, StreamUser } from "../../../node/mod.ts";

export class SocketStream implements ByteStream {
  readonly remoteHost: string;
  readonly localHost: string;
  readonly #connection: Deno.TcpConn;
  readonly #traffic: Traffic;
  #user: StreamUser | undefined;
  /** The present write, and how much of it the other side has taken. */
  #bytes: Uint8Array = new Uint8Array();
  #takenBytes = 0;

  /** @param traffic counts the bytes, with those of other connections */
  constructor(connection: Deno.TcpConn, traffic: Traffic = { receivedBytes: 0, sentBytes: 0 }) {
    this.#connection = connection;
    this.#traffic = traffic;
    this.remoteHost = hostOf(connection.remoteAddr);
    this.localHost = hostOf(connection.localAddr);
  }

  begin(user: StreamUser): void {
    this.#user = user;
  }

  read(buffer: Uint8Array): void {
    this.#connection.read(buffer).then(this.#onRead, this.#onError);
  }

  write(bytes: Uint8Array): void {
    this.#bytes = bytes;
    this.#takenBytes = 0;
    this.#connection.write(bytes).then(this.#onWritten, this.#onError);
  }

  close(): void {
    this.#user = undefined;
    closeQuietly(this.#connection);
  }

  readonly #onRead = (byteCount: number | null): void => {
    this.#traffic.receivedBytes += byteCount ?? 0;
    this.#user?.came(byteCount);
  };

  /**
   * One write may take only a part of the bytes. Each part is reported, so that a slow reader does not count as
   * stalled.
   */
  readonly #onWritten = (byteCount: number): void => {
    if (this.#user === undefined) return;
    this.#takenBytes += byteCount;
    this.#traffic.sentBytes += byteCount;
    const bytesLeft = this.#bytes.length - this.#takenBytes;
    if (bytesLeft > 0) {
      const rest = this.#bytes.subarray(this.#takenBytes);
      this.#connection.write(rest).then(this.#onWritten, this.#onError);
    }
    this.#user.taken(bytesLeft);
  };

  readonly #onError = (error: unknown): void => {
    if (!(error instanceof Error) || !isSocketError(error)) throw error;
    const user = this.#user;
    if (user === undefined) return; // it is closed, and to close it again would build another error
    this.close();
    user.ended(error);
  };
}

/** Closes a resource that may be closed already. */
export function closeQuietly(resource: { close(): void }): void {
  try {
    resource.close();
  } catch {
    // Its other user has closed it. It does not matter who was first.
  }
}

/**
 * Whether the other side, a sweep or the network ended the connection, and not a bug here. Errors of the system carry
 * their name as `code`, or only their number in the message, as EHOSTDOWN does. A list of names would lack one some day
 * (EHOSTUNREACH comes when a router says so), and that one would end the process.
 */
export function isSocketError(error: unknown): boolean {
  return error instanceof Deno.errors.BadResource || error instanceof Deno.errors.Interrupted ||
    error instanceof Deno.errors.UnexpectedEof ||
    (error instanceof Error && /\(os error \d+\)/.test(error.message)) ||
    (error instanceof Error && "code" in error && typeof error.code === "string" &&
      /^E[A-Z0-9]+$/.test(error.code));
}

/** The host without the prefix that a socket for both families puts before an IPv4 address. */
function hostOf({ hostname }: Deno.NetAddr): string {
  return hostname.replace(/^::ffff:(?=[\d.]+$)/, "");
}
