/**
 * Measures the host's minimum cost of a durable write: one append with `fdatasync`, and one loopback round
 * trip. Each result is a median, and is a true lower bound only on an idle host.
 *
 * @module
 */
import { writeAll } from "../../../../client/mod.ts";
import { lowerMedian } from "./latencies.ts";

const HOST = "127.0.0.1";
const RESPONSE_BYTES = 16;
/** The number of initial samples to discard, because the JIT, files and sockets are still cold. */
const WARM_UP_SAMPLES = 20;
const SAMPLES = 300;
const PREALLOCATED_BYTES = 4 * 1024 * 1024;
/** The time after which a measurement stops taking samples, so that it ends soon even on a slow disk. */
const MAX_DURATION_MS = 1_500;

export interface HostLimits {
  /** Time to append a value and call `fdatasync`. */
  readonly fsyncMs: number;
  /** Time to send a value and receive a short response. */
  readonly roundTripMs: number;
}

export function minWriteLatencyMs({ fsyncMs, roundTripMs }: HostLimits): number {
  return fsyncMs + roundTripMs;
}

/**
 * Measures this host's median fsync time and loopback round-trip time for a value of `valueBytes`.
 *
 * @param directory must be on the same file system as the nodes' data
 */
export async function measureLimits(directory: string, valueBytes: number): Promise<HostLimits> {
  // Measure with at least one byte, even for empty values: a real write still stores its key.
  const bytes = new Uint8Array(Math.max(1, valueBytes)).fill(0x78);
  return { fsyncMs: measureFsync(directory, bytes), roundTripMs: await measureRoundTrip(bytes) };
}

function measureFsync(directory: string, bytes: Uint8Array): number {
  const path = `${directory}/drafty-bench-sync-${crypto.randomUUID()}`;
  const file = Deno.openSync(path, { write: true, createNew: true });
  try {
    // Preallocate the file, as the Raft log does. Writes then don't grow it, so an fsync needs no commit of
    // the file system's journal.
    file.writeSync(new Uint8Array(PREALLOCATED_BYTES));
    file.syncDataSync();
    file.seekSync(0, Deno.SeekMode.Start);
    const timesMs: number[] = [];
    const startMs = performance.now();
    for (let sample = 0; sample < WARM_UP_SAMPLES + SAMPLES; sample++) {
      const startedMs = performance.now();
      file.writeSync(bytes);
      file.syncDataSync();
      const nowMs = performance.now();
      timesMs.push(nowMs - startedMs);
      if (nowMs - startMs > MAX_DURATION_MS) break;
    }
    return lowerMedian(withoutWarmUp(timesMs));
  } finally {
    file.close();
    Deno.removeSync(path);
  }
}

async function measureRoundTrip(bytes: Uint8Array): Promise<number> {
  using listener = Deno.listen({ hostname: HOST, port: 0 });
  const accepting = listener.accept();
  using client = await Deno.connect({ hostname: HOST, port: listener.addr.port });
  using server = await accepting;
  client.setNoDelay(true);
  server.setNoDelay(true);
  const responding = respond(server, bytes.length);
  const buffer = new Uint8Array(RESPONSE_BYTES);
  const timesMs: number[] = [];
  const startMs = performance.now();
  for (let sample = 0; sample < WARM_UP_SAMPLES + SAMPLES; sample++) {
    const startedMs = performance.now();
    await writeAll(client, bytes);
    await readBytes(client, buffer, RESPONSE_BYTES);
    const nowMs = performance.now();
    timesMs.push(nowMs - startedMs);
    if (nowMs - startMs > MAX_DURATION_MS) break;
  }
  await client.closeWrite();
  await responding;
  return lowerMedian(withoutWarmUp(timesMs));
}

/** Responds to each message of `sizeBytes` until the connection closes. */
async function respond(connection: Deno.Conn, sizeBytes: number): Promise<void> {
  const buffer = new Uint8Array(64 * 1024);
  const bytes = new Uint8Array(RESPONSE_BYTES);
  while (await readBytes(connection, buffer, sizeBytes)) await writeAll(connection, bytes);
}

/** Reads and discards `sizeBytes`. Resolves to false on EOF. */
async function readBytes(connection: Deno.Conn, buffer: Uint8Array, sizeBytes: number): Promise<boolean> {
  for (let left = sizeBytes; left > 0;) {
    const count = await connection.read(buffer);
    if (count === null) return false;
    left -= count;
  }
  return true;
}

function withoutWarmUp(timesMs: readonly number[]): readonly number[] {
  return timesMs.length > 2 * WARM_UP_SAMPLES ? timesMs.slice(WARM_UP_SAMPLES) : timesMs;
}
