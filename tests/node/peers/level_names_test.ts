/** For which feature level a peer counts, if its names for the levels differ. */
import { assertEquals } from "@std/assert";
import {
  encodeMachineName,
  encodeTraceParent,
  MAX_HEADERS_BYTES,
  type PeerEnvelope,
} from "../../../packraft/mod.ts";
import { LevelNames } from "../../../src/node/node.ts";

/** Each letter is the name of a level. */
function countedLevel(own: string, theirs: string, loggedLevel: number): number {
  const envelope = { level: theirs.length, headers: new LevelNames([...theirs]).header } as PeerEnvelope;
  return new LevelNames([...own]).checked(envelope, loggedLevel).level;
}

Deno.test("a peer whose names fit counts with its own level, however many it knows", () => {
  for (const theirs of ["a", "ab", "abc", "abcd", "abcdef", "abcdefghij"]) {
    assertEquals(countedLevel("abc", theirs, 0), theirs.length, theirs);
  }
});

Deno.test("a peer with other names counts for the levels before those, and for the ones in the log", () => {
  assertEquals(["ax", "abx", "axc", "xbc", "abxde"].map((theirs) => countedLevel("abc", theirs, 0)), [
    1,
    2,
    1,
    0,
    2,
  ]);
  assertEquals([countedLevel("abc", "xbc", 1), countedLevel("abc", "abx", 3)], [1, 3]);
});

Deno.test("all headers of an envelope fit in together", () => {
  const headers = [
    new LevelNames([..."abcdefgh"]).header,
    encodeMachineName("m".repeat(64)),
    encodeTraceParent({ traceId: "1".repeat(32), spanId: "2".repeat(16) }),
  ];
  assertEquals(headers.reduce((sum, { length }) => sum + length, 0) <= MAX_HEADERS_BYTES, true);
});
