/**
 * Writes NEWS of packraft, change by change. Keys and values are copied in the form that the store has.
 *
 * @module
 */
import { ByteArena, ByteWriter } from "../../../packraft/mod.ts";
import { type Change, SET } from "./change_log.ts";

/** About how many bytes of changes one message of news has. */
const NEWS_BYTES = 64 * 1024;

/** Most news is short. Buffers of its own would cost more than all the rest. */
const changes = new ByteWriter(1_024);
const whole = new ByteWriter(1_024);
const arena = new ByteArena();

/** Finish one before you make the next: all share their memory. */
export class NewsWriter {
  readonly #version: number;
  #count = 0;

  constructor(version: number) {
    this.#version = version;
    changes.reset();
  }

  /** A long change goes alone: behind others, the longest one would make more than the wire takes. */
  hasRoomFor({ pair }: Change): boolean {
    return this.#count === 0 || changes.length + pair.length <= NEWS_BYTES;
  }

  add({ kind, encoding, pair }: Change): void {
    changes.u8(kind);
    changes.raw(pair);
    if (kind !== SET) changes.varint(0); // no value
    changes.u8(encoding);
    this.#count++;
  }

  finish(isMore: boolean, goneUpTo = 0): Uint8Array {
    whole.reset();
    whole.varint(this.#version);
    whole.varint(this.#count);
    whole.raw(changes.view());
    whole.u8(isMore ? 1 : 0);
    whole.varint(goneUpTo);
    return arena.copy(whole.view());
  }
}
