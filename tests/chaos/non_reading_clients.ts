/**
 * Clients of Deno KV that ask and never read. They speak just enough HTTP/2 for that: a real client would take the
 * answers into its own memory.
 *
 * @module
 */
import { concat } from "@std/bytes";
import { counted, PREFACE, requestFrames } from "./http2_frames.ts";

const encoder = new TextEncoder();

/** A request to the default database. */
export interface DeafRequest {
  readonly call: "snapshot_read" | "watch";
  readonly body: Uint8Array;
}

/** A read of the first `limit` entries; up to 127. */
export function listOf(limit: number): DeafRequest {
  return {
    call: "snapshot_read",
    body: field(
      1,
      concat([field(1, Uint8Array.of(0)), field(2, Uint8Array.of(255)), Uint8Array.of(0x18, limit)]),
    ),
  };
}

/** A watch of keys that each have one part, a short text. */
export function watchOf(names: readonly string[]): DeafRequest {
  return {
    call: "watch",
    body: concat(names.map((name) => field(1, field(1, encoder.encode(`\x02${name}\0`))))),
  };
}

export class DeafClients implements Disposable {
  readonly #port: number;
  readonly #databaseId: string;
  readonly #connections: Deno.Conn[] = [];

  private constructor(port: number, databaseId: string) {
    this.#port = port;
    this.#databaseId = databaseId;
  }

  /** For the HTTP port of a node on this machine that has no tokens. */
  static async at(port: number): Promise<DeafClients> {
    const response = await fetch(`http://127.0.0.1:${port}`, {
      method: "POST",
      headers: { authorization: "Bearer x" },
      body: '{"supportedVersions":[3]}',
    });
    return new DeafClients(port, (await response.json()).databaseId);
  }

  /** Sends requests on a new connection. A node takes 200 at once. */
  async connect(requests: readonly DeafRequest[]): Promise<void> {
    const connection = await Deno.connect({ hostname: "127.0.0.1", port: this.#port });
    this.#connections.push(connection);
    const bytes = concat([PREFACE, ...requests.map((request, number) => this.framesOf(request, number))]);
    for (let sent = 0; sent < bytes.length;) sent += await connection.write(bytes.subarray(sent));
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections.splice(0)) connection.close();
  }

  /** The bytes of the request with this number on its connection. */
  framesOf({ call, body }: DeafRequest, number: number): Uint8Array {
    const headers = {
      "authorization": "Bearer x",
      "x-denokv-version": "3",
      "x-denokv-database-id": this.#databaseId,
    };
    return requestFrames(number, `/kv/${call}`, headers, body);
  }
}

/** A field of protobuf that holds bytes. */
function field(number: number, bytes: Uint8Array): Uint8Array {
  return concat([Uint8Array.of(number << 3 | 2), counted(bytes)]);
}
