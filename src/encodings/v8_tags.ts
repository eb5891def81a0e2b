/**
 * The tags of V8's value format, versions 13 to 16. Each is a character. A value begins with `version` and its number.
 *
 * @module
 */

export const OLDEST_VERSION = 13;
export const NEWEST_VERSION = 16;
/** The version that is written. Node 20 reads no newer one, and up to 4 GiB the newer one differs in nothing else. */
export const WRITTEN_VERSION = 15;

const code = (character: string) => character.charCodeAt(0);

export const TAG = {
  version: 0xff,
  padding: 0,
  /** An old check of the number of objects. */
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
  /** A reference to an earlier object, by its position among the objects. */
  reference: code("^"),
  object: code("o"),
  objectEnd: code("{"),
  sparseArray: code("a"),
  sparseArrayEnd: code("@"),
  denseArray: code("A"),
  denseArrayEnd: code("$"),
  date: code("D"),
  /** An object of the runtime, in a format of that runtime. */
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
  /** A view follows its buffer. */
  view: code("V"),
  error: code("r"),
} as const;

/** The tag of each class of views. */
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
/** From this version on, a view has flags. */
export const VIEW_FLAGS_VERSION = 14;
export const VIEW_TRACKS_LENGTH = 1;
export const VIEW_OF_RESIZABLE = 2;

/** What follows `TAG.error`. */
export const ERROR_TAG = { message: code("m"), cause: code("c"), stack: code("s"), end: code(".") } as const;
/** The tag of each class of errors. All others are written as an Error. */
export const ERROR_CLASS_TAGS: Readonly<Record<string, number>> = {
  EvalError: code("E"),
  RangeError: code("R"),
  ReferenceError: code("F"),
  SyntaxError: code("S"),
  TypeError: code("T"),
  URIError: code("U"),
};

/** The flags of a regular expression, from the lowest bit. The seventh bit is V8's own and no flag of the language. */
export const REG_EXP_FLAGS = ["g", "i", "m", "y", "u", "s", "", "d", "v"] as const;
