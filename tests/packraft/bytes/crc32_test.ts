import { assertEquals } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { crc32 as zlibCrc32 } from "node:zlib";
import { crc32, registerNativeCrc32 } from "../../../packraft/mod.ts";
import { slowTest } from "../../support/slow.ts";

Deno.test("crc32() produces the standard check value", () => {
  assertEquals(crc32(new TextEncoder().encode("123456789")), 0xcbf43926);
});

Deno.test("crc32() equals zlib's for every short length and alignment", () => {
  const bytes = Uint8Array.from({ length: 200 }, (_, i) => (i * 151 + 89) & 0xff);
  for (let start = 0; start < 9; start++) {
    for (let end = start; end <= 180; end++) {
      const chunk = bytes.subarray(start, end);
      assertEquals(crc32(chunk), zlibCrc32(chunk), `bytes ${start} to ${end}`);
    }
  }
});

slowTest("crc32() equals zlib's for long random bytes", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 0, maxLength: 100_000 }), (bytes) => {
      assertEquals(crc32(bytes), zlibCrc32(bytes));
    }),
    { numRuns: 50 },
  );
});

Deno.test("crc32() can be computed incrementally at any split point", async () => {
  const bytes = fc.uint8Array({ minLength: 0, maxLength: 500 });
  await fc.assert(fc.property(bytes, fc.nat(500), fc.nat(0xffffffff), (bytes, cut, seed) => {
    const head = bytes.subarray(0, cut);
    const tail = bytes.subarray(cut);
    assertEquals(crc32(tail, crc32(head)), crc32(bytes));
    assertEquals(crc32(bytes, seed), zlibCrc32(bytes, seed));
  }));
});

Deno.test("crc32() of a range equals that of the subarray", async () => {
  const bytes = Uint8Array.from({ length: 300 }, (_, i) => (i * 151 + 89) & 0xff);
  const shifted = bytes.subarray(7);
  await fc.assert(fc.property(fc.nat(293), fc.nat(293), fc.nat(0xffffffff), (a, b, seed) => {
    const start = Math.min(a, b);
    const end = Math.max(a, b);
    assertEquals(crc32(shifted, seed, start, end), zlibCrc32(shifted.subarray(start, end), seed));
  }));
});

Deno.test("crc32() gives the same results through zlib, which short inputs bypass", () => {
  const digits = new TextEncoder().encode("123456789");
  const bytes = Uint8Array.from({ length: 300 }, (_, i) => (i * 151 + 89) & 0xff);
  const right = zlibCrc32(bytes);
  let calls = 0;
  registerNativeCrc32((bytes, seed) => {
    calls++;
    return zlibCrc32(bytes, seed);
  });
  assertEquals([crc32(bytes), crc32(bytes, crc32(bytes, 0, 0, 100), 100)], [right, right]);
  assertEquals(calls, 3);
  assertEquals(crc32(digits), 0xcbf43926);
  assertEquals(calls, 3);
  assertEquals(crc32(bytes, -1), crc32(bytes, 0xffffffff), "a seed may be negative after an XOR");
});
