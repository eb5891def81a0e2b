/**
 * A portable deserializer for V8's serialization format, versions 13 to 16.
 *
 * @module
 */
import { V8Input } from "./v8_input.ts";
import {
  ERROR_CLASS_TAGS,
  ERROR_TAG,
  REG_EXP_FLAGS,
  TAG,
  VIEW_FLAGS_VERSION,
  VIEW_TAGS,
  VIEW_TRACKS_LENGTH,
} from "./v8_tags.ts";
import { viewClass } from "./view_class.ts";

/**
 * Deserializes a V8-encoded value. A crafted value can exhaust CPU or memory, so decode only values from
 * writers that you trust.
 *
 * **Unstable**; see `docs/reference/stability.md`.
 *
 * @example
 * ```ts
 * console.log(decodeV8(Uint8Array.fromHex("ff0f22026869"))); // hi
 * ```
 *
 * @throws {TypeError} if the bytes are malformed or need a class that this runtime lacks
 */
export function decodeV8(bytes: Uint8Array): unknown {
  return new V8Reader(bytes).value();
}

const CONSTANTS = new Map<number, unknown>([
  [TAG.undefined, undefined],
  [TAG.null, null],
  [TAG.true, true],
  [TAG.false, false],
]);
const ERROR_CLASSES = globalThis as unknown as Readonly<Record<string, ErrorConstructor>>;
const VIEW_NAMES = new Map(Object.entries(VIEW_TAGS).map(([name, tag]) => [tag, name]));
const ERROR_NAMES = new Map(Object.entries(ERROR_CLASS_TAGS).map(([name, tag]) => [tag, name]));

class V8Reader {
  readonly #input: V8Input;
  /** The objects decoded so far, indexed by object id, for resolving back-references. */
  readonly #objects: object[] = [];

  constructor(bytes: Uint8Array) {
    this.#input = new V8Input(bytes);
  }

  value(): unknown {
    return this.#value(this.#input.tag());
  }

  #value(tag: number): unknown {
    return CONSTANTS.has(tag)
      ? CONSTANTS.get(tag)
      : this.#input.number(tag) ?? this.#input.text(tag) ?? this.#object(tag);
  }

  #object(tag: number): object {
    const input = this.#input;
    switch (tag) {
      case TAG.reference:
        return this.#readOptionalView(this.#readReference());
      case TAG.object:
        return this.#withProperties(this.#register({}), TAG.objectEnd);
      case TAG.denseArray:
        return this.#denseArray();
      case TAG.sparseArray:
        return this.#sparseArray();
      case TAG.date:
        return this.#register(new Date(input.double()));
      case TAG.trueObject:
        return this.#register(Object(true));
      case TAG.falseObject:
        return this.#register(Object(false));
      case TAG.numberObject:
        return this.#register(Object(input.double()));
      case TAG.bigintObject:
        return this.#register(Object(input.bigint()));
      case TAG.stringObject:
        return this.#register(Object(this.#text()));
      case TAG.regExp:
        return this.#regExp();
      case TAG.map:
        return this.#map();
      case TAG.set:
        return this.#set();
      case TAG.buffer:
        return this.#readOptionalView(this.#register(input.raw(input.varint()).buffer));
      case TAG.resizableBuffer:
        return this.#readOptionalView(this.#resizableBuffer());
      case TAG.error:
        return this.#error();
      case TAG.hostObject:
        throw new TypeError(
          "value contains a Deno host object, such as a Blob; read it with Deno.openKv",
        );
    }
    throw input.malformed(`unknown tag ${tag}`);
  }

  #register<T extends object>(object: T): T {
    this.#objects.push(object);
    return object;
  }

  #readReference(): object {
    const id = this.#input.varint();
    const object = this.#objects[id];
    if (object === undefined) throw this.#input.malformed(`dangling reference to object ${id}`);
    return object;
  }

  #text(): string {
    const text = this.#input.text(this.#input.tag());
    if (text === undefined) throw this.#input.malformed("expected a string");
    return text;
  }

  /** Reads properties up to the `end` tag and verifies their count. */
  #withProperties<T extends object>(object: T, end: number): T {
    const input = this.#input;
    let count = 0;
    for (let tag = input.tag(); tag !== end; tag = input.tag()) {
      const name = this.#value(tag);
      if (typeof name !== "string" && typeof name !== "number") {
        throw input.malformed("expected a property name");
      }
      const value = this.value();
      // Assignment is much faster, but would call an inherited setter, such as that of "__proto__".
      if (name in object) {
        Object.defineProperty(object, name, { value, configurable: true, enumerable: true, writable: true });
      } else (object as Record<string | number, unknown>)[name] = value;
      count++;
    }
    if (input.varint() !== count) throw input.malformed(`property count mismatch (read ${count})`);
    return object;
  }

  #denseArray(): unknown[] {
    const input = this.#input;
    const length = input.varint();
    if (length > input.remaining) throw input.malformed(`array length ${length} exceeds the input`);
    const array = this.#register<unknown[]>([]);
    for (let i = 0; i < length; i++) {
      const tag = input.tag();
      if (tag === TAG.hole) array.length = i + 1;
      else array[i] = this.#value(tag);
    }
    return this.#withLength(array, TAG.denseArrayEnd, length);
  }

  #sparseArray(): unknown[] {
    const length = this.#input.varint();
    if (length >= 2 ** 32) throw this.#input.malformed(`invalid array length ${length}`);
    const array = this.#register<unknown[]>([]);
    // Force V8's dictionary mode, where holes take no memory. Otherwise 10 B of input could allocate 240 MB.
    array.length = 2 ** 32 - 1;
    array.length = length;
    return this.#withLength(array, TAG.sparseArrayEnd, length);
  }

  #withLength(array: unknown[], end: number, length: number): unknown[] {
    this.#withProperties(array, end);
    if (this.#input.varint() !== length) throw this.#input.malformed("array length mismatch");
    return array;
  }

  #regExp(): object {
    const source = this.#text();
    const bits = this.#input.varint();
    const flags = REG_EXP_FLAGS.filter((_, i) => Math.floor(bits / 2 ** i) % 2 === 1).join("");
    return this.#register(new RegExp(source, flags));
  }

  /** Reads map or set items up to the `end` tag and verifies their count. */
  *#items(end: number): Generator<unknown> {
    let count = 0;
    for (let tag = this.#input.tag(); tag !== end; tag = this.#input.tag()) {
      yield this.#value(tag);
      count++;
    }
    if (this.#input.varint() !== count) {
      throw this.#input.malformed(`item count mismatch (read ${count})`);
    }
  }

  #map(): Map<unknown, unknown> {
    const map = this.#register(new Map<unknown, unknown>());
    const items = this.#items(TAG.mapEnd);
    for (let key = items.next(); key.done !== true; key = items.next()) {
      const value = items.next();
      if (value.done === true) throw this.#input.malformed("map key without a value");
      map.set(key.value, value.value);
    }
    return map;
  }

  #set(): Set<unknown> {
    const set = this.#register(new Set<unknown>());
    for (const item of this.#items(TAG.setEnd)) set.add(item);
    return set;
  }

  #resizableBuffer(): ArrayBuffer {
    const input = this.#input;
    const byteLength = input.varint();
    const maxByteLength = input.varint();
    if (byteLength > maxByteLength) throw input.malformed("buffer exceeds its maxByteLength");
    const bytes = input.raw(byteLength);
    const buffer = new ArrayBuffer(byteLength, { maxByteLength });
    new Uint8Array(buffer).set(bytes);
    return this.#register(buffer);
  }

  /** If `object` is a buffer followed by a view, returns the view; otherwise `object`. */
  #readOptionalView(object: object): object {
    const input = this.#input;
    if (!(object instanceof ArrayBuffer) || !input.skipTag(TAG.view)) return object;
    const name = VIEW_NAMES.get(input.byte()) ?? "";
    const byteOffset = input.varint();
    const byteLength = input.varint();
    const flags = input.version >= VIEW_FLAGS_VERSION ? input.varint() : 0;
    const View = viewClass(name);
    if (View === undefined) throw input.malformed(`unsupported view type ${name || "(unknown)"}`);
    if (byteOffset + byteLength > object.byteLength) throw input.malformed("view exceeds its buffer");
    if (flags % 2 === VIEW_TRACKS_LENGTH) return this.#register(new View(object, byteOffset));
    return this.#register(new View(object, byteOffset, byteLength / (View.BYTES_PER_ELEMENT ?? 1)));
  }

  #error(): Error {
    const input = this.#input;
    let tag = input.tag();
    const className = ERROR_NAMES.get(tag);
    if (className !== undefined) tag = input.tag();
    const ErrorClass = ERROR_CLASSES[className ?? "Error"] ?? Error;
    const error = this.#register(new ErrorClass());
    for (; tag !== ERROR_TAG.end; tag = input.tag()) {
      if (tag === ERROR_TAG.message) define(error, "message", this.#text());
      else if (tag === ERROR_TAG.stack) define(error, "stack", this.#text());
      else if (tag === ERROR_TAG.cause) define(error, "cause", this.value());
      else throw input.malformed(`unexpected tag ${tag} in an error`);
    }
    return error;
  }
}

/** Defines a non-enumerable property, as on native errors. */
function define(error: Error, name: "message" | "stack" | "cause", value: unknown): void {
  Object.defineProperty(error, name, { value, configurable: true, writable: true });
}
