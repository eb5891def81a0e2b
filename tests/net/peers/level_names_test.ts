/** The effective feature level of a peer whose level names differ. */
import { assertEquals } from "@std/assert";
import {
  encodeMachineName,
  encodeTraceParent,
  MAX_HEADERS_BYTES,
  type PeerEnvelope,
} from "../../../packraft/mod.ts";
import { LevelNames } from "../../../src/node/node.ts";

/** Each letter is the name of a level. */
function effectiveLevel(own: string, theirs: string, loggedLevel: number): number {
  const envelope = { level: theirs.length, headers: new LevelNames([...theirs]).header } as PeerEnvelope;
  return new LevelNames([...own]).clampLevel(envelope, loggedLevel).level;
}

Deno.test("a peer with matching names keeps its advertised level", () => {
  for (const theirs of ["a", "ab", "abc", "abcd", "abcdef", "abcdefghij"]) {
    assertEquals(effectiveLevel("abc", theirs, 0), theirs.length, theirs);
  }
});

Deno.test("a peer's level is clamped to the matching prefix, but not below the logged level", () => {
  assertEquals(["ax", "abx", "axc", "xbc", "abxde"].map((theirs) => effectiveLevel("abc", theirs, 0)), [
    1,
    2,
    1,
    0,
    2,
  ]);
  assertEquals([effectiveLevel("abc", "xbc", 1), effectiveLevel("abc", "abx", 3)], [1, 3]);
});

Deno.test("all envelope headers together fit within the size limit", () => {
  const headers = [
    new LevelNames([..."abcdefgh"]).header,
    encodeMachineName("m".repeat(64)),
    encodeTraceParent({ traceId: "1".repeat(32), spanId: "2".repeat(16) }),
  ];
  assertEquals(headers.reduce((sum, { length }) => sum + length, 0) <= MAX_HEADERS_BYTES, true);
});
