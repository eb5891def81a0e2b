/**
 * A portable serializer for V8's format. Its output matches V8's except for arrays that V8 marks as holey,
 * and for partial buffer views, which are stored without the rest of their buffer.
 *
 * @module
 */
import type { Sliced } from "./sliced.ts";
import { V8Output } from "./v8_output.ts";
import { ERROR_CLASS_TAGS, ERROR_TAG, REG_EXP_FLAGS, TAG, VIEW_OF_RESIZABLE, VIEW_TAGS } from "./v8_tags.ts";
import { viewClass } from "./view_class.ts";

/**
 * Serializes a value in V8's structured clone format, as Deno KV stores it.
 *
 * **Unstable**; see `docs/reference/stability.md`.
 *
 * @example
 * ```ts
 * console.log(encodeV8("hi").toHex()); // ff0f22026869
 * ```
 *
 * @throws {TypeError} for functions, symbols, promises, weak collections, host objects such as `Blob`, and
 * nesting deeper than 1,000 levels
 */
export function encodeV8(value: unknown): Uint8Array<ArrayBuffer> {
  const writer = new V8Writer();
  writer.value(value);
  return writer.output.finish();
}

const VALUES_PER_SLICE = 2_048;

/**
 * Serializes a result of `JSON.parse` like {@linkcode encodeV8}, but interruptibly. It relies on such a value
 * having no holes, classes or shared objects.
 */
export function* encodeJsonAsV8(json: unknown): Sliced<Uint8Array<ArrayBuffer>> {
  const writer = new V8Writer();
  const { output } = writer;
  let valueCount = 0;
  function* write(value: unknown, depth: number): Sliced {
    if (++valueCount % VALUES_PER_SLICE === 0) yield;
    if (typeof value !== "object" || value === null) return writer.value(value);
    checkDepth(depth);
    if (Array.isArray(value)) {
      output.tag(TAG.denseArray);
      output.varint(value.length);
      for (const item of value) yield* write(item, depth + 1);
      output.tag(TAG.denseArrayEnd);
      output.varint(0); // the number of named properties
      return output.varint(value.length);
    }
    const names = Object.keys(value);
    output.tag(TAG.object);
    for (const name of names) {
      writeName(output, name);
      yield* write((value as Record<string, unknown>)[name], depth + 1);
    }
    output.tag(TAG.objectEnd);
    output.varint(names.length);
  }
  yield* write(json, 1);
  return output.finish();
}

/**
 * The classes that cannot be serialized, because they have internal state that their properties do not
 * expose.
 */
const UNCLONABLE = new Set([
  "Arguments",
  "AsyncGenerator",
  "Blob",
  "CryptoKey",
  "DOMException",
  "File",
  "Generator",
  "Promise",
  "SharedArrayBuffer",
  "WeakMap",
  "WeakRef",
  "WeakSet",
]);

/** Marks the objects for which Deno has an encoding of its own. */
const DENO_HOST_OBJECT = Symbol.for("Deno.core.hostObject");

/** Classes with a dedicated encoding, even if a subclass overrides `Symbol.toStringTag`. */
const BUILT_IN = [Map, Set, Date, RegExp, Error, ArrayBuffer];
/**
 * The deepest nesting of a value that may be serialized. The limit ensures that stored values can be decoded:
 * the reader uses more stack than the writer.
 */
export const MAX_V8_DEPTH = 1_000;

class V8Writer {
  readonly output = new V8Output();
  /**
   * The id of each object written so far. Repeated objects are written as back-references to their ids, which
   * also handles cycles.
   */
  readonly #objectIds = new Map<object, number>();
  #depth = 0;

  value(value: unknown): void {
    const { output } = this;
    switch (typeof value) {
      case "undefined":
        return output.tag(TAG.undefined);
      case "boolean":
        return output.tag(value ? TAG.true : TAG.false);
      case "number":
        return output.number(value);
      case "bigint":
        output.tag(TAG.bigint);
        return output.bigint(value);
      case "string":
        return output.text(value);
      case "object":
        if (value === null) return output.tag(TAG.null);
        checkDepth(++this.#depth);
        this.#object(value);
        return void this.#depth--;
      default:
        throw new TypeError(`${String(value)} could not be cloned.`);
    }
  }

  #object(object: object): void {
    if (ArrayBuffer.isView(object) && !this.#objectIds.has(object)) {
      // Copy a view that covers only part of its buffer. V8's format includes the whole buffer, which could
      // leak secrets: Node's Buffers share pooled memory, and so do the values that this client has read.
      const isPartial = object.byteLength < object.buffer.byteLength;
      if (isPartial && !this.#objectIds.has(object.buffer)) return this.#object(copyView(object));
      this.#object(object.buffer);
    }
    const id = this.#objectIds.get(object);
    if (id !== undefined) {
      this.output.tag(TAG.reference);
      return this.output.varint(id);
    }
    this.#objectIds.set(object, this.#objectIds.size);
    if (Array.isArray(object)) return this.#array(object);
    if (ArrayBuffer.isView(object)) return this.#view(object);
    // Use the type tag too: `instanceof` misses objects from other realms, such as a `node:vm` context.
    const kind = getTypeTag(object);
    if (DENO_HOST_OBJECT in object) throw new TypeError(`#<${kind}> could not be cloned.`);
    if (kind === "Object") return this.#plain(object);
    if (!UNCLONABLE.has(kind) && !kind.startsWith("Temporal.") && !(object instanceof Blob)) {
      const name = BUILT_IN.find((Class) => object instanceof Class)?.name ?? kind;
      if (Object.hasOwn(this.#writers, name)) return this.#writers[name]?.(object as never);
      // Write an object with an unknown type tag as a plain object only if it has properties. Otherwise its
      // state is internal, and it would be decoded as {}.
      if (Object.keys(object).length > 0) return this.#plain(object);
    }
    throw new TypeError(`#<${kind}> could not be cloned.`);
  }

  readonly #writers: Readonly<Record<string, (object: never) => void>> = {
    Date: (date: Date) => {
      this.output.tag(TAG.date);
      this.output.double(date.getTime());
    },
    RegExp: (expression: RegExp) => {
      this.output.tag(TAG.regExp);
      this.output.text(expression.source);
      this.output.varint(
        REG_EXP_FLAGS.reduce((bits, flag, i) => {
          return bits + (flag !== "" && expression.flags.includes(flag) ? 2 ** i : 0);
        }, 0),
      );
    },
    Map: (map: Map<unknown, unknown>) => {
      this.output.tag(TAG.map);
      // Copied first: a getter among the values may change the map during the write.
      const items = [...Map.prototype.entries.call(map)].flat(1);
      for (const item of items) this.value(item);
      this.output.tag(TAG.mapEnd);
      this.output.varint(items.length);
    },
    Set: (set: Set<unknown>) => {
      this.output.tag(TAG.set);
      const items = [...Set.prototype.values.call(set)];
      for (const item of items) this.value(item);
      this.output.tag(TAG.setEnd);
      this.output.varint(items.length);
    },
    ArrayBuffer: (buffer: ArrayBuffer) => {
      this.output.tag(buffer.resizable ? TAG.resizableBuffer : TAG.buffer);
      this.output.varint(buffer.byteLength);
      if (buffer.resizable) this.output.varint(buffer.maxByteLength);
      this.output.raw(new Uint8Array(buffer));
    },
    Error: (error: Error) => this.#error(error),
    Boolean: (boxed: boolean) => this.output.tag(boxed.valueOf() ? TAG.trueObject : TAG.falseObject),
    Number: (boxed: number) => {
      this.output.tag(TAG.numberObject);
      this.output.double(boxed.valueOf());
    },
    BigInt: (boxed: bigint) => {
      this.output.tag(TAG.bigintObject);
      this.output.bigint(boxed.valueOf());
    },
    String: (boxed: string) => {
      this.output.tag(TAG.stringObject);
      this.output.text(boxed.valueOf());
    },
  };

  /** Writes the properties, and returns how many there were. */
  #properties(object: object, names: readonly string[]): number {
    let count = 0;
    for (const name of names) {
      // An earlier getter may have deleted this property.
      if (!Object.hasOwn(object, name)) continue;
      writeName(this.output, name);
      this.value((object as Record<string, unknown>)[name]);
      count++;
    }
    return count;
  }

  #plain(object: object): void {
    this.output.tag(TAG.object);
    const count = this.#properties(object, Object.keys(object));
    this.output.tag(TAG.objectEnd);
    this.output.varint(count);
  }

  #array(array: readonly unknown[]): void {
    const { length } = array;
    const names = Object.keys(array);
    const isDense = names.length >= length && (length === 0 || names[length - 1] === `${length - 1}`);
    this.output.tag(isDense ? TAG.denseArray : TAG.sparseArray);
    this.output.varint(length);
    for (let i = 0; isDense && i < length; i++) this.value(array[i]);
    const count = this.#properties(array, isDense ? names.slice(length) : names);
    this.output.tag(isDense ? TAG.denseArrayEnd : TAG.sparseArrayEnd);
    this.output.varint(count);
    this.output.varint(length);
  }

  #view(view: ArrayBufferView): void {
    const kind = getTypeTag(view);
    const tag = VIEW_TAGS[kind];
    if (tag === undefined) throw new TypeError(`#<${kind}> could not be cloned.`);
    this.output.tag(TAG.view);
    this.output.tag(tag);
    this.output.varint(view.byteOffset);
    this.output.varint(view.byteLength);
    this.output.varint((view.buffer as ArrayBuffer).resizable ? VIEW_OF_RESIZABLE : 0);
  }

  #error(error: Error): void {
    const { output } = this;
    output.tag(TAG.error);
    const classTag = Object.hasOwn(ERROR_CLASS_TAGS, error.name) ? ERROR_CLASS_TAGS[error.name] : undefined;
    if (classTag !== undefined) output.tag(classTag);
    if (Object.hasOwn(error, "message")) {
      output.tag(ERROR_TAG.message);
      output.text(String(error.message));
    }
    if (typeof error.stack === "string") {
      output.tag(ERROR_TAG.stack);
      output.text(error.stack);
    }
    if (Object.hasOwn(error, "cause")) {
      output.tag(ERROR_TAG.cause);
      this.value(error.cause);
    }
    output.tag(ERROR_TAG.end);
  }
}

/** The `toString` tag, such as "Map", "Uint8Array" or "Object". */
export function getTypeTag(object: object): string {
  return Object.prototype.toString.call(object).slice("[object ".length, -1);
}

/** Copies a view into a buffer of exactly its size. */
function copyView(view: ArrayBufferView): ArrayBufferView {
  const { buffer, byteOffset, byteLength } = view;
  const View = viewClass(getTypeTag(view));
  if (View === undefined) throw new TypeError(`#<${getTypeTag(view)}> could not be cloned.`);
  return new View((buffer as ArrayBuffer).slice(byteOffset, byteOffset + byteLength), 0);
}

/** Writes a property name: as a number if it is an array index, and otherwise as a string. */
function writeName(output: V8Output, name: string): void {
  const index = Number(name);
  if (index >= 0 && index < 2 ** 32 - 1 && Number.isInteger(index) && `${index}` === name) {
    output.number(index);
  } else output.text(name);
}

export function checkDepth(depth: number): void {
  if (depth > MAX_V8_DEPTH) throw new TypeError(`Value is nested too deeply (max ${MAX_V8_DEPTH} levels)`);
}
