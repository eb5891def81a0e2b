/**
 * The one-byte tags of V8's serialization format, versions 13 to 16. Each value starts with a version header.
 *
 * @module
 */

export const OLDEST_VERSION = 13;
export const NEWEST_VERSION = 16;
/**
 * The version of V8's format that drafty writes. Node 26 cannot read version 16, which differs only for sizes
 * above 4 GiB.
 */
export const WRITTEN_VERSION = 15;

const code = (character: string) => character.charCodeAt(0);

export const TAG = {
  version: 0xff,
  padding: 0,
  /** A legacy consistency check, which readers skip. */
  objectCount: code("?"),
  hole: code("-"),
  undefined: code("_"),
  null: code("0"),
  true: code("T"),
  false: code("F"),
  int32: code("I"),
  uint32: code("U"),
  double: code("N"),
  bigint: code("Z"),
  utf8: code("S"),
  latin1: code('"'),
  utf16: code("c"),
  /** A back-reference to an earlier object, by id. */
  reference: code("^"),
  object: code("o"),
  objectEnd: code("{"),
  sparseArray: code("a"),
  sparseArrayEnd: code("@"),
  denseArray: code("A"),
  denseArrayEnd: code("$"),
  date: code("D"),
  /** An object in a runtime-specific format. */
  hostObject: code("\\"),
  trueObject: code("y"),
  falseObject: code("x"),
  numberObject: code("n"),
  bigintObject: code("z"),
  stringObject: code("s"),
  regExp: code("R"),
  map: code(";"),
  mapEnd: code(":"),
  set: code("'"),
  setEnd: code(","),
  buffer: code("B"),
  resizableBuffer: code("~"),
  /** A typed array or DataView. It directly follows its buffer. */
  view: code("V"),
  error: code("r"),
} as const;

export const VIEW_TAGS: Readonly<Record<string, number>> = {
  Int8Array: code("b"),
  Uint8Array: code("B"),
  Uint8ClampedArray: code("C"),
  Int16Array: code("w"),
  Uint16Array: code("W"),
  Int32Array: code("d"),
  Uint32Array: code("D"),
  Float16Array: code("h"),
  Float32Array: code("f"),
  Float64Array: code("F"),
  BigInt64Array: code("q"),
  BigUint64Array: code("Q"),
  DataView: code("?"),
};
/** The first version in which views have flags. */
export const VIEW_FLAGS_VERSION = 14;
export const VIEW_TRACKS_LENGTH = 1;
export const VIEW_OF_RESIZABLE = 2;

/** The field tags that follow `TAG.error`. */
export const ERROR_TAG = { message: code("m"), cause: code("c"), stack: code("s"), end: code(".") } as const;
/**
 * The tags of the error classes that V8's format preserves. Other error classes are serialized as `Error`.
 */
export const ERROR_CLASS_TAGS: Readonly<Record<string, number>> = {
  EvalError: code("E"),
  RangeError: code("R"),
  ReferenceError: code("F"),
  SyntaxError: code("S"),
  TypeError: code("T"),
  URIError: code("U"),
};

/** RegExp flags by bit position. Bit 6 is a nonstandard V8 flag. */
export const REG_EXP_FLAGS = ["g", "i", "m", "y", "u", "s", "", "d", "v"] as const;
