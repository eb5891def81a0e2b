/** A sample of every value type that Deno KV can store. Runs in Deno, Node and Bun. */

/** Returns fresh values on each call, because some are compared by identity. */
export function storedValues(): Record<string, unknown> {
  const cyclic: Record<string, unknown> = { one: 1 };
  cyclic["itself"] = cyclic;
  const inMap = new Map<unknown, unknown>([["a", 1]]);
  inMap.set(inMap, new Set([inMap]));
  const sparse: unknown[] = ["first"];
  sparse[1_000_000] = "last";
  const shared = new Uint8Array([1, 2, 3, 4]);
  const resizable = new ArrayBuffer(4, { maxByteLength: 8 });
  return {
    undefined: undefined,
    null: null,
    true: true,
    false: false,
    zero: 0,
    negative: -1,
    greatestInt32: 2 ** 31 - 1,
    leastInt32: -(2 ** 31),
    uint32: 2 ** 32 - 1,
    fraction: 1.5,
    negativeZero: -0,
    notANumber: NaN,
    infinity: -Infinity,
    bigintZero: 0n,
    bigint: -5n,
    longBigint: 2n ** 64n,
    longerBigint: -(3n ** 1_000n),
    empty: "",
    latin1: "h\u00e9llo\0",
    utf16: "日本 \u{1F600}",
    loneSurrogate: "\ud800",
    evenText: { ab: "日", abc: "日" },
    long: "x".repeat(5_000) + "日",
    date: new Date(5),
    noDate: new Date(NaN),
    regExp: /a\/b+/giu,
    flags: /./dmsy,
    map: new Map<unknown, unknown>([[1, "x"], [{ a: 1 }, new Map()]]),
    set: new Set([1, "1", new Set()]),
    array: [1, "two", null, undefined, [3]],
    emptyArray: [],
    holes: [1, , 3],
    sparse,
    arrayWithName: Object.assign([1, 2], { name: "x" }),
    object: { b: 1, a: { c: 2 }, 5: 3, "-1": 4, 4294967294: 5, 4294967295: 6 },
    proto: JSON.parse('{"__proto__":{"a":1}}'),
    buffer: shared.buffer.slice(1),
    bytes: [shared, shared.subarray(1), shared, shared.buffer],
    views: [
      new Int8Array([-1]),
      new Uint8ClampedArray([300]),
      new Int16Array([-2]),
      new Uint16Array([2]),
      new Int32Array([-3]),
      new Uint32Array([3]),
      new Float32Array([1.5]),
      new Float64Array([NaN]),
      new BigInt64Array([-4n]),
      new BigUint64Array([4n]),
      new DataView(shared.buffer.slice(1)),
    ],
    resizable: [resizable, new Uint8Array(resizable, 1, 2)],
    boxed: [Object(true), Object(false), Object(1.5), Object("x"), Object(7n)],
    error: withStack(new RangeError("too much", { cause: { a: 1 } })),
    plainError: withStack(new Error()),
    cyclic,
    cyclicMap: inMap,
    twice: [cyclic, cyclic],
  };
}

/** Pins the stack trace, which would otherwise differ between calls. */
function withStack(error: Error): Error {
  Object.defineProperty(error, "stack", { value: "here", configurable: true, writable: true });
  return error;
}
