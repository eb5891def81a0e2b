/**
 * A web application's load, which fills V8's heap rather than the buffers. It stores small values with a TTL and an
 * idempotency key until the session table is full, and then uses them over short HTTPS connections.
 *
 * Only a full garbage collection frees a closed TLS socket, and the larger the live heap is, the longer V8 waits with one.
 *
 * @module
 */
import { assertMatch } from "@std/assert";
import { writeAll } from "../../support/loopback.ts";
import type { LimitedCluster } from "./limited_cluster.ts";

const KEYS = 66_000;
const WRITERS = 100;
const SHORT_CONNECTIONS = 12_000;
const CONCURRENT_CONNECTIONS = 10;
const VALUE = "x".repeat(150);

export async function applySmallObjects(cluster: LimitedCluster): Promise<void> {
  await Promise.all(Array.from({ length: WRITERS }, async (_, writer) => {
    using connection = await cluster.dial(1);
    for (let key = writer; key < KEYS; key += WRITERS) await exchange(connection, formatPut(key));
  }));
  await cluster.report(`wrote ${KEYS} small keys, each in its own session`);

  await Promise.all(Array.from({ length: CONCURRENT_CONNECTIONS }, async (_, caller) => {
    for (let key = caller; key < SHORT_CONNECTIONS; key += CONCURRENT_CONNECTIONS) {
      using connection = await cluster.dial(1);
      await exchange(connection, key % 3 === 0 ? formatPut(key) : formatGet(key));
    }
  }));
  await cluster.report(`served ${SHORT_CONNECTIONS} short connections on node 1`);
}

function formatPut(key: number): string {
  return `PUT /v1/kv/s/${key}?ttl=1h HTTP/1.1\r\nHost: localhost\r\nIdempotency-Key: ${crypto.randomUUID()}\r\n` +
    `Content-Length: ${VALUE.length}\r\n\r\n${VALUE}`;
}

function formatGet(key: number): string {
  return `GET /v1/kv/s/${key} HTTP/1.1\r\nHost: localhost\r\n\r\n`;
}

/** The responses are small enough to arrive in one TLS record. */
async function exchange(connection: Deno.Conn, request: string): Promise<void> {
  await writeAll(connection, new TextEncoder().encode(request));
  const buffer = new Uint8Array(4_096);
  const byteCount = await connection.read(buffer) ?? 0;
  assertMatch(new TextDecoder().decode(buffer.subarray(0, byteCount)), /^HTTP\/1.1 200/);
}
