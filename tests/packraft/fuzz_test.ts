/**
 * Randomly corrupted frames yield only packets or a PackraftError.
 *
 * `DRAFTY_FUZZ_COUNT` sets the number of inputs (default 20,000) and `DRAFTY_FUZZ_SEED` the first seed.
 * `fuzz.ts` runs millions and also checks time and memory.
 */
import { assert } from "@std/assert";
import {
  assertChunkingIndependent,
  assertRoundTrips,
  corruptBody,
  type CorruptInput,
  corruptStream,
  readInChunks,
  type ReadOutcome,
} from "./corrupt_frames.ts";
import { slowTest } from "../support/slow.ts";

const COUNT = numberFrom("DRAFTY_FUZZ_COUNT", 20_000);
const SEED = numberFrom("DRAFTY_FUZZ_SEED", 1);

function numberFrom(name: string, fallback: number): number {
  const granted = Deno.permissions.querySync({ name: "env", variable: name }).state === "granted";
  const value = Number((granted && Deno.env.get(name)) || fallback);
  if (!Number.isSafeInteger(value) || value < 0) throw new Error(`${name} must be a non-negative integer`);
  return value;
}

/** Checks one corrupt input per seed, and expects each of `outcomes` at least once. */
function fuzz(
  corrupt: (seed: number) => CorruptInput,
  check: (broken: CorruptInput, reading: ReadOutcome) => void,
  outcomes: readonly string[],
): void {
  const seen = new Set<string>();
  for (let seed = SEED; seed < SEED + COUNT; seed++) {
    const broken = corrupt(seed);
    try {
      const reading = readInChunks(broken);
      check(broken, reading);
      seen.add(reading.error);
    } catch (error) {
      const context = `DRAFTY_FUZZ_SEED=${seed} DRAFTY_FUZZ_COUNT=1: ${broken.bytes.toHex()}`;
      throw new Error(context, { cause: error });
    }
  }
  if (COUNT < 20_000) return;
  for (const outcome of outcomes) assert(seen.has(outcome), `none was ${outcome || "valid"}: ${[...seen]}`);
}

slowTest(`${COUNT} corrupt streams yield packets or a PackraftError, regardless of chunking`, () => {
  fuzz(corruptStream, assertChunkingIndependent, [
    "badMagic",
    "badChecksum",
    "truncated",
    "unknownType",
    "unknownFlags",
    "badFrameLength",
  ]);
});

slowTest(`${COUNT} corrupt bodies with valid checksums either round-trip or are rejected`, () => {
  fuzz(corruptBody, assertRoundTrips, [
    "",
    "truncated",
    "trailingBytes",
    "nonCanonicalVarint",
    "integerOutOfRange",
    "limitExceeded",
    "invalidText",
    "invalidValue",
  ]);
});
