/**
 * Long-running frame fuzzer that also checks time and memory:
 *
 * ```
 * deno run --v8-flags=--expose-gc tests/packraft/fuzz.ts 10000000 [SEED]
 * ```
 *
 * RSS also grows when V8 enlarges its young generation; `--max-semi-space-size=1` prevents that.
 *
 * It alternates corrupt streams and corrupt bodies with valid checksums, then prints the outcomes, the
 * slowest read and the largest allocation. It exits with code 1 at the first input that crashes the reader,
 * decodes inconsistently or exceeds a limit. If it hangs, the last progress line gives the seed to resume
 * from.
 *
 * @module
 */
import {
  assertChunkingIndependent,
  assertRoundTrips,
  corruptBody,
  type CorruptInput,
  corruptStream,
  readInChunks,
  type ReadOutcome,
} from "./corrupt_frames.ts";

/** Generous for a hundred bytes, even on a busy host. */
const MAX_READING_MS = 2000;
/** Inputs are under 1 KiB, so this catches a reader that allocates the 4 MiB a header may declare. */
const MAX_READING_BYTES = 64 * 1024;
const MIB = 1024 * 1024;
const KINDS = [
  { corrupt: corruptStream, check: assertChunkingIndependent },
  { corrupt: corruptBody, check: assertRoundTrips },
] as const;

const count = parseInteger("COUNT", Deno.args[0] ?? "1000000");
const firstSeed = parseInteger("SEED", Deno.args[1] ?? "1");
const outcomes = new Map<string, number>();
let packetCount = 0;
let slowest = { ms: 0, seed: 0 };
/** The largest ArrayBuffer allocation by one read, excluding its input, as counted by V8. */
let largest = { bytes: 0, seed: 0 };

const startMs = performance.now();
let warmRssBytes = 0;
let maxRssBytes = 0;
const reportEach = Math.max(1, Math.ceil(count / 20));
for (let i = 0; i < count; i++) {
  const seed = firstSeed + i;
  const { corrupt, check } = KINDS[seed % 2 === 0 ? 0 : 1];
  const broken = corrupt(seed);
  try {
    check(broken, measured(seed, broken));
  } catch (error) {
    console.error(`seed ${seed}, ${corrupt.name}: ${broken.bytes.toHex()}`);
    console.error(`replay it with: deno run tests/packraft/fuzz.ts 1 ${seed}`);
    throw error;
  }
  if ((i + 1) % reportEach === 0 || i + 1 === count) report(i + 1);
}
console.log(`outcomes: ${JSON.stringify(Object.fromEntries([...outcomes].sort((a, b) => b[1] - a[1])))}`);
console.log(`${packetCount} packets were read`);
console.log(`slowest: ${slowest.ms.toFixed(1)} ms (seed ${slowest.seed})`);
console.log(`largest allocation: ${largest.bytes} B (seed ${largest.seed})`);
console.log(
  `RSS: ${(warmRssBytes / MIB).toFixed(1)} MiB after warm-up, peak ${(maxRssBytes / MIB).toFixed(1)} MiB`,
);

/** Reads the input, and throws if that exceeds the time or memory limit. */
function measured(seed: number, broken: CorruptInput): ReadOutcome {
  const externalBytes = Deno.memoryUsage().external;
  const readStartMs = performance.now();
  const reading = readInChunks(broken);
  const ms = performance.now() - readStartMs;
  const bytes = Deno.memoryUsage().external - externalBytes;
  if (ms > slowest.ms) slowest = { ms, seed };
  if (bytes > largest.bytes) largest = { bytes, seed };
  if (ms > MAX_READING_MS) throw new Error(`reading took ${ms} ms`);
  if (bytes > MAX_READING_BYTES) {
    throw new Error(`reading ${broken.bytes.length} B took ${bytes} B of memory`);
  }
  outcomes.set(reading.error || "valid", (outcomes.get(reading.error || "valid") ?? 0) + 1);
  packetCount += reading.packets.length;
  return reading;
}

function report(doneCount: number): void {
  // Collect first, so that garbage is not counted as retained memory.
  const collectGarbage: unknown = Reflect.get(globalThis, "gc");
  if (typeof collectGarbage === "function") collectGarbage();
  const { rss, heapUsed, external } = Deno.memoryUsage();
  if (warmRssBytes === 0) warmRssBytes = rss;
  maxRssBytes = Math.max(maxRssBytes, rss);
  const seconds = (performance.now() - startMs) / 1000;
  console.log(
    `${doneCount} frames, up to seed ${firstSeed + doneCount - 1}, in ${seconds.toFixed(0)} s; process ` +
      `${(rss / MIB).toFixed(1)} MiB, heap ${(heapUsed / MIB).toFixed(1)} MiB, ` +
      `byte arrays ${(external / MIB).toFixed(1)} MiB`,
  );
}

function parseInteger(name: string, text: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value >= 0) return value;
  console.error(`${name} must be a non-negative integer, got "${text}"`);
  Deno.exit(2);
}
