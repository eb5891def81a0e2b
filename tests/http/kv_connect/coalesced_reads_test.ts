import { assertEquals, assertRejects } from "@std/assert";
import type { Read } from "../../../packraft/mod.ts";
import { JoinedReads } from "../../../src/http/kv_connect/cluster_store.ts";
import { Refusal } from "../../../src/http/mod.ts";

/** A read of ranges that begin with these bytes. */
function readOf(space: string, ...starts: readonly number[]): Read {
  const ranges = starts.map((start) => ({
    from: Uint8Array.of(start),
    before: Uint8Array.of(start, 0),
    limit: 1,
    reverse: false,
    select: "pairs" as const,
  }));
  return { space, ranges };
}

/** Finds in each range its start. */
function found({ ranges }: Read) {
  return ranges.map(({ from }) => ({
    pairs: [{
      key: from,
      value: from,
      encoding: "bytes" as const,
      version: 1,
      expiresAtMs: 0,
      ttlMs: 0,
      lease: 0,
    }],
  }));
}

Deno.test("reads of one turn share questions of up to ten ranges, and each gets its own ranges", async () => {
  const asked: string[] = [];
  const reads = new JoinedReads((read) => {
    asked.push(`${read.space} ${read.ranges.map(({ from }) => from[0]).join(" ")}`);
    return Promise.resolve(found(read));
  });
  const wanted = [
    readOf("a", 1),
    readOf("a", 2, 3),
    readOf("a"),
    readOf("a", 4, 5, 6, 7, 8, 9, 10, 11),
    readOf("b", 1),
  ];
  const results = await Promise.all(wanted.map((read) => reads.read(read)));
  assertEquals(results, wanted.map(found));
  assertEquals(asked, ["a 1 2 3", "a 4 5 6 7 8 9 10 11", "b 1"]);
});

Deno.test("an error is that of all reads of the question, and of no other", async () => {
  const reads = new JoinedReads((read) =>
    read.space === "bad" ? Promise.reject(new Error("gone")) : Promise.resolve(found(read))
  );
  const [good, ...bad] = [readOf("good", 1), readOf("bad", 1), readOf("bad", 2)].map((read) =>
    reads.read(read)
  );
  for (const read of bad) await assertRejects(() => read, Error, "gone");
  assertEquals(await good, found(readOf("good", 1)));
});

Deno.test("a read that is refused is refused alone", async () => {
  const reads = new JoinedReads((read) =>
    read.ranges.some(({ from }) => from[0] === 2)
      ? Promise.reject(new Refusal("forbidden", "not yours"))
      : Promise.resolve(found(read))
  );
  const [first, second, third] = [1, 2, 3].map((start) => reads.read(readOf("a", start)));
  await assertRejects(() => second ?? Promise.resolve(), Refusal, "not yours");
  assertEquals(await Promise.all([first, third]), [found(readOf("a", 1)), found(readOf("a", 3))]);
});
