/**
 * Makes a socket of `node:net` out of a connection that Deno has accepted. Only such a socket can ask for the
 * certificate of a client.
 *
 * A server of `node:net` would accept them itself. But in Deno 2.9 it accepts nothing any more after one failure, such
 * as a lack of descriptors, and tells nobody: the node would be deaf until its restart. The handover is a part of Deno
 * that it does not document, and the tests of TLS notice if it changes. Its price is a second descriptor for each connection.
 *
 * @module
 */
import type { Socket, SocketConstructorOpts } from "node:net";
import { builtIn } from "../built_in_modules.ts";
import { ListenError } from "../net/listen.ts";
import { closeQuietly } from "../net/socket_stream.ts";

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
    throw new ListenError(
      `Deno ${Deno.version.deno} cannot accept connections with TLS as drafty does: use the one that README.md names`,
    );
  }
  return (connection) => {
    const handle = new binding.TCP(binding.constants.SOCKET);
    if (handle.openFromRid(ridOf(connection)) !== 0) {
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

/** The socket with TLS that a server has put over this one. The server itself shows it only after the handshake. */
export function tlsSocketOver(socket: Socket): Socket {
  return hiddenIn(Object(Reflect.get(socket, "_handle")), "ownerSymbol") ?? socket;
}

function ridOf(connection: Deno.TcpConn): number {
  return hiddenIn(connection, "Deno.internal.rid") ?? -1;
}

function hiddenIn<Value>(holder: object, name: string): Value | undefined {
  const key = Object.getOwnPropertySymbols(holder).find(({ description }) => description === name);
  return key === undefined ? undefined : Reflect.get(holder, key);
}
