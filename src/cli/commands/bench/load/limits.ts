/**
 * Measures how long the machine itself takes for the two steps that every acknowledged write needs: one append to a
 * file with an `fdatasync`, and one exchange of messages over loopback. Each figure is the median of many measurements.
 * They are lower limits only on an idle machine: other programs make them higher.
 *
 * @module
 */
import { medianOf } from "./latencies.ts";

const HOST = "127.0.0.1";
const ANSWER_BYTES = 16;
/** The first samples run unoptimised code on cold files and sockets, so they do not count. */
const WARM_UP_SAMPLES = 20;
const SAMPLES = 300;
/** How long the measurement may take: a slow disk must not keep people waiting. */
const LIMIT_MS = 1_500;

export interface MachineLimits {
  /** The time to append a value and sync it with `fdatasync`. */
  readonly syncMs: number;
  /** The time to send a message with a value, and to get a short one back. */
  readonly exchangeMs: number;
}

/** The least time that a write can take, in ms. */
export function limitMsOf({ syncMs, exchangeMs }: MachineLimits): number {
  return syncMs + exchangeMs;
}

/** @param folder where to write; it must be on the file system that the nodes use */
export async function measureLimits(folder: string, valueBytes: number): Promise<MachineLimits> {
  // An append needs at least one byte, and a write with an empty value still has a key.
  const bytes = new Uint8Array(Math.max(1, valueBytes)).fill(0x78);
  return { syncMs: measureSync(folder, bytes), exchangeMs: await measureExchange(bytes) };
}

function measureSync(folder: string, bytes: Uint8Array): number {
  const path = `${folder}/drafty-bench-sync-${crypto.randomUUID()}`;
  const file = Deno.openSync(path, { append: true, createNew: true });
  try {
    const timesMs: number[] = [];
    const startMs = performance.now();
    for (let sample = 0; sample < WARM_UP_SAMPLES + SAMPLES; sample++) {
      const beganMs = performance.now();
      file.writeSync(bytes);
      file.syncDataSync();
      const nowMs = performance.now();
      timesMs.push(nowMs - beganMs);
      if (nowMs - startMs > LIMIT_MS) break;
    }
    return medianOf(withoutWarmUp(timesMs));
  } finally {
    file.close();
    Deno.removeSync(path);
  }
}

async function measureExchange(bytes: Uint8Array): Promise<number> {
  using listener = Deno.listen({ hostname: HOST, port: 0 });
  const accepting = listener.accept();
  using near = await Deno.connect({ hostname: HOST, port: listener.addr.port });
  using far = await accepting;
  near.setNoDelay(true);
  far.setNoDelay(true);
  const answering = answer(far, bytes.length);
  const buffer = new Uint8Array(ANSWER_BYTES);
  const timesMs: number[] = [];
  const startMs = performance.now();
  for (let sample = 0; sample < WARM_UP_SAMPLES + SAMPLES; sample++) {
    const beganMs = performance.now();
    await writeAll(near, bytes);
    await readBytes(near, buffer, ANSWER_BYTES);
    const nowMs = performance.now();
    timesMs.push(nowMs - beganMs);
    if (nowMs - startMs > LIMIT_MS) break;
  }
  await near.closeWrite();
  await answering;
  return medianOf(withoutWarmUp(timesMs));
}

/** Answers each message of `sizeBytes` until the connection ends. */
async function answer(connection: Deno.Conn, sizeBytes: number): Promise<void> {
  const buffer = new Uint8Array(64 * 1024);
  const bytes = new Uint8Array(ANSWER_BYTES);
  while (await readBytes(connection, buffer, sizeBytes)) await writeAll(connection, bytes);
}

/** Reads this many bytes and drops them. Resolves to whether they all came. */
async function readBytes(connection: Deno.Conn, buffer: Uint8Array, sizeBytes: number): Promise<boolean> {
  for (let left = sizeBytes; left > 0;) {
    const count = await connection.read(buffer);
    if (count === null) return false;
    left -= count;
  }
  return true;
}

async function writeAll(connection: Deno.Conn, bytes: Uint8Array): Promise<void> {
  for (let offset = 0; offset < bytes.length;) offset += await connection.write(bytes.subarray(offset));
}

function withoutWarmUp(timesMs: readonly number[]): readonly number[] {
  return timesMs.length > 2 * WARM_UP_SAMPLES ? timesMs.slice(WARM_UP_SAMPLES) : timesMs;
}
