/**
 * Prepares a value for V8 serialization, which keeps only the public fields of a class instance. A `Money` with a
 * private `#cents` would silently arrive as `{}`. Private fields cannot be detected, so every instance is replaced by
 * its `toJSON()`, or else rejected.
 *
 * @module
 */
import { ERROR_CLASS_TAGS } from "./v8_tags.ts";
import { checkDepth, getTypeTag } from "./v8_writer.ts";

/** Built-in types that contain no other values, and that the serializer restores. */
const LEAF_TYPES = new Set(["Date", "RegExp", "ArrayBuffer", "Boolean", "Number", "BigInt"]);

/**
 * Returns a copy that `encodeV8` serializes without losing content. Shared and circular references are kept.
 *
 * @param name starts the path in an error, as in `message.items[0].price`
 * @throws {TypeError} for a function, a symbol, or a class instance without `toJSON()`
 */
export function toCloneable(value: unknown, name: string): unknown {
  return new Copier().copy(value, name);
}

class Copier {
  readonly #copies = new Map<object, unknown>();
  readonly #path: string[] = [];

  copy(value: unknown, field: string): unknown {
    this.#path.push(field);
    if (typeof value === "function" || typeof value === "symbol") {
      this.#reject(`a ${typeof value}; remove it`);
    }
    const isObject = typeof value === "object" && value !== null;
    const copy = isObject ? this.#copies.get(value) ?? this.#copyObject(value) : value;
    this.#path.pop();
    return copy;
  }

  #copyObject(object: object): unknown {
    checkDepth(this.#path.length);
    // Built-in types come first, because a Buffer and a Date have a `toJSON()` too.
    if (ArrayBuffer.isView(object)) return object;
    const builtIn = this.#copyBuiltIn(object);
    if (builtIn !== undefined) return builtIn;
    if ("toJSON" in object && typeof object.toJSON === "function") {
      const json = object.toJSON(this.#path.at(-1));
      if (json !== object) return this.copy(json, "toJSON()");
    } else if (!isPlain(object)) {
      const name = object.constructor?.name || "a class";
      this.#reject(
        `an instance of ${name}, which may lose its content; pass plain data, or give the class a toJSON()`,
      );
    }
    // Without a prototype, a field named "__proto__" is copied like any other.
    const copy = this.#remember(
      object,
      Array.isArray(object) ? new Array(object.length) : Object.create(null),
    );
    for (const [field, value] of Object.entries(object)) copy[field] = this.copy(value, field);
    return copy;
  }

  /** Goes by type tags, since an object from another realm, such as a test runner's sandbox, fails `instanceof`. */
  #copyBuiltIn(object: object): object | undefined {
    const type = getTypeTag(object);
    if (type === "Object" || type === "Array") return undefined;
    // A subclass may have private fields. Fake timers replace `Date` with one that has none.
    const className = type === "Error" ? (object as Error).name : type;
    if (object.constructor?.name !== className && object.constructor !== Date) return undefined;
    if (type === "String") return object;
    // The serializer would drop additional fields, such as an error's `code`.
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

  #reject(problem: string): never {
    const [name, ...fields] = this.#path;
    throw new TypeError(`${name}${fields.map(formatField).join("")} is ${problem}`);
  }
}

function isPlain(object: object): boolean {
  if (Array.isArray(object)) return object.constructor?.name === "Array";
  const prototype = Object.getPrototypeOf(object);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

function formatField(field: string): string {
  if (/^\d+$/.test(field)) return `[${field}]`;
  return /^[\w$()]+$/.test(field) ? `.${field}` : `[${JSON.stringify(field)}]`;
}
