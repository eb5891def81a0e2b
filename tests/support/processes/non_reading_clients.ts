/**
 * KV Connect clients that never read their responses. They use raw HTTP/2 because a real client would buffer
 * them.
 *
 * @module
 */
import { concat } from "@std/bytes";
import { lengthPrefixed, PREFACE, requestFrames } from "../api/http2_frames.ts";

const encoder = new TextEncoder();

/** A request to the default database. */
export interface RawKvRequest {
  readonly call: "snapshot_read" | "watch";
  readonly body: Uint8Array;
}

/** Reads the first `limit` entries (at most 127). */
export function listRequest(limit: number): RawKvRequest {
  return {
    call: "snapshot_read",
    body: field(
      1,
      concat([field(1, Uint8Array.of(0)), field(2, Uint8Array.of(255)), Uint8Array.of(0x18, limit)]),
    ),
  };
}

/** Watches keys that each consist of one short string. */
export function watchRequest(names: readonly string[]): RawKvRequest {
  return {
    call: "watch",
    body: concat(names.map((name) => field(1, field(1, encoder.encode(`\x02${name}\0`))))),
  };
}

export class NonReadingClients implements Disposable {
  readonly #port: number;
  readonly #databaseId: string;
  readonly #connections: Deno.Conn[] = [];

  private constructor(port: number, databaseId: string) {
    this.#port = port;
    this.#databaseId = databaseId;
  }

  /** `port` is the HTTP port of a local node with authentication disabled. */
  static async create(port: number): Promise<NonReadingClients> {
    const response = await fetch(`http://127.0.0.1:${port}`, {
      method: "POST",
      headers: { authorization: "Bearer x" },
      body: '{"supportedVersions":[3]}',
    });
    return new NonReadingClients(port, (await response.json()).databaseId);
  }

  /** Sends requests on a new connection. */
  async connect(requests: readonly RawKvRequest[]): Promise<void> {
    const connection = await Deno.connect({ hostname: "127.0.0.1", port: this.#port });
    this.#connections.push(connection);
    const bytes = concat([
      PREFACE,
      ...requests.map((request, number) => this.encodeRequest(request, number)),
    ]);
    for (let sent = 0; sent < bytes.length;) sent += await connection.write(bytes.subarray(sent));
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections.splice(0)) connection.close();
  }

  /** Encodes a connection's `number`th request. */
  encodeRequest({ call, body }: RawKvRequest, number: number): Uint8Array {
    const headers = {
      "authorization": "Bearer x",
      "x-denokv-version": "3",
      "x-denokv-database-id": this.#databaseId,
    };
    return requestFrames(number, `/kv/${call}`, headers, body);
  }
}

/** Encodes a length-delimited protobuf field. */
function field(number: number, bytes: Uint8Array): Uint8Array {
  return concat([Uint8Array.of(number << 3 | 2), lengthPrefixed(bytes)]);
}
