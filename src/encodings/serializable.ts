/**
 * Decides what a value may contain, for plain keys, databases and jobs alike.
 *
 * JSON and V8's format both keep only the public fields of a class instance. A `Money` with a private
 * `#cents` would silently arrive as `{}`. Private fields cannot be detected, so every instance is replaced by
 * its `toJSON()`, or else rejected. The formats differ only in the built-in types that they keep.
 *
 * @module
 */
import { printable } from "../../packraft/mod.ts";
import { formatFieldPath } from "./field_path.ts";
import { isU64 } from "./u64.ts";
import { ERROR_CLASS_TAGS } from "./v8_tags.ts";
import { checkDepth, getTypeTag } from "./v8_writer.ts";

/** Built-in types that contain no other values, and that V8's format restores. */
const LEAF_TYPES = new Set(["Date", "RegExp", "ArrayBuffer", "Boolean", "Number", "BigInt"]);

/**
 * Returns a copy that `JSON.stringify` or `encodeV8` serializes without losing content. For V8's format,
 * shared and circular references are kept.
 *
 * @param name starts the path in an error, as in `message.items[0].price`
 * @param maxJsonBytes for JSON, the size beyond which to give up. JSON repeats a shared object, so a few
 * dozen that share their children would otherwise exhaust the memory. A value may still turn out to be
 * larger.
 * @throws {TypeError} for a function, a symbol, a Buffer, a class instance without `toJSON()`, or a type that
 * the format lacks, or a value that is too large
 */
export function toSerializable(
  value: unknown,
  format: "json" | "v8",
  name: string,
  maxJsonBytes = Infinity,
): unknown {
  return new Copier(format, maxJsonBytes).copy(value, name);
}

class Copier {
  readonly #isJson: boolean;
  /**
   * The copy of each object visited so far, for detecting shared and circular references. For JSON, which
   * repeats a shared object, it holds only the objects that enclose the current one.
   */
  readonly #copies = new Map<object, unknown>();
  readonly #path: string[] = [];

  readonly #maxJsonBytes: number;
  /** A lower bound for the size of the JSON text so far. */
  #jsonBytes = 0;

  constructor(format: "json" | "v8", maxJsonBytes: number) {
    this.#isJson = format === "json";
    this.#maxJsonBytes = maxJsonBytes;
  }

  copy(value: unknown, field: string): unknown {
    this.#path.push(field);
    const isObject = typeof value === "object" && value !== null;
    const copy = isObject ? this.#copyObject(value) : this.#checkedPrimitive(value);
    this.#path.pop();
    return copy;
  }

  #checkedPrimitive(value: unknown): unknown {
    if (typeof value === "function" || typeof value === "symbol") {
      this.#reject(`a ${typeof value}; remove it`);
    }
    if (!this.#isJson) return value;
    if (typeof value === "string") this.#countJson(value.length);
    if (typeof value === "number" && !Number.isFinite(value)) {
      this.#rejectForJson(`${value}`, "null or a string");
    }
    // JSON has no bigints, but allow one if the application has defined `BigInt.prototype.toJSON`.
    if (typeof value === "bigint" && !hasToJson(Object(value))) this.#rejectForJson("a bigint", "a string");
    return value;
  }

  #countJson(bytes: number): void {
    if ((this.#jsonBytes += bytes) <= this.#maxJsonBytes) return;
    throw new TypeError(
      `${this.#path[0]} is over ${this.#maxJsonBytes} bytes as JSON; split it, or repeat fewer objects`,
    );
  }

  #copyObject(object: object): unknown {
    const known = this.#copies.get(object);
    if (known !== undefined) {
      return this.#isJson ? this.#rejectForJson("a circular reference", "an id") : known;
    }
    checkDepth(this.#path.length);
    // Check for Buffers and built-in types before `toJSON()`, because a Buffer and a Date have that method
    // too.
    if (isBuffer(object)) {
      const alternative = this.#isJson ? "" : " or new Uint8Array(buffer) if only JavaScript reads it";
      this.#reject(
        `a Buffer, which would arrive as another type; pass buffer.toString("base64")${alternative}`,
      );
    }
    if (isRawJson(object)) {
      if (this.#isJson) {
        this.#countJson(object.rawJSON.length);
        return object;
      }
      this.#reject("raw JSON, which only a plain or etcd key can hold; pass a string or a bigint");
    }
    const builtIn = this.#isJson ? undefined : this.#copyBuiltIn(object);
    if (builtIn !== undefined) return builtIn;
    if (hasToJson(object)) {
      const json = object.toJSON(this.#path.at(-1));
      if (json === null && getTypeTag(object) === "Date") {
        this.#reject("an invalid Date; pass a valid one, or null");
      }
      if (json !== object) return this.copy(json, "toJSON()");
    } else if (!isPlain(object)) {
      this.#rejectInstance(object);
    }
    return this.#copyFields(object as Record<string, unknown>);
  }

  #copyFields(object: Record<string, unknown>): object {
    const isArray = Array.isArray(object);
    if (this.#isJson) this.#countJson(isArray ? 2 * object.length + 1 : 2);
    const fields = Object.keys(object);
    // JSON would drop an array's named fields. `Object.keys` lists them after the indexes, so checking the
    // last key is enough.
    if (this.#isJson && isArray && /\D/.test(fields.at(-1) ?? "")) {
      this.#rejectForJson(
        `an array with the field ${JSON.stringify(fields.at(-1))}`,
        "[...array] or an object",
      );
    }
    const copy = this.#remember(object, isArray ? new Array(object.length) : {}) as Record<string, unknown>;
    for (const field of fields) {
      const value = this.copy(object[field], field);
      if (this.#isJson && !isArray && value !== undefined) this.#countJson(field.length + 4);
      // Define an inherited name instead of assigning to it: assigning to "__proto__" would set the
      // prototype.
      if (field in copy) Object.defineProperty(copy, field, { value, enumerable: true });
      else copy[field] = value;
    }
    if (this.#isJson) this.#copies.delete(object);
    return copy;
  }

  /**
   * Returns what to serialize for a built-in object that V8's format preserves fully, such as a plain Map or
   * Date, or undefined for any other object. It uses type tags, since an object from another realm, such as a
   * test runner's sandbox, fails `instanceof`.
   */
  #copyBuiltIn(object: object): object | undefined {
    const type = getTypeTag(object);
    if (type === "Object" || type === "Array") return undefined;
    // Don't treat a subclass as a built-in, because its private fields would be lost. Allow the global `Date`
    // even if fake timers have replaced it with a subclass, since that subclass has no private fields.
    const className = type === "Error" ? (object as Error).name : type;
    if (object.constructor?.name !== className && object.constructor !== Date) return undefined;
    if (type === "String" || ArrayBuffer.isView(object)) return object;
    // Don't accept a built-in with additional fields, such as an error's `code`: the serializer would drop
    // them.
    if (Object.keys(object).length > 0) return undefined;
    if (type === "Map") return this.#copyMap(object as Map<unknown, unknown>);
    if (type === "Set") return this.#copySet(object as Set<unknown>);
    if (type === "Error") return this.#copyError(object as Error);
    return LEAF_TYPES.has(type) ? object : undefined;
  }

  #copyMap(map: Map<unknown, unknown>): object {
    const copy = this.#remember(map, new Map());
    for (const [key, value] of map) {
      const field = typeof key === "string" ? key : `${copy.size}`;
      copy.set(this.copy(key, "keys()"), this.copy(value, field));
    }
    return copy;
  }

  #copySet(set: Set<unknown>): object {
    const copy = this.#remember(set, new Set());
    for (const item of set) copy.add(this.copy(item, `${copy.size}`));
    return copy;
  }

  #copyError(error: Error): object | undefined {
    const { name, message, stack } = error;
    if (name !== "Error" && !Object.hasOwn(ERROR_CLASS_TAGS, name)) return undefined;
    const copy = this.#remember(error, Object.assign(new Error(message), { name, stack }));
    if ("cause" in error) copy.cause = this.copy(error.cause, "cause");
    return copy;
  }

  #remember<Copy>(original: object, copy: Copy): Copy {
    this.#copies.set(original, copy);
    return copy;
  }

  #rejectInstance(object: object): never {
    const type = getTypeTag(object);
    const instance = `an instance of ${object.constructor?.name || "a class"}`;
    if (type === "Promise") this.#reject("a Promise; await it");
    if (isU64(object)) {
      const replacement = this.#isJson ? "a number or a string" : "a bigint";
      this.#reject(`a KvU64, which can only be the whole value of put() or set(); pass ${replacement}`);
    }
    if (this.#isJson) {
      if (type === "Map" || type === "Set") this.#rejectForJson(instance, "an array of its items");
      if (type === "ArrayBuffer" || ArrayBuffer.isView(object)) this.#rejectForJson(instance, "base64 text");
    }
    this.#reject(
      `${instance}, which may lose its content; pass the fields that you need, or give the class a toJSON()`,
    );
  }

  #rejectForJson(found: string, replacement: string): never {
    this.#reject(`${found}, which has no JSON form; pass ${replacement}`);
  }

  #reject(problem: string): never {
    throw new TypeError(printable(`${formatFieldPath(this.#path)} is ${problem}`));
  }
}

function hasToJson(object: object): object is { toJSON(field?: string): unknown } {
  return "toJSON" in object && typeof object.toJSON === "function";
}

/**
 * Whether an object is a Node.js `Buffer`. Works without the global `Buffer`, which not every runtime has.
 */
function isBuffer(object: object): boolean {
  return ArrayBuffer.isView(object) && "isBuffer" in object.constructor;
}

/**
 * Whether an object is a result of `JSON.rawJSON`. `JSON.rawJSON("1")` looks like a
 * plain object, but a copy would be written as `{"rawJSON":"1"}`.
 */
function isRawJson(object: object): object is { readonly rawJSON: string } {
  return (JSON as JSON & { isRawJSON(value: unknown): boolean }).isRawJSON(object);
}

function isPlain(object: object): boolean {
  if (Array.isArray(object)) return object.constructor?.name === "Array";
  const prototype = Object.getPrototypeOf(object);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}
