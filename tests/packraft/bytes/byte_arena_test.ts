import { assertEquals } from "@std/assert";
import { ByteArena } from "../../../packraft/mod.ts";

Deno.test("ByteArena allocations never overlap, and large ones get their own buffer", () => {
  const arena = new ByteArena(8_192);
  const chunks = Array.from(
    { length: 500 },
    (_, i) => arena.allocate(i % 5 === 0 ? 2_000 : i).fill(i & 0xff),
  );
  for (const [i, chunk] of chunks.entries()) {
    assertEquals(chunk.length, i % 5 === 0 ? 2_000 : i);
    assertEquals(chunk.every((byte) => byte === (i & 0xff)), true, `chunk ${i}`);
  }
  assertEquals(arena.allocate(1_025).buffer.byteLength, 1_025);
});
