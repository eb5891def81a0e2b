/**
 * Generates command sequences from samples, corrupted samples and random bytes. They are seeded, so failures
 * are reproducible.
 *
 * @module
 */
import { MAX_COMMAND_BYTES, MAX_RESULT_BYTES } from "../../../packraft/mod.ts";

const MAX_SEQUENCE_COMMANDS = 60;
const MAX_NOISE_BYTES = 40;
/** The length of a long test command, which is too long for a state machine to echo in a result. */
const LONG_BYTES = 2 * MAX_RESULT_BYTES;
/**
 * The length of a very long test command. It overflows a 16-bit length field, and exceeds the limit on
 * function arguments if the bytes are spread into a call.
 */
const VERY_LONG_BYTES = 192 * 1024;
/**
 * The maximum number of offsets at which padding is inserted into one sample command. It bounds the number of
 * padded variants of a long sample.
 */
const MAX_PADDING_OFFSETS = 32;

type RandomInt = (limit: number) => number;

/** Yields `count` mixed sequences, then a single one with very long commands, which are slow to check. */
export function* generateSequences(samples: readonly Uint8Array[], count: number): Generator<Uint8Array[]> {
  for (let seed = 1; seed <= count; seed++) yield mixedSequence(samples, seed);
  yield longSequence(samples, count + 1);
}

/** All samples in order, followed by a mix of intact samples, corrupted samples and random bytes. */
function mixedSequence(samples: readonly Uint8Array[], seed: number): Uint8Array[] {
  const randomInt = createRandom(seed);
  const sequence = [...samples];
  while (sequence.length < Math.max(MAX_SEQUENCE_COMMANDS, 2 * samples.length)) {
    const sample = oneOf(samples, randomInt);
    const kind = randomInt(8);
    if (kind > 2) sequence.push(sample);
    else if (kind === 2) sequence.push(sample.slice(0, randomInt(sample.length + 1)));
    else if (kind === 1) sequence.push(sample.map((byte, at) => at === seed % 8 ? randomInt(256) : byte));
    else sequence.push(randomBytes(randomInt(MAX_NOISE_BYTES), randomInt));
  }
  return [
    ...sequence,
    randomBytes(randomInt(LONG_BYTES), randomInt),
    pad(oneOf(samples, randomInt), randomInt(LONG_BYTES)),
  ];
}

/**
 * Returns the samples, followed by oversized commands: random bytes and padded samples. Every sample is
 * padded, because each kind of command may have its own parser.
 */
function longSequence(samples: readonly Uint8Array[], seed: number): Uint8Array[] {
  const randomInt = createRandom(seed);
  return [
    ...samples,
    randomBytes(LONG_BYTES, randomInt),
    ...samples.map((sample) => pad(sample, VERY_LONG_BYTES)),
    randomBytes(MAX_COMMAND_BYTES, randomInt),
    pad(oneOf(samples, randomInt), MAX_COMMAND_BYTES),
  ];
}

/**
 * Yields command sequences that try to provoke an oversized result: one command may return what others have
 * stored, as a queue's pop does. Each sample is padded at several offsets, because padding at the end would
 * only make a format such as JSON invalid.
 */
export function* largeResultSequences(samples: readonly Uint8Array[]): Generator<Uint8Array[]> {
  for (const sample of samples) {
    const step = Math.ceil(sample.length / MAX_PADDING_OFFSETS);
    for (let offset = sample.length; offset > 0; offset -= step) {
      const padded = new Uint8Array(sample.length + LONG_BYTES).fill(sample[offset - 1] ?? 0);
      padded.set(sample.subarray(0, offset));
      padded.set(sample.subarray(offset), offset + LONG_BYTES);
      yield samples.flatMap((next) => [padded, next]);
    }
    // Many small items can add up to a large result too.
    yield [...Array.from({ length: MAX_RESULT_BYTES + 1 }, () => sample), ...samples];
  }
}

function oneOf(samples: readonly Uint8Array[], randomInt: RandomInt): Uint8Array {
  return samples[randomInt(samples.length)] ?? new Uint8Array();
}

function randomBytes(length: number, randomInt: RandomInt): Uint8Array {
  return new Uint8Array(length).map(() => randomInt(256));
}

/** Pads a sample by repeating its last byte, so that its header stays valid and text stays text. */
function pad(sample: Uint8Array, length: number): Uint8Array {
  const bytes = new Uint8Array(Math.max(length, sample.length)).fill(sample.at(-1) ?? 0);
  bytes.set(sample);
  return bytes;
}

/** A seeded xorshift32 generator of integers below a limit. */
function createRandom(seed: number): RandomInt {
  let state = Math.imul(seed, 0x9e3779b1) | 1;
  return (limit) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % limit;
  };
}
