import { assertEquals, assertRejects } from "@std/assert";
import type { Read } from "../../../packraft/mod.ts";
import { ReadCoalescer } from "../../../src/http/gateway/cluster_store.ts";
import { HttpError } from "../../../src/http/mod.ts";

/** Creates a read with one range per start byte. */
function createRead(database: string, ...starts: readonly number[]): Read {
  const ranges = starts.map((start) => ({
    from: Uint8Array.of(start),
    before: Uint8Array.of(start, 0),
    limit: 1,
    reverse: false,
    select: "entries" as const,
  }));
  return { database, ranges };
}

/** Returns each range's start key as its only entry. */
function fakeResults({ ranges }: Read) {
  return ranges.map(({ from }) => ({
    entries: [{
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

Deno.test("concurrent reads are coalesced into queries of up to ten ranges, and each gets its own results", async () => {
  const queries: string[] = [];
  const reads = new ReadCoalescer((read) => {
    queries.push(`${read.database} ${read.ranges.map(({ from }) => from[0]).join(" ")}`);
    return Promise.resolve(fakeResults(read));
  });
  const requests = [
    createRead("a", 1),
    createRead("a", 2, 3),
    createRead("a"),
    createRead("a", 4, 5, 6, 7, 8, 9, 10, 11),
    createRead("b", 1),
  ];
  const results = await Promise.all(requests.map((read) => reads.read(read)));
  assertEquals(results, requests.map(fakeResults));
  assertEquals(queries, ["a 1 2 3", "a 4 5 6 7 8 9 10 11", "b 1"]);
});

Deno.test("a failed query fails only the reads coalesced into it", async () => {
  const reads = new ReadCoalescer((read) =>
    read.database === "bad" ? Promise.reject(new Error("gone")) : Promise.resolve(fakeResults(read))
  );
  const [good, ...bad] = [createRead("good", 1), createRead("bad", 1), createRead("bad", 2)].map((read) =>
    reads.read(read)
  );
  for (const read of bad) await assertRejects(() => read, Error, "gone");
  assertEquals(await good, fakeResults(createRead("good", 1)));
});

Deno.test("a forbidden read does not fail the reads coalesced with it", async () => {
  const reads = new ReadCoalescer((read) =>
    read.ranges.some(({ from }) => from[0] === 2)
      ? Promise.reject(new HttpError("forbidden", "access denied"))
      : Promise.resolve(fakeResults(read))
  );
  const [first, second, third] = [1, 2, 3].map((start) => reads.read(createRead("a", start)));
  await assertRejects(() => second ?? Promise.resolve(), HttpError, "access denied");
  assertEquals(await Promise.all([first, third]), [
    fakeResults(createRead("a", 1)),
    fakeResults(createRead("a", 3)),
  ]);
});
