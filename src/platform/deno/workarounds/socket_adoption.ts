/**
 * Wraps a connection accepted by Deno in a `node:net` socket, the only kind that can request a client certificate.
 *
 * A `node:net` server is not an option: in Deno 2.9 it silently stops accepting after one failure such as EMFILE. This
 * relies on the undocumented `tcp_wrap` binding and two private symbols, and costs a second file descriptor per connection.
 *
 * @module
 */
import type { Socket, SocketConstructorOpts } from "node:net";
import { builtIn } from "../built_in_modules.ts";
import { ListenError } from "../net/listen.ts";
import { closeQuietly } from "../net/socket_stream.ts";
import { TESTED_DENO } from "../deno_version.ts";
import { getHandle } from "./node_sockets.ts";

interface TcpBinding {
  readonly constants: { readonly SOCKET: number };
  readonly TCP: new (kind: number) => {
    /** Copies the descriptor of the connection. Returns 0, or -1 if the system has none left. */
    openFromRid(rid: number): number;
    close(): void;
  };
}

/**
 * Returns the function that hands a connection over. That closes the connection and throws if it cannot.
 *
 * @throws {ListenError} if this Deno cannot do it
 */
export function socketMaker(): (connection: Deno.TcpConn) => Socket {
  const net = builtIn("node:net") as typeof import("node:net");
  const binding: TcpBinding | undefined = Reflect.get(Object(builtIn("node:process")), "binding")?.(
    "tcp_wrap",
  );
  if (typeof binding?.TCP?.prototype?.openFromRid !== "function") {
    throw unsupported("openFromRid");
  }
  return (connection) => {
    const rid = hiddenIn<number>(connection, "Deno.internal.rid");
    if (rid === undefined) {
      closeQuietly(connection);
      throw unsupported("Deno.internal.rid");
    }
    const handle = new binding.TCP(binding.constants.SOCKET);
    if (handle.openFromRid(rid) !== 0) {
      handle.close();
      closeQuietly(connection);
      throw Object.assign(new Error("no second descriptor for a connection with TLS"), { code: "EMFILE" });
    }
    const socket = new net.Socket({ handle, allowHalfOpen: true } as SocketConstructorOpts);
    // Not before: to close the original ends the sending side of the copy too.
    socket.once("close", () => closeQuietly(connection));
    return socket.setNoDelay(true);
  };
}

/**
 * The first byte of a socket that is readable; undefined if it has ended without one. The socket keeps all that came.
 *
 * It keeps that as one piece. Deno 2.9 gives TLS piece after piece, also when the first has ended the handshake. That
 * throws where nobody can catch it, so anybody could end the process.
 */
export function firstByteOf(socket: Socket): number | undefined {
  const bytes: Uint8Array | null = socket.read(socket.readableLength);
  if (bytes === null) return undefined;
  socket.unshift(bytes);
  return bytes[0];
}

/**
 * The TLS socket that a server has wrapped around `socket`; the public API exposes it only after the handshake.
 * Falls back to `socket` itself, for which `limitTlsIntake` emits a warning.
 */
export function tlsSocketOver(socket: Socket): Socket {
  return hiddenIn(getHandle(socket), "ownerSymbol") ?? socket;
}

function unsupported(internal: string): ListenError {
  return new ListenError(
    `cannot accept TLS connections: Deno ${Deno.version.deno} lacks the internal ${internal}; use Deno ${TESTED_DENO}`,
  );
}

function hiddenIn<Value>(holder: object, name: string): Value | undefined {
  const key = Object.getOwnPropertySymbols(holder).find(({ description }) => description === name);
  return key === undefined ? undefined : Reflect.get(holder, key);
}
