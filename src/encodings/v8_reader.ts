/**
 * Reads a JavaScript value that V8 has serialised, versions 13 to 16. Works in any engine.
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
 * Throws a `TypeError` if the bytes are no such value, or if this runtime lacks the class of an object.
 * A crafted value can exhaust CPU or memory, so decode only values from writers that you trust.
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
  /** The objects in the order in which they began. References name their positions. */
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
        return this.#viewOf(this.#referred());
      case TAG.object:
        return this.#withProperties(this.#begun({}), TAG.objectEnd);
      case TAG.denseArray:
        return this.#denseArray();
      case TAG.sparseArray:
        return this.#sparseArray();
      case TAG.date:
        return this.#begun(new Date(input.double()));
      case TAG.trueObject:
        return this.#begun(Object(true));
      case TAG.falseObject:
        return this.#begun(Object(false));
      case TAG.numberObject:
        return this.#begun(Object(input.double()));
      case TAG.bigintObject:
        return this.#begun(Object(input.bigint()));
      case TAG.stringObject:
        return this.#begun(Object(this.#text()));
      case TAG.regExp:
        return this.#regExp();
      case TAG.map:
        return this.#map();
      case TAG.set:
        return this.#set();
      case TAG.buffer:
        return this.#viewOf(this.#begun(input.raw(input.varint()).buffer));
      case TAG.resizableBuffer:
        return this.#viewOf(this.#resizableBuffer());
      case TAG.error:
        return this.#error();
      case TAG.hostObject:
        throw new TypeError(
          "this value holds an object of Deno, such as a Blob: only Deno.openKv can read it",
        );
    }
    throw input.broken(`nothing begins with ${tag}`);
  }

  #begun<T extends object>(object: T): T {
    this.#objects.push(object);
    return object;
  }

  #referred(): object {
    const place = this.#input.varint();
    const object = this.#objects[place];
    if (object === undefined) throw this.#input.broken(`there is no object ${place} yet`);
    return object;
  }

  #text(): string {
    const text = this.#input.text(this.#input.tag());
    if (text === undefined) throw this.#input.broken("a text is due");
    return text;
  }

  /** Reads names and values up to the tag `end`, and checks their number. */
  #withProperties<T extends object>(object: T, end: number): T {
    const input = this.#input;
    let count = 0;
    for (let tag = input.tag(); tag !== end; tag = input.tag()) {
      const name = this.#value(tag);
      if (typeof name !== "string" && typeof name !== "number") throw input.broken("a name is due");
      // Defined and not assigned, because "__proto__" is a name like any other.
      Object.defineProperty(object, name, {
        value: this.value(),
        configurable: true,
        enumerable: true,
        writable: true,
      });
      count++;
    }
    if (input.varint() !== count) throw input.broken(`there are ${count} properties, and it says otherwise`);
    return object;
  }

  #denseArray(): unknown[] {
    const input = this.#input;
    const length = input.varint();
    if (length > input.remaining) throw input.broken(`an array of ${length} does not fit`);
    const array = this.#begun<unknown[]>([]);
    for (let i = 0; i < length; i++) {
      const tag = input.tag();
      if (tag === TAG.hole) array.length = i + 1;
      else array[i] = this.#value(tag);
    }
    return this.#withLength(array, TAG.denseArrayEnd, length);
  }

  #sparseArray(): unknown[] {
    const length = this.#input.varint();
    if (length >= 2 ** 32) throw this.#input.broken(`no array is as long as ${length}`);
    const array = this.#begun<unknown[]>([]);
    // At the greatest length V8 keeps no room for holes, and then stays so. Else 10 B could take 240 MB.
    array.length = 2 ** 32 - 1;
    array.length = length;
    return this.#withLength(array, TAG.sparseArrayEnd, length);
  }

  #withLength(array: unknown[], end: number, length: number): unknown[] {
    this.#withProperties(array, end);
    if (this.#input.varint() !== length) throw this.#input.broken("the lengths of an array differ");
    return array;
  }

  #regExp(): object {
    const source = this.#text();
    const bits = this.#input.varint();
    const flags = REG_EXP_FLAGS.filter((_, i) => Math.floor(bits / 2 ** i) % 2 === 1).join("");
    return this.#begun(new RegExp(source, flags));
  }

  /** Reads the items of a map or set up to its end. */
  *#items(end: number): Generator<unknown> {
    let count = 0;
    for (let tag = this.#input.tag(); tag !== end; tag = this.#input.tag()) {
      yield this.#value(tag);
      count++;
    }
    if (this.#input.varint() !== count) {
      throw this.#input.broken(`there are ${count} items, and it says otherwise`);
    }
  }

  #map(): Map<unknown, unknown> {
    const map = this.#begun(new Map<unknown, unknown>());
    const items = this.#items(TAG.mapEnd);
    for (let key = items.next(); key.done !== true; key = items.next()) {
      const value = items.next();
      if (value.done === true) throw this.#input.broken("a key of a map has no value");
      map.set(key.value, value.value);
    }
    return map;
  }

  #set(): Set<unknown> {
    const set = this.#begun(new Set<unknown>());
    for (const item of this.#items(TAG.setEnd)) set.add(item);
    return set;
  }

  #resizableBuffer(): ArrayBuffer {
    const input = this.#input;
    const [byteLength, maxByteLength] = [input.varint(), input.varint()];
    if (byteLength > maxByteLength) throw input.broken("a buffer is longer than it may be");
    const bytes = input.raw(byteLength);
    const buffer = new ArrayBuffer(byteLength, { maxByteLength });
    new Uint8Array(buffer).set(bytes);
    return this.#begun(buffer);
  }

  /** The view that follows this buffer, if there is one; else the object itself. */
  #viewOf(object: object): object {
    const input = this.#input;
    if (!(object instanceof ArrayBuffer) || !input.skipTag(TAG.view)) return object;
    const name = VIEW_NAMES.get(input.byte()) ?? "";
    const byteOffset = input.varint();
    const byteLength = input.varint();
    const flags = input.version >= VIEW_FLAGS_VERSION ? input.varint() : 0;
    const View = viewClass(name);
    if (View === undefined) throw input.broken(`there is no ${name || "such view"} in this runtime`);
    if (byteOffset + byteLength > object.byteLength) throw input.broken("a view is longer than its buffer");
    if (flags % 2 === VIEW_TRACKS_LENGTH) return this.#begun(new View(object, byteOffset));
    return this.#begun(new View(object, byteOffset, byteLength / (View.BYTES_PER_ELEMENT ?? 1)));
  }

  #error(): Error {
    const input = this.#input;
    let tag = input.tag();
    const className = ERROR_NAMES.get(tag);
    if (className !== undefined) tag = input.tag();
    const ErrorClass = ERROR_CLASSES[className ?? "Error"] ?? Error;
    const error = this.#begun(new ErrorClass());
    for (; tag !== ERROR_TAG.end; tag = input.tag()) {
      if (tag === ERROR_TAG.message) define(error, "message", this.#text());
      else if (tag === ERROR_TAG.stack) define(error, "stack", this.#text());
      else if (tag === ERROR_TAG.cause) define(error, "cause", this.value());
      else throw input.broken(`nothing in an error begins with ${tag}`);
    }
    return error;
  }
}

/** Defines the property as it is on errors that are made here: loops over the properties do not show it. */
function define(error: Error, name: "message" | "stack" | "cause", value: unknown): void {
  Object.defineProperty(error, name, { value, configurable: true, writable: true });
}
