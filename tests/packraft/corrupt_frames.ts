/**
 * Seeded, reproducible corruption of valid frames, and the properties that must hold when reading them.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { encodePacket, type Packet, PacketReader, PackraftError } from "../../packraft/mod.ts";
import { Random } from "../../sim/platform/random.ts";
import { framed } from "./framed.ts";
import { VALID_VECTORS } from "../support/packraft/vectors.ts";

/** The bytes to read and the chunk size to push them in. */
export interface CorruptInput {
  readonly bytes: Uint8Array;
  readonly chunkBytes: number;
}

/** Two consecutive frames with up to three mutations. Their checksums are not updated. */
export function corruptStream(seed: number): CorruptInput {
  const mutator = new Mutator(seed);
  let bytes: Uint8Array = concat([mutator.frame(), mutator.frame()]);
  for (let count = 1 + mutator.below(3); count > 0; count--) bytes = mutator.mutate(bytes);
  return { bytes, chunkBytes: 1 + mutator.below(20) };
}

/** A frame with up to three body mutations and a valid checksum, so that the reader has to decode it. */
export function corruptBody(seed: number): CorruptInput {
  const mutator = new Mutator(seed);
  const original = mutator.frame();
  let body: Uint8Array = original.slice(16);
  for (let count = 1 + mutator.below(3); count > 0; count--) body = mutator.mutate(body);
  const bytes = framed(original[5] ?? 0, body);
  return { bytes, chunkBytes: bytes.length };
}

/** The decoded packets and the code of the error that stopped the reader, or "". */
export interface ReadOutcome {
  readonly packets: readonly Packet[];
  readonly error: string;
}

/** Reads all bytes. Rethrows any error other than a {@linkcode PackraftError}. */
export function readInChunks({ bytes, chunkBytes }: CorruptInput): ReadOutcome {
  const reader = new PacketReader();
  const packets: Packet[] = [];
  try {
    for (let at = 0; at < bytes.length; at += chunkBytes) {
      reader.push(bytes.subarray(at, at + chunkBytes));
      for (let packet = reader.next(); packet !== undefined; packet = reader.next()) packets.push(packet);
    }
    reader.end();
  } catch (error) {
    if (!(error instanceof PackraftError)) throw error;
    return { packets, error: error.code };
  }
  return { packets, error: "" };
}

/** Asserts that the result does not depend on chunking. */
export function assertChunkingIndependent({ bytes }: CorruptInput, chunked: ReadOutcome): void {
  assertEquals(chunked, readInChunks({ bytes, chunkBytes: bytes.length || 1 }));
}

/** Asserts that a decoded packet re-encodes to the same bytes. */
export function assertRoundTrips({ bytes }: CorruptInput, { packets: [packet] }: ReadOutcome): void {
  if (packet !== undefined) assertEquals(encodePacket(packet), bytes);
}

class Mutator {
  readonly #random: Random;

  constructor(seed: number) {
    this.#random = new Random(seed, "fuzz");
  }

  below(count: number): number {
    return this.#random.below(count);
  }

  frame(): Uint8Array {
    return this.#random.pick(VALID_VECTORS).frame;
  }

  /** Applies one random mutation. */
  mutate(bytes: Uint8Array): Uint8Array {
    if (bytes.length === 0) return Uint8Array.of(this.below(256));
    const at = this.below(bytes.length);
    const to = Math.min(bytes.length, at + 1 + this.below(8));
    const head = bytes.subarray(0, at);
    const chunk = bytes.subarray(at, to);
    const tail = bytes.subarray(to);
    switch (this.below(7)) {
      case 0: // flip a bit
        return concat([head, Uint8Array.of((bytes[at] ?? 0) ^ 1 << this.below(8)), bytes.subarray(at + 1)]);
      case 1: // replace a byte, usually with a boundary value
        return concat([head, Uint8Array.of(this.#edgeByte()), bytes.subarray(at + 1)]);
      case 2: // insert
        return concat([head, Uint8Array.from(chunk, () => this.#edgeByte()), bytes.subarray(at)]);
      case 3: // delete
        return concat([head, tail]);
      case 4: // duplicate
        return concat([head, chunk, chunk, tail]);
      case 5: // truncate
        return head;
      default: // splice in part of another frame
        return concat([head, this.frame().subarray(this.below(16)), tail]);
    }
  }

  #edgeByte(): number {
    return this.#random.pick([0, 1, 0x7f, 0x80, 0xff, this.below(256)]);
  }
}
