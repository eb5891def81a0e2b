/**
 * A model of a follower behind the gateway. It speaks packraft in memory, and is as slow as the protocol allows: the test
 * decides when each write is applied, each subscription starts and each read response arrives.
 *
 * @module
 */
import {
  ByteReader,
  ByteWriter,
  type ClientRequest,
  type ClientResponse,
  type Codec,
  encodePacket,
  PacketReader,
  READ_RESULT,
  STORE_QUERIES,
  WATCH_EVENTS,
} from "../../packraft/mod.ts";
import type { ByteStream } from "../../src/client/mod.ts";

/** Keys are single bytes. */
export interface Write {
  readonly database: string;
  readonly key: number;
  readonly kind: "set" | "deleted" | "expired";
}

const VALUE = { value: new Uint8Array(), encoding: "bytes" } as const;

export class ModelFollower {
  /** Delayed steps, which may run in any order. */
  readonly pending: (() => void)[] = [];
  /** Read responses are queued separately, so that a test can let everything else overtake them. */
  readonly pendingReads: (() => void)[] = [];
  readonly #log: Write[] = [];
  readonly #subscribers: ((write: Write) => void)[] = [];
  readonly #connections: ByteStream[] = [];
  #appliedIndex = 0;

  get commitIndex(): number {
    return this.#log.length;
  }

  /** Records a write that the leader has acknowledged. */
  commit(write: Write): void {
    const index = this.#log.push(write);
    this.pending.push(() => this.#applyUpTo(index));
  }

  /** The version of a key at a log index; 0 if it does not exist. */
  versionAt(index: number, database: string, key: number | undefined): number {
    const last = this.#log.slice(0, index).findLastIndex((write) =>
      write.database === database && write.key === key
    );
    return this.#log[last]?.kind === "set" ? last + 1 : 0;
  }

  disconnect(): void {
    for (const connection of this.#connections.splice(0)) connection.close();
  }

  connect(): ByteStream {
    const requests = new PacketReader({ families: ["request"] });
    const unread: number[] = [];
    let closed = false;
    let wake = () => {};
    const connection: ByteStream = {
      async read(buffer) {
        while (!closed && unread.length === 0) await new Promise<void>((resolve) => wake = resolve);
        const bytes = unread.splice(0, buffer.length);
        buffer.set(bytes);
        return closed ? null : bytes.length;
      },
      write: (bytes) => {
        requests.push(bytes.slice());
        for (let packet = requests.next(); packet?.family === "request"; packet = requests.next()) {
          const { envelope } = packet;
          this.#handle(packet.message, (message) => {
            unread.push(...encodePacket({ family: "response", envelope, message }));
            wake();
          });
        }
        return Promise.resolve(bytes.length);
      },
      close() {
        closed = true;
        wake();
      },
    };
    this.#connections.push(connection);
    return connection;
  }

  #applyUpTo(index: number): void {
    for (const write of this.#log.slice(this.#appliedIndex, index)) {
      this.#appliedIndex++;
      for (const notify of this.#subscribers) notify(write);
    }
  }

  #handle(request: ClientRequest, send: (response: ClientResponse) => void): void {
    switch (request.type) {
      case "QueryRequest": {
        if (request.mode !== "stale") this.#applyUpTo(this.commitIndex);
        const response = this.#read(request.query);
        return void this.pendingReads.push(() => send(response));
      }
      case "SubscribeRequest":
        return void this.pending.push(() => this.#subscribe(request.query, send));
      case "UnsubscribeRequest":
        return send({ type: "UnsubscribeResponse" });
    }
  }

  #read(query: Uint8Array): ClientResponse {
    const { database, ranges } = decodeQuery(STORE_QUERIES.read.schema, query);
    const appliedIndex = this.#appliedIndex;
    const results = ranges.map(({ from: key }, range) => {
      const version = this.versionAt(appliedIndex, database, key[0]);
      const entries = version === 0 ? [] : [{ key, ...VALUE, version, expiresAtMs: 0, ttlMs: 0, lease: 0 }];
      return encode(READ_RESULT, { range, entries, count: entries.length, isEnd: true, hasMore: false });
    });
    return { type: "QueryResponse", more: false, appliedIndex, isAgeKnown: true, ageMs: 0, results };
  }

  #subscribe(query: Uint8Array, send: (response: ClientResponse) => void): void {
    const watch = decodeQuery(STORE_QUERIES.watch.schema, query);
    const outbox: ClientResponse[] = [];
    const emit = (events: Uint8Array[]) => {
      outbox.push({
        type: "SubscribeResponse",
        done: false,
        progressVersion: this.#appliedIndex,
        events,
      });
      this.pending.push(() => outbox.splice(0, 1).forEach(send));
    };
    emit([]);
    this.#subscribers.push(({ database, key, kind }) => {
      if (database !== watch.database || !watch.keys.some(([watched]) => watched === key)) return;
      const changes = [{ kind, key: Uint8Array.of(key), ...VALUE }];
      emit([
        encode(WATCH_EVENTS, { version: this.#appliedIndex, changes, more: false, compactedVersion: 0 }),
      ]);
    });
  }
}

/** The first two bytes identify the type of the query. */
function decodeQuery<Value>(codec: Codec<Value>, query: Uint8Array): Value {
  return codec.read(new ByteReader(query.subarray(2)));
}

function encode<Value>(codec: Codec<Value>, value: Value): Uint8Array {
  const writer = new ByteWriter();
  codec.write(writer, value);
  return writer.take();
}
