/**
 * The entry type shared by reads and watch events.
 *
 * @module
 */
import { type Encoding, formatVersionstamp, type StoredEntry } from "../../../packraft/mod.ts";
import { decodeTupleKey, decodeU64, decodeV8, type KeyPart } from "../../encodings/mod.ts";

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
/** The maximum `Date`. The store accepts later expiry times, and an invalid `Date` would break exports. */
export const MAX_DATE_MS = 8_640_000_000_000_000;

/**
 * A key with its value, version and expiry.
 *
 * @example
 * ```ts ignore
 * const { version } = await client.put("color", "green");
 * const entry = await client.get("color");
 * console.log(entry?.keyText, entry?.text, entry?.version === version); // color green true
 * ```
 */
export class Entry {
  /** The bytes of the key. */
  readonly key: Uint8Array;
  /** The bytes of the value. */
  readonly value: Uint8Array;
  /** How `value` is encoded. */
  readonly encoding: Encoding;
  /** The version of the write that set this value: 20 hex digits, increasing across the whole store. */
  readonly version: string;
  /** The wall-clock expiry time, if any. */
  readonly expiresAt: Date | undefined;
  /** The remaining TTL as of the store's latest write to any key, if the key has one. */
  readonly ttlMs: number | undefined;

  /** @ignore Entries come from reads and watches. */
  constructor({ key, value, encoding, version, expiresAtMs, ttlMs }: StoredEntry) {
    this.key = key;
    this.value = value;
    this.encoding = encoding;
    this.version = formatVersionstamp(version);
    this.expiresAt = expiresAtMs === 0 ? undefined : new Date(Math.min(expiresAtMs, MAX_DATE_MS));
    this.ttlMs = ttlMs === 0 ? undefined : ttlMs;
  }

  /** The key decoded as UTF-8. */
  get keyText(): string {
    return decoder.decode(this.key);
  }

  /** The key decoded as a tuple, for entries of a database. Throws a `TypeError` if it is not one. */
  get keyTuple(): KeyPart[] {
    return decodeTupleKey(this.key);
  }

  /** The value as a string. Bytes are decoded as UTF-8. */
  get text(): string {
    const data = this.data;
    return data instanceof Uint8Array ? decoder.decode(data) : String(data);
  }

  /** The decoded value: a `Uint8Array`, a bigint for "u64", or the deserialized value for "v8". */
  get data(): unknown {
    if (this.encoding === "bytes") return this.value;
    return this.encoding === "u64" ? decodeU64(this.value) : decodeV8(this.value);
  }
}
