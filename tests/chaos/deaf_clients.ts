/**
 * Clients of Deno KV that ask and never read. They speak just enough HTTP/2 for that: a real client would take the
 * answers into its own memory.
 *
 * @module
 */
import { concat } from "@std/bytes";

const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const [DATA, HEADERS, SETTINGS] = [0, 1, 4];
const [END_STREAM, END_HEADERS] = [1, 4];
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
    const bytes = concat([
      encoder.encode(PREFACE),
      frame(SETTINGS, 0, 0, new Uint8Array()),
      ...requests.flatMap((request, number) => this.#framesOf(request, 2 * number + 1)),
    ]);
    for (let sent = 0; sent < bytes.length;) sent += await connection.write(bytes.subarray(sent));
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections.splice(0)) connection.close();
  }

  #framesOf({ call, body }: DeafRequest, stream: number): Uint8Array[] {
    const headers = Object.entries({
      ":method": "POST",
      ":scheme": "http",
      ":authority": "localhost",
      ":path": `/kv/${call}`,
      "authorization": "Bearer x",
      "content-length": `${body.length}`,
      "x-denokv-version": "3",
      "x-denokv-database-id": this.#databaseId,
    }).flatMap((
      [name, value],
    ) => [Uint8Array.of(0), counted(encoder.encode(name)), counted(encoder.encode(value))]);
    return [frame(HEADERS, END_HEADERS, stream, concat(headers)), frame(DATA, END_STREAM, stream, body)];
  }
}

function frame(type: number, flags: number, stream: number, payload: Uint8Array): Uint8Array {
  const head = new DataView(new ArrayBuffer(9));
  head.setUint32(0, payload.length << 8 | type);
  head.setUint8(4, flags);
  head.setUint32(5, stream);
  return concat([new Uint8Array(head.buffer), payload]);
}

/** A field of protobuf that holds bytes. */
function field(number: number, bytes: Uint8Array): Uint8Array {
  return concat([Uint8Array.of(number << 3 | 2), counted(bytes)]);
}

/** Up to 126 bytes after their length, as protobuf and HTTP/2 both write them. */
function counted(bytes: Uint8Array): Uint8Array {
  return concat([Uint8Array.of(bytes.length), bytes]);
}
