/** Commands that are one entry: what goes in comes out, and no bytes make it throw. */
import { assertEquals } from "@std/assert";
import fc from "../../../tools/fast_check.ts";
import { allSinglesOf, BatchWriter, ByteArena, type Entry, singlesOf } from "../../../packraft/mod.ts";

const HEADERS = Uint8Array.of(1, 2, 3);

function entryOf(commands: readonly Uint8Array[], index = 7): Entry {
  const writer = new BatchWriter();
  for (const command of commands) {
    writer.begin().raw(command);
    writer.end();
  }
  return { index, term: 2, kind: "command", headers: HEADERS, ...writer.take(new ByteArena()) };
}

Deno.test("singlesOf() gives each command with its own index, and the headers to the first", () => {
  const commands = fc.array(fc.uint8Array({ maxLength: 300 }), { minLength: 1, maxLength: 20 });
  fc.assert(fc.property(commands, (commands) => {
    const singles = singlesOf(entryOf(commands));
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

Deno.test("singlesOf() gives as many commands as a batch says it has, whatever its bytes are", () => {
  fc.assert(fc.property(fc.uint8Array({ maxLength: 60 }), fc.integer({ min: 1, max: 20 }), (data, count) => {
    const singles = singlesOf({ index: 1, term: 1, kind: "command", count, data });
    assertEquals(singles.map(({ index }) => index), Array.from({ length: count }, (_, at) => at + 1));
  }));
});

Deno.test("allSinglesOf() leaves entries as they are where there is no batch", () => {
  const single = entryOf([HEADERS]);
  assertEquals(allSinglesOf([single, entryOf([HEADERS, HEADERS], 8)]).map(({ index }) => index), [7, 8, 9]);
  assertEquals(allSinglesOf([single]), [single]);
});
