/**
 * A small client written with only the codec. It follows redirects and waits for an election, but handles one call at
 * a time and has no timeouts or failover. See `docs/reference/protocol.md#writing-a-client` for those.
 *
 * @module
 */
import {
  ATOMIC_RESULT,
  ByteReader,
  ByteWriter,
  CLIENT_ID_BYTES,
  type ClientRequest,
  type ClientResponse,
  type ClientResponseOf,
  type Codec,
  encodePacket,
  MUTATION_DEFAULTS,
  PacketReader,
  prefixEnd,
  READ_RESULT,
  STORE_COMMANDS,
  STORE_QUERIES,
  type StoredEntry,
  WATCH_EVENTS,
  type WatchEvents,
} from "@drafty/drafty/packraft";

export class SmallClient {
  readonly #clientId = crypto.getRandomValues(new Uint8Array(CLIENT_ID_BYTES));
  #sequence = 0;
  #server: Deno.ConnectOptions;

  constructor(hostname: string, port: number) {
    this.#server = { hostname, port };
  }

  /** Writes if the key has this version, where 0 means that it is absent. Returns whether it did. */
  async compareAndSwap(key: Uint8Array, version: number, value: Uint8Array): Promise<boolean> {
    const command = encode(STORE_COMMANDS.atomic, {
      database: "",
      checks: [{ key, version }],
      mutations: [{ ...MUTATION_DEFAULTS, kind: "set", key, value }],
    });
    // A retry repeats the sequence number, so that the write is applied at most once.
    const session = {
      clientId: this.#clientId,
      acknowledgedUpTo: this.#sequence,
      sequence: ++this.#sequence,
    };
    const responses = this.#send({ type: "SubmitRequest", command, ...session }, "SubmitResponse");
    for await (const { result } of responses) {
      const { status, rejection } = ATOMIC_RESULT.read(new ByteReader(result));
      if (status === "rejected") throw new Error(`write rejected: ${rejection}`);
      return status === "done";
    }
    throw new Error("no response");
  }

  async *list(prefix: Uint8Array): AsyncGenerator<StoredEntry> {
    const query = encode(STORE_QUERIES.read, {
      database: "",
      ranges: [{ from: prefix, before: prefixEnd(prefix), limit: 0, reverse: false, select: "entries" }],
    });
    const responses = this.#send({ type: "QueryRequest", query, mode: "leader" }, "QueryResponse");
    for await (const { results, more } of responses) {
      for (const result of results) yield* READ_RESULT.read(new ByteReader(result)).entries;
      if (!more) return;
    }
  }

  async *watch(key: Uint8Array, afterVersion: number): AsyncGenerator<WatchEvents> {
    const query = encode(STORE_QUERIES.watch, { database: "", keys: [key], ranges: [], afterVersion });
    for await (
      const { events, done } of this.#send({ type: "SubscribeRequest", query }, "SubscribeResponse")
    ) {
      for (const event of events) yield WATCH_EVENTS.read(new ByteReader(event));
      if (done) return;
    }
  }

  /** Yields the responses to a request until the caller stops. */
  async *#send<Type extends ClientResponse["type"]>(request: ClientRequest, type: Type) {
    while (true) {
      for await (const response of exchange(this.#server, request)) {
        if (response.type === "RedirectResponse") {
          this.#server = { hostname: response.host, port: response.clientPort };
          break;
        }
        if (response.type === "ErrorResponse") {
          if (!["noLeader", "leadershipLost", "busy"].includes(response.code)) {
            throw new Error(response.message);
          }
          await new Promise((resolve) => setTimeout(resolve, response.retryAfterMs || 50));
          break;
        }
        if (response.type !== type) throw new Error(`expected ${type}, got ${response.type}`);
        yield response as ClientResponseOf<Type>;
      }
    }
  }
}

async function* exchange(
  server: Deno.ConnectOptions,
  message: ClientRequest,
): AsyncGenerator<ClientResponse> {
  using connection = await Deno.connect(server);
  const frame = encodePacket({ family: "request", envelope: { transactionId: "1" }, message });
  await connection.writable.getWriter().write(frame);
  const reader = new PacketReader();
  for await (const chunk of connection.readable) {
    reader.push(chunk);
    for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
      if (packet.family === "response") yield packet.message;
    }
  }
  throw new Error("the node closed the connection; a write may have taken effect");
}

/** A store command or query is a zero byte, its number and its fields. */
function encode<T>({ number, schema }: { number: number; schema: Codec<T> }, fields: NoInfer<T>): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(0);
  writer.u8(number);
  schema.write(writer, fields);
  return writer.finish();
}
