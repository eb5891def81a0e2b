/**
 * The commands that a machine lives through: its samples, the same damaged, and noise. Seeds decide, so whatever is
 * found is found again.
 *
 * @module
 */
import { MAX_COMMAND_BYTES, MAX_RESULT_BYTES } from "../../../packraft/mod.ts";

const MAX_HISTORY_COMMANDS = 60;
const MAX_NOISE_BYTES = 40;
/** Too long to be repeated in a result. */
const LONG_BYTES = 2 * MAX_RESULT_BYTES;
/** More than 16 bits can count, and more than a function takes as arguments. */
const VERY_LONG_BYTES = 192 * 1024;
/** Bounds the number of padded variants of a long sample. */
const MAX_PADDING_OFFSETS = 32;

type Dice = (limit: number) => number;

/** `count` histories of many commands, and then one of few and very long ones: in each history they would be slow. */
export function* historiesOf(samples: readonly Uint8Array[], count: number): Generator<Uint8Array[]> {
  for (let seed = 1; seed <= count; seed++) yield mixedHistory(samples, seed);
  yield longHistory(samples, count + 1);
}

/** Some of the samples, whole and damaged, and noise. It begins with all samples as they are. */
function mixedHistory(samples: readonly Uint8Array[], seed: number): Uint8Array[] {
  const below = diceOf(seed);
  const history = [...samples];
  while (history.length < Math.max(MAX_HISTORY_COMMANDS, 2 * samples.length)) {
    const sample = oneOf(samples, below);
    const kind = below(8);
    if (kind > 2) history.push(sample);
    else if (kind === 2) history.push(sample.slice(0, below(sample.length + 1)));
    else if (kind === 1) history.push(sample.map((byte, at) => at === seed % 8 ? below(256) : byte));
    else history.push(noise(below(MAX_NOISE_BYTES), below));
  }
  return [...history, noise(below(LONG_BYTES), below), stretched(oneOf(samples, below), below(LONG_BYTES))];
}

/** Each sample is made very long, because a machine may read each kind of command in its own way. */
function longHistory(samples: readonly Uint8Array[], seed: number): Uint8Array[] {
  const below = diceOf(seed);
  return [
    ...samples,
    noise(LONG_BYTES, below),
    ...samples.map((sample) => stretched(sample, VERY_LONG_BYTES)),
    noise(MAX_COMMAND_BYTES, below),
    stretched(oneOf(samples, below), MAX_COMMAND_BYTES),
  ];
}

/**
 * Histories in which one command may return what others have stored, as a queue's pop does. Each sample is padded at
 * several offsets, because padding at the end would only make a format such as JSON invalid.
 */
export function* largeResultHistories(samples: readonly Uint8Array[]): Generator<Uint8Array[]> {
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

function oneOf(samples: readonly Uint8Array[], below: Dice): Uint8Array {
  return samples[below(samples.length)] ?? new Uint8Array();
}

function noise(length: number, below: Dice): Uint8Array {
  return new Uint8Array(length).map(() => below(256));
}

/** A sample with its last byte repeated up to a length. So it begins as it should, and text stays text. */
function stretched(sample: Uint8Array, length: number): Uint8Array {
  const bytes = new Uint8Array(Math.max(length, sample.length)).fill(sample.at(-1) ?? 0);
  bytes.set(sample);
  return bytes;
}

/** Whole numbers below a limit, the same for one seed each time (xorshift32). */
function diceOf(seed: number): Dice {
  let state = Math.imul(seed, 0x9e3779b1) | 1;
  return (limit) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % limit;
  };
}
