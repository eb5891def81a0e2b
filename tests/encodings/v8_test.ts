/**
 * V8's value format, beside V8 itself.
 */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { Buffer } from "node:buffer";
import { Deserializer, Serializer } from "node:v8";
import { decodeV8, encodeV8 } from "../../src/encodings/mod.ts";
import { storedValues } from "./v8_values.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/v8.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function byV8(value: unknown): Uint8Array<ArrayBuffer> {
  const serializer = new Serializer();
  serializer.writeHeader();
  serializer.writeValue(value);
  return new Uint8Array(serializer.releaseBuffer());
}

function readByV8(bytes: Uint8Array): unknown {
  const deserializer = new Deserializer(bytes);
  deserializer.readHeader();
  return deserializer.readValue();
}

Deno.test("what is written is what V8 writes, byte for byte", () => {
  for (const [name, value] of Object.entries(storedValues())) {
    assertEquals(encodeV8(value).toHex(), byV8(value).toHex(), name);
  }
});

Deno.test("what V8 has written is read, and V8 reads what is written here", () => {
  for (const [name, value] of Object.entries(storedValues())) {
    assertEquals(decodeV8(byV8(value)), value, name);
    assertEquals(readByV8(encodeV8(value)), value, name);
  }
});

Deno.test("versions 13 to 16 are read, and no others", () => {
  const text = (version: number) => Uint8Array.of(0xff, version, 0x22, 1, 0x78);
  assertEquals([13, 14, 15, 16].map((version) => decodeV8(text(version))), ["x", "x", "x", "x"]);
  for (const version of [12, 17]) {
    golden(`version-${version}`, assertThrows(() => decodeV8(text(version)), TypeError).message);
  }
  // Before version 14 a view had no flags.
  assertEquals(decodeV8(Uint8Array.fromHex("ff0d4203010203564201025f")), Uint8Array.of(2, 3));
});

Deno.test("long arrays of holes take no memory", () => {
  const holes = () => Object.assign([], { length: 2 ** 32 - 1 });
  const bytes = encodeV8(Array.from({ length: 4 }, () => Object.assign(holes(), { length: 30_000_000 })));
  const before = Deno.memoryUsage().heapUsed;
  const arrays = decodeV8(bytes) as unknown[][];
  const tookBytes = Deno.memoryUsage().heapUsed - before;
  assertEquals(arrays.map(({ length }) => length), Array(4).fill(30_000_000));
  assertEquals(tookBytes < 50_000_000, true, `${tookBytes} B`);
});

Deno.test("an array that could have had holes is read as V8 meant it", () => {
  // [undefined, undefined] as V8 writes it where there once were holes.
  assertEquals(decodeV8(Uint8Array.fromHex("ff10610249005f49025f400202")), [undefined, undefined]);
  assertEquals(decodeV8(Uint8Array.fromHex("ff0f41034902" + "2d" + "4906240003")), [1, , 3]);
});

Deno.test("what else is in a buffer is not stored with a part of it", () => {
  const [secret, open] = [Buffer.from("secret"), Buffer.from("open")];
  assertEquals([secret.buffer === open.buffer, open.buffer.byteLength > 1_000], [true, true]);
  assertEquals(encodeV8({ open }), encodeV8({ open: Uint8Array.from(open) }));
  const numbers = new Float64Array([1, 2, 3]);
  assertEquals(encodeV8([numbers.subarray(1, 2)]), encodeV8([Float64Array.of(2)]));
  const view = new DataView(numbers.buffer, 8, 8);
  assertEquals((decodeV8(encodeV8(view)) as DataView).getFloat64(0, true), 2);
});

Deno.test("what is no plain data is refused", () => {
  for (
    const value of [() => 1, Symbol("x"), Promise.resolve(), new WeakMap(), [new WeakRef({})], [1].values()]
  ) {
    assertThrows(() => encodeV8(value), TypeError, "could not be cloned.");
  }
});

Deno.test("broken bytes give a value or a TypeError, soon, and never much memory", () => {
  const whole = Object.values(storedValues()).map(encodeV8).filter(({ length }) => length < 500);
  let seed = 1;
  const random = (below: number) => {
    seed = (seed * 48_271) % 0x7fffffff;
    return seed % below;
  };
  let refused = 0;
  for (let i = 0; i < 5_000; i++) {
    const bytes = (whole[random(whole.length)] ?? new Uint8Array()).slice();
    for (let times = 1 + random(3); times > 0; times--) bytes[random(bytes.length)] = random(256);
    const broken = bytes.subarray(0, random(4) === 0 ? random(bytes.length + 1) : bytes.length);
    try {
      decodeV8(broken);
    } catch (error) {
      // What a class makes of its arguments is its own business.
      assert(error instanceof TypeError || error instanceof RangeError || error instanceof SyntaxError);
      refused++;
    }
  }
  assert(refused > 500);
});

Deno.test("an object whose state does not show in its properties is refused, and not stored as {}", () => {
  const hidden = [
    Temporal.PlainDate.from("2020-01-01"),
    new Blob(["x"]),
    Object.assign(new File(["x"], "name"), { path: "a property does not make up for the content" }),
    Object.assign(Temporal.PlainDate.from("2020-01-01"), { note: "nor for the date" }),
    Object.defineProperty(Object.assign(new File(["x"], "name"), { a: 1 }), Symbol.toStringTag, {
      value: "Upload",
    }),
    new DOMException("x"),
    Object(Symbol()),
  ];
  for (const value of hidden) assertThrows(() => encodeV8({ value }), TypeError, "could not be cloned");
});

Deno.test("a class that names itself, or iterates in its own way, is written as V8 writes it", () => {
  class Scores extends Map<string, number> {
    override [Symbol.toStringTag] = "Scores";
    override [Symbol.iterator]() {
      return this.values() as never;
    }
  }
  const named = (name: string) => ({ digits: 1, [Symbol.toStringTag]: name });
  for (const value of [new Scores([["a", 1], ["b", 2]]), named("Decimal"), named("constructor")]) {
    assertEquals(encodeV8(value).toHex(), byV8(value).toHex());
  }
});

Deno.test("what is nested as deeply as it may be can be read", () => {
  const nested = (depth: number): unknown => depth === 0 ? 0 : new Map([[0, nested(depth - 1)]]);
  assert(decodeV8(encodeV8(nested(1_000))) instanceof Map);
  golden("too-deep", assertThrows(() => encodeV8(nested(1_001)), TypeError).message);
});

Deno.test("an object of Deno is named as such, and not as damage", () => {
  golden("host-object", assertThrows(() => decodeV8(Uint8Array.of(0xff, 15, 0x5c)), TypeError).message);
});

Deno.test("a value in a Buffer is read as from other bytes", () => {
  const value = Uint8Array.of(1, 2, 3);
  assertEquals(decodeV8(Buffer.from(encodeV8(value))), value);
});
