/**
 * Terminates TLS on accepted connections for the HTTPS port.
 *
 * It uses `node:tls`, whose sockets can be closed at any time. A `Deno.listenTls` socket cannot be closed
 * during its handshake or while its final bytes are unread, so a client could hold it open indefinitely.
 *
 * @module
 */
import type { Server, Socket } from "node:net";
import { loadBuiltIn } from "../built_in_modules.ts";
import { createSocketAdopter, getTlsWrapper, peekFirstByte } from "../workarounds/socket_adoption.ts";
import { NetStream } from "./net_stream.ts";
import { limitTlsIntake } from "../workarounds/node_sockets.ts";

/** A PEM-encoded certificate and private key. */
export interface ServerCertificate {
  readonly cert: string;
  readonly key: string;
}

export class TlsAcceptor {
  readonly #adoptSocket = createSocketAdopter();
  /** Only performs handshakes; it never listens. */
  readonly #server: Server;

  /** @throws if the certificate cannot be used */
  constructor({ cert, key }: ServerCertificate, protocols: string[]) {
    const { createPrivateKey, X509Certificate } = loadBuiltIn("node:crypto") as typeof import("node:crypto");
    // Check now; the server would only fail later, on each handshake.
    if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
      throw new Error("tls.key does not match tls.cert");
    }
    const { createServer } = loadBuiltIn("node:tls") as typeof import("node:tls");
    // Disable Deno's handshake timeout, which would retain each failed handshake for two minutes.
    const options = { cert, key, ALPNProtocols: protocols, allowHalfOpen: true, handshakeTimeout: -1 };
    this.#server = createServer(options).on("tlsClientError", (_error, socket) => socket.destroy());
  }

  /** Closes the connection and throws if its file descriptor cannot be duplicated. */
  accept(connection: Deno.TcpConn): SecureSocket {
    return new SecureSocket(this.#adoptSocket(connection), connection.remoteAddr, this.#server);
  }
}

type Call = "handshake" | "read" | "write" | "end";

/** A TLS connection with a `Deno.Conn`-style API. At most one read and one write may be pending. */
export class SecureSocket {
  readonly remoteAddr: Deno.NetAddr;
  readonly #plain: Socket;
  readonly #server: Server;
  /** Pending calls. They reject when the connection closes or fails. */
  readonly #pending = new Map<Call, PromiseWithResolvers<number | null>>();
  #secure: Socket | undefined;
  #stream: NetStream | undefined;
  #writtenBytes = 0;
  #isClosed = false;

  constructor(plain: Socket, remoteAddr: Deno.NetAddr, server: Server) {
    this.#plain = plain;
    this.remoteAddr = remoteAddr;
    this.#server = server;
    this.#closeWith(plain);
  }

  handshake(): Promise<unknown> {
    const plain = this.#plain;
    // Allocate TLS state only once the first byte arrives.
    return this.#call("handshake", () =>
      plain.once("readable", () => {
        if (this.#isClosed || peekFirstByte(plain) === undefined) return this.close();
        this.#server.emit("connection", plain);
        const secure = this.#secure = getTlsWrapper(plain);
        limitTlsIntake(secure);
        this.#closeWith(secure);
        // Allow a half-close only after the handshake, when the client may be waiting for a response.
        secure.once("end", () => this.#stream === undefined && this.close());
        secure.once("secure", () => this.#onSecure(secure));
      }));
  }

  read(buffer: Uint8Array): Promise<number | null> {
    return this.#call("read", () => this.#stream?.read(buffer));
  }

  /** Resolves once the OS has accepted all bytes. */
  write(bytes: Uint8Array): Promise<number> {
    this.#writtenBytes = bytes.length;
    return this.#call("write", () => this.#stream?.write(bytes)).then(Number);
  }

  /** Resolves once the OS has accepted the close_notify alert. */
  async closeWrite(): Promise<void> {
    await this.#call("end", () => this.#secure?.end(() => this.#settle("end", null)));
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#secure?.destroy();
    this.#plain.destroy();
    for (const { reject } of this.#pending.values()) reject(closedError());
    this.#pending.clear();
  }

  #closeWith(socket: Socket): void {
    socket.on("error", () => this.close()).once("close", () => this.close());
  }

  #onSecure(secure: Socket): void {
    this.#stream = new NetStream(secure, undefined, { receivedBytes: 0, sentBytes: 0 });
    this.#stream.start({
      onRead: (byteCount) => this.#settle("read", byteCount),
      onWritten: (bytesLeft) => bytesLeft === 0 && this.#settle("write", this.#writtenBytes),
      onError: () => this.close(),
    });
    this.#settle("handshake", null);
  }

  #call(call: Call, start: () => void): Promise<number | null> {
    if (this.#isClosed) return Promise.reject(closedError());
    const result = Promise.withResolvers<number | null>();
    this.#pending.set(call, result);
    start();
    return result.promise;
  }

  #settle(call: Call, result: number | null): void {
    this.#pending.get(call)?.resolve(result);
    this.#pending.delete(call);
  }
}

function closedError(): Error {
  return new Deno.errors.BadResource("the connection was closed");
}
