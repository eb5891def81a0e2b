/**
 * Turns the selector of a list into a range of bytes. The cursors are the same as Deno's.
 *
 * @module
 */
import { prefixRangeOf } from "../../encodings/mod.ts";
import { compareBytes } from "../../../packraft/mod.ts";
import { nextKey } from "../store/keys.ts";
import { keyBytesOf } from "./entries.ts";
import type { KvKey, KvListSelector } from "./types.ts";

interface Parts {
  readonly prefix?: KvKey;
  readonly start?: KvKey;
  readonly end?: KvKey;
}

/** The keys from `from` on and before `before`. */
export interface KeyRange {
  readonly from: Uint8Array;
  readonly before: Uint8Array;
}

/** A copy of the selector. Throws if the selector says too little, or too much. */
export function checkedSelector(selector: KvListSelector): Parts {
  const { prefix, start, end } = selector as Parts;
  if (prefix !== undefined && start !== undefined && end !== undefined) {
    throw new TypeError(
      "Selector can not specify both 'start' and 'end' key when specifying 'prefix'",
    );
  }
  if (prefix === undefined && (start === undefined || end === undefined)) {
    throw new TypeError("Selector must specify either 'prefix' or both 'start' and 'end' key");
  }
  return {
    ...(prefix && { prefix: [...prefix] }),
    ...(start && { start: [...start] }),
    ...(end && { end: [...end] }),
  };
}

/** A selector as bytes. */
export class Selection {
  readonly #from: Uint8Array;
  readonly #before: Uint8Array;
  readonly #hasStart: boolean;
  readonly #hasEnd: boolean;
  /** What all selected keys begin with. Cursors leave it out. */
  readonly #common: Uint8Array;

  constructor({ prefix, start, end }: Parts) {
    const within = prefix && keyBytesOf(prefix);
    const range = within === undefined ? undefined : prefixRangeOf(within);
    const from = start === undefined ? range?.from : keyBytesOf(start);
    const before = end === undefined ? range?.before : keyBytesOf(end);
    if (from === undefined || before === undefined) throw new TypeError("Invalid range");
    if (within !== undefined) {
      if (!beginsWith(from, within)) {
        throw new TypeError("Start key is not in the keyspace defined by prefix");
      }
      if (!beginsWith(before, within)) {
        throw new TypeError("End key is not in the keyspace defined by prefix");
      }
    } else if (compareBytes(from, before) > 0) throw new TypeError("Start key is greater than end key");
    this.#from = from;
    this.#before = before.length === 0 ? nextKey(before) : before; // to the store, no bytes mean no end
    this.#hasStart = start !== undefined;
    this.#hasEnd = end !== undefined;
    this.#common = within ?? commonBeginningOf(from, before);
  }

  /** The part of the range that follows a cursor. */
  after(cursor: string | undefined, isReverse: boolean): KeyRange {
    if (cursor === undefined) return { from: this.#from, before: this.#before };
    const rest = bytesOfBase64(cursor);
    const key = new Uint8Array(this.#common.length + rest.length);
    key.set(this.#common);
    key.set(rest, this.#common.length);
    const range = isReverse
      ? { from: this.#from, before: key }
      : { from: nextKey(key), before: this.#before };
    const isOutside = (this.#hasStart && compareBytes(range.from, this.#from) < 0) ||
      (this.#hasEnd && compareBytes(range.before, this.#before) > 0);
    if (isOutside) throw new TypeError("cursor out of bounds");
    return range;
  }

  cursorAt(key: Uint8Array): string {
    return base64Of(key.subarray(this.#common.length));
  }
}

function beginsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  return key.length > prefix.length && compareBytes(key.subarray(0, prefix.length), prefix) === 0;
}

function commonBeginningOf(a: Uint8Array, b: Uint8Array): Uint8Array {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return a.subarray(0, length);
}

function base64Of(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes)).replaceAll("+", "-").replaceAll("/", "_");
}

function bytesOfBase64(text: string): Uint8Array {
  if (!/^(?:[\w-]{4})*(?:[\w-]{2}==|[\w-]{3}=)?$/.test(text)) throw new TypeError("invalid cursor");
  const characters = atob(text.replaceAll("-", "+").replaceAll("_", "/"));
  return Uint8Array.from(characters, (character) => character.charCodeAt(0));
}
