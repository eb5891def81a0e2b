/**
 * A port for TLS. It also takes connections without TLS and lets the node decide about them: a cluster that changes over
 * to TLS serves both for a while, and a node that refuses such a connection can say why. The first byte tells them
 * apart, because a TLS record of a handshake begins with 0x16.
 *
 * @module
 */
import type { Server, Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { Traffic } from "../../metrics/mod.ts";
import type { AcceptFailure, ByteStream, Proof } from "../../node/platform.ts";
import type { Credentials } from "./credentials.ts";
import type { CountingPort } from "./listen.ts";
import { NetStream } from "./net_stream.ts";
import type { TlsIdentity } from "./tls.ts";

/** Loaded with this file, which only a node with TLS needs: no command should wait for it. */
const { createServer } = await import("node:net");

const HANDSHAKE_BYTE = 0x16;
/** How long the other side may take for its first byte, and then for the handshake. */
const HANDSHAKE_LIMIT_MS = 5_000;
/** How many connections may be that far. For another one, the oldest of them is closed. */
const MAX_HANDSHAKES = 256;

interface Arriving {
  readonly socket: Socket;
  readonly cancelLimit: () => void;
}

/** Takes over ports that Deno has opened: its own listeners cannot ask for certificates. */
export async function openForTls(
  listeners: readonly Deno.TcpListener[],
  identity: TlsIdentity,
): Promise<TlsPort> {
  const servers: Server[] = [];
  for (const listener of listeners) {
    const { hostname, port } = listener.addr;
    listener.close();
    servers.push(await listen(hostname, port));
  }
  return new TlsPort(servers, identity);
}

function listen(host: string, port: number): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer({ noDelay: true, allowHalfOpen: true });
    server.once("error", reject);
    server.listen({ host, port }, () => {
      server.off("error", reject);
      resolve(server);
    });
  });
}

export class TlsPort implements CountingPort {
  readonly traffic: Traffic = { receivedBytes: 0, sentBytes: 0 };
  readonly #servers: readonly Server[];
  readonly #identity: TlsIdentity;
  /** Makes the handshakes, with the credentials `#madeOf`. It listens nowhere itself. */
  #handshakes: Server | undefined;
  #madeOf: Credentials | undefined;
  /** The connections whose handshake is not over, by the address of the other side. */
  readonly #arriving = new Map<string, Arriving>();
  /** The connections that came before the port had a user. */
  readonly #early: Socket[] = [];
  #serve: ((stream: ByteStream) => void) | undefined;
  #failed: (failure: AcceptFailure) => void = () => {};

  constructor(servers: readonly Server[], identity: TlsIdentity) {
    this.#servers = servers;
    this.#identity = identity;
    for (const server of servers) {
      server.on("connection", (socket) => {
        if (this.#serve === undefined) this.#early.push(socket);
        else this.#greet(socket);
      });
      server.on("error", ({ message }) => this.#failed({ message, isShortage: true }));
    }
  }

  begin(serve: (stream: ByteStream) => void, failed: (failure: AcceptFailure) => void): void {
    this.#serve = serve;
    this.#failed = failed;
    for (const socket of this.#early.splice(0)) this.#greet(socket);
  }

  close(freed: () => void = () => {}): void {
    // The callback of a server waits for its connections; the port is free before that.
    for (const server of this.#servers) server.close();
    for (const socket of this.#early.splice(0)) socket.destroy();
    for (const name of [...this.#arriving.keys()]) this.#drop(name);
    setTimeout(freed, 0);
  }

  /** Waits for the first byte. */
  #greet(socket: Socket): void {
    const name = nameOf(socket);
    const limit = setTimeout(() => this.#drop(name), HANDSHAKE_LIMIT_MS);
    this.#arriving.set(name, { socket, cancelLimit: () => clearTimeout(limit) });
    socket.on("error", () => this.#drop(name));
    socket.once("close", () => this.#drop(name));
    socket.once("readable", () => {
      const first: Uint8Array | null = socket.read();
      if (first === null) return this.#drop(name);
      socket.unshift(first);
      if (first[0] === HANDSHAKE_BYTE) this.#currentHandshakes().emit("connection", socket);
      else this.#hand(socket, undefined);
    });
    for (const oldest of this.#arriving.keys()) {
      if (this.#arriving.size <= MAX_HANDSHAKES) break;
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
