/**
 * Writes NEWS of packraft, change by change. Keys and values are copied in the form that the store has.
 *
 * @module
 */
import { ByteWriter } from "../../packraft/mod.ts";
import { type Change, SET } from "./change_log.ts";

/** About how many bytes of changes one message of news has. */
const NEWS_BYTES = 64 * 1024;

export class NewsWriter {
  readonly #version: number;
  readonly #changes = new ByteWriter(128);
  #count = 0;

  constructor(version: number) {
    this.#version = version;
  }

  /** A long change goes alone: behind others, the longest one would make more than the wire takes. */
  hasRoomFor({ pair }: Change): boolean {
    return this.#count === 0 || this.#changes.length + pair.length <= NEWS_BYTES;
  }

  add({ kind, encoding, pair }: Change): void {
    const writer = this.#changes;
    writer.u8(kind);
    writer.raw(pair);
    if (kind !== SET) writer.varint(0); // no value
    writer.u8(encoding);
    this.#count++;
  }

  finish(isMore: boolean, goneUpTo = 0): Uint8Array {
    const writer = new ByteWriter(this.#changes.length + 32);
    writer.varint(this.#version);
    writer.varint(this.#count);
    writer.raw(this.#changes.view());
    writer.u8(isMore ? 1 : 0);
    writer.varint(goneUpTo);
    return writer.finish();
  }
}
