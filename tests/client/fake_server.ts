/**
 * A node's client port that answers as a test tells it to.
 */
import {
  type ClientRequest,
  type ClientRequestOf,
  type ClientResponse,
  encodePacket,
  PacketReader,
} from "../../packraft/mod.ts";
import type { ServerAddress } from "../../src/client/mod.ts";

/** What to do with a request: answer, now or bit by bit; say nothing; break the connection; write bytes that are no answer. */
export type Reply =
  | ClientResponse
  | AsyncIterable<ClientResponse>
  | readonly ClientResponse[]
  | "silence"
  | "close"
  | { readonly bytes: Uint8Array };

export type Handler = (request: ClientRequest, server: FakeServer) => Reply | Promise<Reply>;

export class FakeServer {
  readonly requests: ClientRequest[] = [];
  /** What connections began with, and how that is answered; by default not at all. */
  readonly greetings: ClientRequestOf<"HelloRequest">[] = [];
  greet: Handler | undefined;
  handler: Handler;
  readonly groups: ClientRequestOf<"PutManyRequest">[] = [];
  handleGroup: ((request: ClientRequestOf<"PutManyRequest">) => Reply) | undefined;
  connectionCount = 0;
  readonly #listener: Deno.TcpListener;
  readonly #connections = new Set<Deno.TcpConn>();
  readonly #serving: Promise<void>[] = [];

  constructor(handler: Handler) {
    this.handler = handler;
    this.#listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    this.#serving.push(this.#accept());
  }

  get address(): ServerAddress {
    return { host: "127.0.0.1", port: this.#listener.addr.port };
  }

  /** The answer that sends a client here. */
  redirectTo(node = 9): ClientResponse {
    const { host, port } = this.address;
    return { type: "RedirectResponse", leader: node, host, clientPort: port };
  }

  /** Those who want to can come back. */
  breakConnections(): void {
    for (const connection of this.#connections) closeQuietly(connection);
  }

  async stop(): Promise<void> {
    closeQuietly(this.#listener);
    this.breakConnections();
    await Promise.all(this.#serving);
  }

  async #accept(): Promise<void> {
    for await (const connection of this.#listener) {
      this.connectionCount++;
      this.#serving.push(this.#serve(connection));
    }
  }

  async #serve(connection: Deno.TcpConn): Promise<void> {
    this.#connections.add(connection);
    const reader = new PacketReader({ families: ["request"] });
    try {
      for (;;) {
        const buffer = new Uint8Array(65_536);
        const count = await connection.read(buffer);
        if (count === null) break;
        reader.push(buffer.subarray(0, count));
        for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
          if (packet.family !== "request") continue;
          // What every connection begins with; the test is asked about it only if it wants to be.
          if (packet.message.type === "HelloRequest") {
            this.greetings.push(packet.message);
            const { transactionId } = packet.envelope;
            if (this.greet !== undefined) {
              void this.#answer(connection, transactionId, packet.message, this.greet);
            }
            continue;
          }
          void this.#answer(connection, packet.envelope.transactionId, packet.message, this.#handle);
        }
      }
    } catch {
      // The client went away, or the test closed the connection.
    } finally {
      this.#connections.delete(connection);
      closeQuietly(connection);
    }
  }

  /** Puts that travel together are shown to the test one by one, unless it has a handler for them. */
  readonly #handle: Handler = (request) => {
    if (request.type !== "PutManyRequest") {
      this.requests.push(request);
      return this.handler(request, this);
    }
    this.groups.push(request);
    if (this.handleGroup !== undefined) return this.handleGroup(request);
    return Promise.all(putsOf(request).map((put) => this.#handle(put, this))).then(replyToAll);
  };

  async #answer(
    connection: Deno.TcpConn,
    transactionId: string,
    request: ClientRequest,
    handler: Handler,
  ): Promise<void> {
    const reply = await handler(request, this);
    if (reply === "silence") return;
    if (reply === "close") return closeQuietly(connection);
    const write = async (frame: Uint8Array) => {
      for (let at = 0; at < frame.length;) at += await connection.write(frame.subarray(at));
    };
    try {
      if ("bytes" in reply) return await write(reply.bytes);
      for await (const message of Symbol.asyncIterator in reply ? reply : [reply].flat()) {
        await write(encodePacket({ family: "response", envelope: { transactionId }, message }));
      }
    } catch {
      // The client went away.
    }
  }
}

export function putsOf(
  { pairs, sequence, ...session }: ClientRequestOf<"PutManyRequest">,
): ClientRequestOf<"PutRequest">[] {
  return pairs.map((pair, place) => ({
    ...session,
    ...pair,
    type: "PutRequest",
    sequence: sequence + place,
  }));
}

/** What a node makes of the replies to puts that came together. */
export function replyToAll<One extends Reply>(replies: readonly One[]): One | ClientResponse {
  const indexes: number[] = [];
  for (const reply of replies) {
    const response = reply as ClientResponse;
    if (response.type === "PutResponse") indexes.push(response.index);
    else return reply;
  }
  return { type: "PutManyResponse", indexes };
}

/** An error answer of a node. */
export function errorResponse(
  code: Extract<ClientResponse, { type: "ErrorResponse" }>["code"],
  options: {
    readonly outcome?: "notDone" | "unknown";
    readonly retryAfterMs?: number;
    readonly reason?: string;
  } = {},
): ClientResponse {
  const { outcome = "notDone", retryAfterMs = 0, reason = "" } = options;
  return {
    type: "ErrorResponse",
    code,
    outcome,
    retryAfterMs,
    message: `${code}, says the test`,
    reason,
  };
}

/** An address where nobody listens: a connection to it is refused. */
export function refusingAddress(): ServerAddress {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener.addr;
  listener.close();
  return { host: "127.0.0.1", port };
}

function closeQuietly(resource: { close(): void }): void {
  try {
    resource.close();
  } catch {
    // It is closed.
  }
}
