import { assertEquals, assertThrows } from "@std/assert";
import fc from "../../../tools/fast_check.ts";
import { type EncodedValue, encodeTupleKey, encodeV8, Entry } from "../../../src/client/mod.ts";
import { UsageError } from "../../../src/cli/errors.ts";
import {
  keyOfJson,
  lifetimeOfJson,
  objectOf,
  pairJson,
  valueOfJson,
} from "../../../src/cli/formats/entry_json.ts";
import { typedValue, valueAlone, valueJson, valueLine } from "../../../src/cli/formats/value_syntax.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/entry_json.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const NO_OPTIONS = { values: new Map<string, string>() };

function entryOf(key: Uint8Array, stored: EncodedValue, more: { expiresAtMs?: number; ttlMs?: number } = {}) {
  return new Entry({ key, ...stored, version: 7, expiresAtMs: 0, ttlMs: 0, lease: 0, ...more });
}

function assertInvalid(name: string, parse: () => unknown): void {
  golden(name, assertThrows(parse, UsageError).message);
}

Deno.test("a pair comes back from its line of JSON as it was", () => {
  const values = fc.oneof(
    fc.uint8Array().map((value): EncodedValue => ({ value, encoding: "bytes" })),
    fc.uint8Array({ minLength: 8, maxLength: 8 }).map((value): EncodedValue => ({ value, encoding: "u64" })),
    fc.oneof(fc.jsonValue(), fc.date(), fc.bigInt(), fc.constant(undefined), fc.constant(-0))
      .map((data): EncodedValue => ({ value: encodeV8(data), encoding: "v8" })),
  );
  fc.assert(fc.property(fc.uint8Array({ minLength: 1 }), values, fc.boolean(), (bytes, stored, isPlain) => {
    const space = isPlain ? "" : "shop";
    const key = isPlain ? bytes : encodeTupleKey(["k", bytes]);
    const line = JSON.stringify(pairJson(space, entryOf(key, stored, { expiresAtMs: 5_000, ttlMs: 70 })));
    const pair = objectOf(line, "line 1");
    assertEquals(keyOfJson(pair.key, `${pair.db}`, "line 1"), { space, bytes: key });
    assertEquals(lifetimeOfJson(pair, "line 1"), { expiresAt: new Date(5_000), ttlMs: 70 });
    const back = valueOfJson(pair, "line 1");
    assertEquals(back.encoding, stored.encoding);
    assertEquals(back.value, stored.value, line);
  }));
});

/** Forty levels, each of which names the next twice: as text it would never end. */
const DOUBLED = Array.from({ length: 40 }).reduce((inner) => [inner, inner], [1]);
/** How Deno begins an object of its own, such as a DOMException. */
const OF_DENO = Uint8Array.of(0xff, 0x0f, 0x5c, 0x01);

Deno.test("a value that JSON would change, blow up or fail on is exported as its bytes", () => {
  const shared = { text: "x" };
  const withHole = Object.assign([1, 2, 3], { name: 5 });
  delete withHole[1];
  for (const value of [...[[shared, shared], DOUBLED, withHole].map((data) => encodeV8(data)), OF_DENO]) {
    const pair = pairJson("shop", entryOf(encodeTupleKey(["k"]), { value, encoding: "v8" }));
    assertEquals(pair, { db: "shop", key: ["k"], v8: value.toHex() });
  }
});

Deno.test("unreadable, circular and exponentially large values get a bounded preview", () => {
  const shown = (value: Uint8Array) => {
    const entry = entryOf(new Uint8Array(1), { value, encoding: "v8" });
    assertEquals(valueAlone(entry), valueLine(entry));
    return [valueLine(entry), valueJson(entry)];
  };
  const [placeholder, bytes] = shown(OF_DENO);
  golden("no-preview", `${placeholder}`);
  assertEquals(bytes, { v8: "ff0f5c01" });
  const doubled = encodeV8(DOUBLED);
  const [preview, json] = shown(doubled);
  assertEquals([`${preview}`.length, json], [10_001, { v8: doubled.toHex() }]);
  const tags = ["a"];
  assertEquals(shown(encodeV8([tags, tags])), ['[["a"],["a"]]', [["a"], ["a"]]]);
  const around: unknown[] = [tags];
  around.push(around);
  assertEquals(shown(encodeV8(around))[0], '[ [ "a" ], [Circular] ]');
  const circle: unknown[] = [];
  circle.push(circle, circle);
  assertEquals(shown(encodeV8(circle))[0], "[ [Circular], [Circular] ]");
});

Deno.test("a line that is no pair is refused, with its number and what one looks like", () => {
  for (const text of ["{", "[1]", '{"key":"k"}', '{"value":"a","u64":"1"}', '{"value":7}', '{"u64":"-1"}']) {
    assertInvalid(text, () => valueOfJson(objectOf(text, "line 3"), "line 3"));
  }
  assertInvalid("zero-ttl", () => lifetimeOfJson({ ttl_ms: 0 }, "line 3"));
  assertInvalid("invalid-expiry", () => lifetimeOfJson({ expires_at: "soon" }, "line 3"));
});

Deno.test("what is typed is bytes under a plain key, and text under a tuple, unless --as says otherwise", () => {
  const as = (kind: string) => ({ values: new Map([["as", kind]]) });
  const shown = (stored: EncodedValue) => {
    const entry = entryOf(new Uint8Array(1), stored);
    return [stored.encoding, valueLine(entry), valueAlone(entry)];
  };
  const green = new TextEncoder().encode("green");
  assertEquals(shown(typedValue(NO_OPTIONS, "", "green")), ["bytes", "green", green]);
  assertEquals(shown(typedValue(NO_OPTIONS, "shop", "green")), ["v8", '"green"', "green"]);
  assertEquals(shown(typedValue(as("json"), "", '{"a": [1]}')), ["v8", '{"a":[1]}', '{"a":[1]}']);
  assertEquals(shown(typedValue(as("u64"), "shop", "7")), ["u64", "7", "7"]);
  assertEquals(shown({ value: encodeV8(new Map([["a", 1]])), encoding: "v8" })[1], 'Map { "a" => 1 }');
  assertInvalid("as-u64", () => typedValue(as("u64"), "", "many"));
  assertInvalid("as-json", () => typedValue(as("json"), "", "{"));
  assertInvalid("as-unknown", () => typedValue(as("xml"), "", "x"));
  assertInvalid("invalid-utf8", () => typedValue(NO_OPTIONS, "shop", new Uint8Array([0xff])));
});

Deno.test("a pair that goes with a lease says so: no file can keep it alive", () => {
  const entry = entryOf(new TextEncoder().encode("k"), typedValue(NO_OPTIONS, "", "v"));
  assertEquals(pairJson("", entry, true), { key: "k", value: "v", leased: true });
});

Deno.test("a pair that ends after the last day of a Date does not end an export", () => {
  const more = { expiresAtMs: Number.MAX_SAFE_INTEGER };
  const pair = pairJson("", entryOf(Uint8Array.of(107), typedValue(NO_OPTIONS, "", "v"), more));
  assertEquals(lifetimeOfJson(pair, "line 1"), { expiresAt: new Date("+275760-09-13T00:00:00Z") });
});

Deno.test("keys with different NaNs stay different keys", () => {
  const value = typedValue(NO_OPTIONS, "shop", "v");
  const keys = ["21fff8000000000000", "210007ffffffffffff"].map((hex) => Uint8Array.fromHex(hex));
  const written = keys.map((key) => objectOf(JSON.stringify(pairJson("shop", entryOf(key, value))), "").key);
  assertEquals(
    written.map((key) => keyOfJson(key, "shop", "line 1")),
    keys.map((bytes) => ({ space: "shop", bytes })),
  );
  assertEquals(written[0], [{ number: "NaN" }]);
  assertInvalid("invalid-tuple", () => keyOfJson({ tuple: "77" }, "shop", "line 1"));
});

Deno.test("bad hex digits of tuple or v8 are shown as they were given", () => {
  assertInvalid("tuple-hex", () => keyOfJson({ tuple: "zz" }, "shop", "line 1"));
  assertInvalid("v8-hex", () => valueOfJson({ v8: "zz" }, "line 1"));
});

Deno.test("a key or a value that cannot be encoded is refused with its line, and is no internal error", () => {
  const deep = Array.from({ length: 1_001 }).reduce((inner) => [inner], []);
  assertInvalid("too-deep", () => valueOfJson({ json: deep }, "line 3"));
  assertInvalid("invalid-u64", () => valueOfJson({ u64: "x" }, "line 3"));
  assertInvalid("bigint-too-large", () => keyOfJson([{ bigint: "9".repeat(700) }], "shop", "line 3"));
});
