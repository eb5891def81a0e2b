/**
 * A port for TLS. It also takes connections without TLS and lets the node decide about them: a cluster that changes over
 * to TLS serves both for a while, and a node that refuses such a connection can say why. The first byte tells them
 * apart, because a TLS record of a handshake begins with 0x16.
 *
 * @module
 */
import type { Server, Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { Traffic } from "../../../observability/metrics/mod.ts";
import type { AcceptFailure, ByteStream, Proof } from "../../../node/mod.ts";
import { acceptAll } from "../net/accepting_port.ts";
import type { Credentials } from "./credentials.ts";
import type { CountingPort } from "../net/listen.ts";
import { firstByteOf, socketMaker, tlsSocketOver } from "../workarounds/socket_adoption.ts";
import { NetStream } from "./net_stream.ts";
import { closeQuietly } from "../net/socket_stream.ts";
import type { TlsIdentity } from "./tls.ts";
import { limitTlsIntake } from "../workarounds/node_sockets.ts";

const HANDSHAKE_BYTE = 0x16;
/** How long the other side may take for its first byte, and then for the handshake. */
const HANDSHAKE_LIMIT_MS = 5_000;
/** How many connections may be that far. For another one, the oldest of them is closed. */
const MAX_HANDSHAKES = 256;

interface Arriving {
  readonly socket: Socket;
  readonly cancelLimit: () => void;
}

export class TlsPort implements CountingPort {
  readonly traffic: Traffic = { receivedBytes: 0, sentBytes: 0 };
  readonly #listeners: readonly Deno.TcpListener[];
  readonly #socketOf = socketMaker();
  readonly #identity: TlsIdentity;
  /** Makes the handshakes, with the credentials `#madeOf`. It listens nowhere itself. */
  #handshakes: Server | undefined;
  #madeOf: Credentials | undefined;
  /** The connections whose handshake is not over, by the address of the other side. */
  readonly #arriving = new Map<string, Arriving>();
  #ended: Promise<unknown> = Promise.resolve();
  #serve: ((stream: ByteStream) => void) | undefined;
  #failed: (failure: AcceptFailure) => void = () => {};

  constructor(listeners: readonly Deno.TcpListener[], identity: TlsIdentity) {
    this.#listeners = listeners;
    this.#identity = identity;
  }

  begin(serve: (stream: ByteStream) => void, failed: (failure: AcceptFailure) => void): void {
    this.#serve = serve;
    this.#failed = failed;
    const greet = (connection: Deno.TcpConn) => this.#greet(this.#socketOf(connection));
    const onFailure = (failure: AcceptFailure) => {
      // The node can close only the connections that it has got. A flood of silent ones is all still here.
      if (failure.isShortage) this.#dropOldest(this.#arriving.size >>> 1);
      failed(failure);
    };
    this.#ended = Promise.all(this.#listeners.map((listener) => acceptAll(listener, greet, onFailure)));
  }

  close(freed: () => void = () => {}): void {
    for (const listener of this.#listeners) closeQuietly(listener);
    const dropAll = () => this.#dropOldest(0);
    dropAll();
    void this.#ended.then(dropAll).then(freed); // one may have been accepted just before
  }

  /** Waits for the first byte. */
  #greet(socket: Socket): void {
    // It was reset before it was accepted, and has no name.
    if (socket.remoteAddress === undefined) return void socket.destroy();
    const name = nameOf(socket);
    // Nobody tells of a reset during a handshake. So one of this name may still be here, and no limit would reach it.
    this.#drop(name);
    const drop = () => {
      if (this.#arriving.get(name)?.socket === socket) this.#drop(name);
    };
    const limit = setTimeout(drop, HANDSHAKE_LIMIT_MS);
    this.#arriving.set(name, { socket, cancelLimit: () => clearTimeout(limit) });
    socket.on("error", drop);
    socket.once("close", drop);
    socket.once("readable", () => {
      const first = firstByteOf(socket);
      if (first === undefined) return drop();
      if (first !== HANDSHAKE_BYTE) return this.#hand(socket, undefined);
      this.#currentHandshakes().emit("connection", socket);
      limitTlsIntake(tlsSocketOver(socket));
    });
    this.#dropOldest(MAX_HANDSHAKES);
  }

  #dropOldest(keptCount: number): void {
    for (const oldest of this.#arriving.keys()) {
      if (this.#arriving.size <= keptCount) break;
      this.#drop(oldest);
    }
  }

  /** Gives a connection to the node. */
  #hand(socket: Socket, proof: Proof | undefined): void {
    const name = nameOf(socket);
    this.#arriving.get(name)?.cancelLimit();
    if (this.#arriving.delete(name)) this.#serve?.(new NetStream(socket, proof, this.traffic));
    else socket.destroy();
  }

  #drop(name: string): void {
    const arriving = this.#arriving.get(name);
    if (arriving === undefined) return;
    this.#arriving.delete(name);
    arriving.cancelLimit();
    arriving.socket.destroy();
  }

  #currentHandshakes(): Server {
    const { credentials } = this.#identity;
    if (this.#handshakes !== undefined && this.#madeOf === credentials) return this.#handshakes;
    const server = this.#identity.makeServer();
    server.on("secureConnection", (socket: TLSSocket) => this.#hand(socket, this.#identity.prove(socket)));
    server.on("tlsClientError", ({ message }: Error, socket: TLSSocket) => {
      this.#failed({ message: `the TLS handshake failed: ${message}`, isShortage: false });
      socket.destroy();
    });
    this.#madeOf = credentials;
    return this.#handshakes = server;
  }
}

function nameOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}
