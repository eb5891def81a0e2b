/**
 * Connections to a node over every API, and a watch on each.
 *
 * @module
 */
import { assert } from "@std/assert";
import { once } from "node:events";
import { type AddressInfo, createConnection, createServer, type Socket } from "node:net";
import { type Client, connect } from "../../../src/client/public.ts";
import { ALL_KEYS, EtcdClient, type Json } from "../../support/api/etcd_client.ts";
import type { Credentials } from "./deployment.ts";

export interface Ports {
  readonly clientPort: number;
  readonly httpPort?: number | undefined;
}

/** Opens each connection on first use. */
export class Connections implements AsyncDisposable {
  readonly etcd: EtcdClient;
  readonly headers: Readonly<Record<string, string>>;
  readonly #credentials: Credentials;
  readonly #server: string;
  readonly #url: string;
  readonly #stack = new AsyncDisposableStack();
  #client: Promise<Client> | undefined;
  #kv: Promise<Deno.Kv> | undefined;
  #http: Deno.HttpClient | undefined;

  constructor({ clientPort, httpPort }: Ports, credentials: Credentials) {
    this.#credentials = credentials;
    this.headers = credentials.token === undefined ? {} : { authorization: `Bearer ${credentials.token}` };
    this.#server = `127.0.0.1:${clientPort}`;
    // At its advertised address, a node would direct KV Connect clients to a peer.
    this.#url = `https://localhost:${httpPort}`;
    this.etcd = this.#stack.use(new EtcdClient(`https://127.0.0.1:${httpPort}`, credentials.tls));
  }

  /** New connections with the same credentials. */
  to(ports: Ports): Connections {
    return new Connections(ports, this.#credentials);
  }

  client(): Promise<Client> {
    return this.#client ??= connect(this.#server, this.#credentials).then((client) =>
      this.#stack.use(client)
    );
  }

  kv(): Promise<Deno.Kv> {
    return this.#kv ??= Deno.openKv(this.#url).then((kv) => this.#stack.use(kv));
  }

  /** Rejects unless the status is 2xx. */
  async fetch(path: string, init?: RequestInit): Promise<Response> {
    const { ca, cert, key } = this.#credentials.tls;
    const client = this.#http ??= this.#stack.use(Deno.createHttpClient({ caCerts: [ca], cert, key }));
    const headers = { ...this.headers, ...init?.headers };
    const response = await fetch(this.#url + path, { ...init, headers, client });
    if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
    return response;
  }

  async text(path: string, init?: RequestInit): Promise<string> {
    return await (await this.fetch(path, init)).text();
  }

  async etcdJson(path: string, request: object): Promise<Json> {
    return JSON.parse(await this.text(`/v3/${path}`, { method: "POST", body: JSON.stringify(request) }));
  }

  async etcdGrpc(path: string, request: object): Promise<Json> {
    const response = await this.etcd.grpc(path, request, this.headers);
    assert(response?.header, `${path}: ${response?.message}`);
    return response;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync();
  }
}

/** Yields whenever changes arrive. Returning from it closes the watch. */
export type Watch = (node: Connections) => AsyncGenerator<unknown, void>;

const ETCD_WATCH = { create_request: { ...ALL_KEYS, prev_kv: true } };

export const WATCHES: Readonly<Record<string, Watch>> = {
  async *packraft(node) {
    const watcher = (await node.client()).watch({ prefix: "keys/" });
    try {
      yield* watcher;
    } finally {
      watcher.close();
    }
  },
  async *"KV Connect"(node) {
    // The random key prevents the node from sharing one subscription between watches.
    yield* (await node.kv()).watch([["watched"], [Math.random()]]);
  },
  "JSON API": (node) => readEvents(node.fetch("/v1/watch?prefix=keys/"), '"kind"'),
  async *"etcd gRPC"(node) {
    const stream = node.etcd.open("watch", node.headers);
    try {
      stream.send(ETCD_WATCH);
      for await (const { events, canceled } of stream.responses) {
        if (canceled) return;
        if (events) yield;
      }
    } finally {
      stream.cancel();
    }
  },
  "etcd JSON": (node) =>
    readEvents(node.fetch("/v3/watch", { method: "POST", body: JSON.stringify(ETCD_WATCH) }), '"events"'),
};

export async function* readEvents(
  response: Promise<Response>,
  marker: string,
): AsyncGenerator<unknown, void> {
  const decoder = new TextDecoder();
  for await (const chunk of (await response).body!) if (decoder.decode(chunk).includes(marker)) yield;
}

/** A TCP proxy that makes a well-behaved client look like one that hangs and then crashes. */
export async function startProxy(targetPort: number) {
  const sockets: Socket[] = [];
  const server = createServer((incoming) => {
    const outgoing = createConnection(targetPort, "127.0.0.1");
    for (const socket of [incoming, outgoing]) sockets.push(socket.on("error", () => incoming.destroy()));
    incoming.pipe(outgoing).pipe(incoming);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    port: (server.address() as AddressInfo).port,
    freeze: () => sockets.forEach((socket) => socket.unpipe()),
    [Symbol.dispose]() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
