/**
 * Limits what the other side can make Deno keep beneath a socket of `node:tls`.
 *
 * Deno 2.9 takes no more TLS records when an unfinished message of the handshake has filled their buffer. It tells
 * nobody, reads on, and keeps all that comes. Anybody could fill the memory in this way, during a handshake or after it.
 * Deno does not document the handle that is used here, and the tests of TLS notice if it changes.
 *
 * @module
 */

/** Twice the longest message that Deno takes in a handshake. A record with data has at most 17 KiB. */
const MAX_BYTES_WITHOUT_DATA = 128 * 1024;

interface TlsHandle {
  readonly _nativeTcpHandle?: unknown;
  /** Gets the bytes as they come from the network. */
  receive(bytes: Uint8Array): unknown;
  /** Counts what has been decrypted. */
  getBytesRead(): number;
}

/** Ends a connected socket when much comes that holds no data. Does nothing in other runtimes. */
export function limitTlsIntake(socket: { destroy(error: Error): unknown }): void {
  const handle: TlsHandle | null | undefined = Reflect.get(socket, "_handle");
  if (!handle?._nativeTcpHandle || typeof handle.receive !== "function") return;
  const receive = handle.receive.bind(handle);
  let withoutData = 0;
  handle.receive = (bytes) => {
    const before = handle.getBytesRead();
    const result = receive(bytes);
    withoutData = handle.getBytesRead() > before ? 0 : withoutData + bytes.length;
    if (withoutData > MAX_BYTES_WITHOUT_DATA) {
      const message = `it sent ${withoutData} bytes of TLS without any data, and the limit is ` +
        `${MAX_BYTES_WITHOUT_DATA}; find out who is at that address`;
      socket.destroy(Object.assign(new Error(message), { code: "EPROTO" }));
    }
    return result;
  };
}
