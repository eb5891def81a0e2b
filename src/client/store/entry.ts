/**
 * A key with its value, as the store gives it.
 *
 * @module
 */
import { type Encoding, type StoredPair, versionstampOf } from "../../../packraft/mod.ts";
import { decodeTupleKey, decodeU64, decodeV8, type KeyPart } from "../../encodings/mod.ts";

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
/** The store takes later times than a `Date` can hold. An invalid `Date` would end every export that meets it. */
export const LAST_DATE_MS = 8_640_000_000_000_000;

/** A pair of the store. */
export class Entry {
  /** The bytes of the key. */
  readonly key: Uint8Array;
  /** The bytes of the value. */
  readonly value: Uint8Array;
  /** What the bytes of the value mean. */
  readonly encoding: Encoding;
  /** The version of the write that set this value: 20 hex digits, which grow with every write in the store. */
  readonly version: string;
  /** When the pair goes by the wall clock; undefined if it has no such end. */
  readonly expiresAt: Date | undefined;
  /** The time that the pair had left at the last write to any key, in ms; undefined if it has no such end. */
  readonly ttlMs: number | undefined;

  /** @ignore Entries come from reads and watches. */
  constructor({ key, value, encoding, version, expiresAtMs, ttlMs }: StoredPair) {
    this.key = key;
    this.value = value;
    this.encoding = encoding;
    this.version = versionstampOf(version);
    this.expiresAt = expiresAtMs === 0 ? undefined : new Date(Math.min(expiresAtMs, LAST_DATE_MS));
    this.ttlMs = ttlMs === 0 ? undefined : ttlMs;
  }

  /** The key as text. */
  get keyText(): string {
    return decoder.decode(this.key);
  }

  /** The key as a tuple, for a key of a database. */
  get keyTuple(): KeyPart[] {
    return decodeTupleKey(this.key);
  }

  /** The value as text. */
  get text(): string {
    const data = this.data;
    return data instanceof Uint8Array ? decoder.decode(data) : String(data);
  }

  /** The value by its encoding: bytes, a BigInt for a U64, or the object that V8 serialised. */
  get data(): unknown {
    if (this.encoding === "bytes") return this.value;
    return this.encoding === "u64" ? decodeU64(this.value) : decodeV8(this.value);
  }
}
