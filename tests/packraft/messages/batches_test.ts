/** Batched commands round-trip, and splitting a malformed batch never throws. */
import { assertEquals } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { BatchWriter, ByteArena, type Entry, splitBatch, splitBatches } from "../../../packraft/mod.ts";

const HEADERS = Uint8Array.of(1, 2, 3);

function createBatch(commands: readonly Uint8Array[], index = 7): Entry {
  const writer = new BatchWriter();
  for (const command of commands) {
    writer.begin().raw(command);
    writer.end();
  }
  return { index, term: 2, kind: "command", headers: HEADERS, ...writer.take(new ByteArena()) };
}

Deno.test("splitBatch() assigns consecutive indexes and puts the headers on the first command", async () => {
  const commands = fc.array(fc.uint8Array({ maxLength: 300 }), { minLength: 1, maxLength: 20 });
  await fc.assert(fc.property(commands, (commands) => {
    const singles = splitBatch(createBatch(commands));
    assertEquals(
      singles,
      commands.map((data, at): Entry => ({
        index: 7 + at,
        term: 2,
        kind: "command",
        ...(at === 0 && { headers: HEADERS }),
        data,
      })),
    );
  }));
});

Deno.test("splitBatch() returns the declared number of commands for any bytes", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), fc.integer({ min: 1, max: 20 }), (data, count) => {
      const singles = splitBatch({ index: 1, term: 1, kind: "command", count, data });
      assertEquals(singles.map(({ index }) => index), Array.from({ length: count }, (_, at) => at + 1));
    }),
  );
});

Deno.test("splitBatches() leaves unbatched entries unchanged", () => {
  const single = createBatch([HEADERS]);
  assertEquals(splitBatches([single, createBatch([HEADERS, HEADERS], 8)]).map(({ index }) => index), [
    7,
    8,
    9,
  ]);
  assertEquals(splitBatches([single]), [single]);
});
