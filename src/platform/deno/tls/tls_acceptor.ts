/**
 * Puts TLS over connections that Deno has accepted, for the port for HTTPS.
 *
 * A socket of `Deno.listenTls` cannot be closed during its handshake, nor while its client does not take the last bytes.
 * Deno keeps it until the other side goes on or hangs up. A socket of `node:tls` can be closed at any time.
 *
 * @module
 */
import type { Server, Socket } from "node:net";
import { builtIn } from "../built_in_modules.ts";
import { firstByteOf, socketMaker, tlsSocketOver } from "../workarounds/socket_adoption.ts";
import { NetStream } from "./net_stream.ts";
import { limitTlsIntake } from "../workarounds/node_sockets.ts";

/** A certificate and its key, in PEM. */
export interface ServerCertificate {
  readonly cert: string;
  readonly key: string;
}

export class TlsAcceptor {
  readonly #socketOf = socketMaker();
  /** Makes the handshakes. It listens nowhere itself. */
  readonly #server: Server;

  /** @throws if the certificate cannot be used */
  constructor({ cert, key }: ServerCertificate, protocols: string[]) {
    const { createPrivateKey, X509Certificate } = builtIn("node:crypto") as typeof import("node:crypto");
    // The server would notice that only in each handshake.
    if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
      throw new Error("tls.key is not the key of tls.cert");
    }
    const { createServer } = builtIn("node:tls") as typeof import("node:tls");
    // No time limit of Deno: its timer would keep each failed handshake in memory for two minutes.
    const options = { cert, key, ALPNProtocols: protocols, allowHalfOpen: true, handshakeTimeout: -1 };
    this.#server = createServer(options).on("tlsClientError", (_error, socket) => socket.destroy());
  }

  /** Closes the connection and throws if the system has no second descriptor for it. */
  accept(connection: Deno.TcpConn): SecureSocket {
    return new SecureSocket(this.#socketOf(connection), connection.remoteAddr, this.#server);
  }
}

type Call = "handshake" | "read" | "write" | "end";

/** A connection with TLS, with the calls of a socket of Deno. One read and one write may be under way. */
export class SecureSocket {
  readonly remoteAddr: Deno.NetAddr;
  readonly #plain: Socket;
  readonly #server: Server;
  /** The calls under way. They reject when the connection is closed or has broken. */
  readonly #waiting = new Map<Call, PromiseWithResolvers<number | null>>();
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
    // A silent connection gets no state of TLS.
    return this.#call("handshake", () =>
      plain.once("readable", () => {
        if (this.#isClosed || firstByteOf(plain) === undefined) return this.close();
        this.#server.emit("connection", plain);
        const secure = this.#secure = tlsSocketOver(plain);
        limitTlsIntake(secure);
        this.#closeWith(secure);
        // Deno would leave it half open. After the handshake that is right: the client may wait for its answer.
        secure.once("end", () => this.#stream === undefined && this.close());
        secure.once("secure", () => this.#begin(secure));
      }));
  }

  read(buffer: Uint8Array): Promise<number | null> {
    return this.#call("read", () => this.#stream?.read(buffer));
  }

  /** Resolves when the system has all bytes. */
  write(bytes: Uint8Array): Promise<number> {
    this.#writtenBytes = bytes.length;
    return this.#call("write", () => this.#stream?.write(bytes)).then(Number);
  }

  /** Resolves when the system has the goodbye of TLS. */
  async closeWrite(): Promise<void> {
    await this.#call("end", () => this.#secure?.end(() => this.#settle("end", null)));
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#secure?.destroy();
    this.#plain.destroy();
    for (const { reject } of this.#waiting.values()) reject(closedError());
    this.#waiting.clear();
  }

  #closeWith(socket: Socket): void {
    socket.on("error", () => this.close()).once("close", () => this.close());
  }

  #begin(secure: Socket): void {
    this.#stream = new NetStream(secure, undefined, { receivedBytes: 0, sentBytes: 0 });
    this.#stream.begin({
      came: (byteCount) => this.#settle("read", byteCount),
      taken: (bytesLeft) => bytesLeft === 0 && this.#settle("write", this.#writtenBytes),
      ended: () => this.close(),
    });
    this.#settle("handshake", null);
  }

  #call(call: Call, begin: () => void): Promise<number | null> {
    if (this.#isClosed) return Promise.reject(closedError());
    const result = Promise.withResolvers<number | null>();
    this.#waiting.set(call, result);
    begin();
    return result.promise;
  }

  #settle(call: Call, result: number | null): void {
    this.#waiting.get(call)?.resolve(result);
    this.#waiting.delete(call);
  }
}

function closedError(): Error {
  return new Deno.errors.BadResource("the connection was closed");
}
