/**
 * Boundary tests for a replica's queues: just below, at, just above and far above each limit. Each response
 * is matched to its request, since counting responses would not catch a mix-up.
 */
import { assertEquals } from "@std/assert";
import type { ClientResponse } from "../../../packraft/mod.ts";
import { paginate } from "../../../src/state_machine/mod.ts";
import { Fixture } from "../../support/replica/fixture.ts";
import { acknowledgement, appendRequest } from "../../support/replica/options.ts";

const encoder = new TextEncoder();
/** The most entries applied per iteration; a quarter of the per-message limit. */
const ENTRIES_PER_ITERATION = 4_096;
const EAGER_READ_BYTES = 4 * 1024;
const MAX_PENDING = 100_000;

function around(limit: number): number[] {
  return [limit - 1, limit, limit + 1, 3 * limit + 2];
}

/** Runs iterations until all committed entries are applied. */
function settle(fixture: Fixture): void {
  for (let lastApplied = -1; fixture.replica.view().lastApplied > lastApplied;) {
    lastApplied = fixture.replica.view().lastApplied;
    fixture.wait(0);
  }
}

function indexOf(responses: readonly ClientResponse[] | undefined): number | string {
  const [response] = responses ?? [];
  return response?.type === "PutResponse" && responses?.length === 1
    ? response.index
    : response?.type ?? "none";
}

/** Lists the puts whose response has the wrong index. `first` is the first put's index. */
function wrongPuts(fixture: Fixture, first: number, count: number): string[] {
  return Array.from({ length: count }, (_, at) => at)
    .filter((at) => indexOf(fixture.responses.get(`w${at}`)) !== first + at)
    .map((at) => `w${at} of entry ${first + at}: ${indexOf(fixture.responses.get(`w${at}`))}`);
}

for (const count of around(ENTRIES_PER_ITERATION)) {
  Deno.test(`${count} concurrent writes each get their own index`, () => {
    const fixture = new Fixture([1, 2, 3], MAX_PENDING);
    fixture.leadSettled();
    for (let at = 0; at < count; at++) fixture.put(`w${at}`, at + 1, `value ${at}`);
    fixture.replica.flush();
    assertEquals([fixture.responses.size, fixture.replica.view().lastLogIndex], [0, count + 1]);
    fixture.acknowledge(count + 1);
    settle(fixture);
    assertEquals(wrongPuts(fixture, 2, count), []);
  });

  Deno.test(`${count} writes with staggered acknowledgements each get their own index`, () => {
    const fixture = new Fixture([1, 2, 3], MAX_PENDING);
    fixture.leadSettled();
    const third = Math.floor(count / 3);
    for (let at = 0; at < count; at++) {
      fixture.put(`w${at}`, at + 1);
      if (at % third === 0) fixture.replica.flush();
      if (at % third === third - 1) fixture.acknowledge(at + 1 - third + 1);
    }
    for (let acknowledged = 0; acknowledged < fixture.replica.view().lastLogIndex;) {
      acknowledged = fixture.replica.view().lastLogIndex;
      fixture.acknowledge(acknowledged);
      settle(fixture); // also proposes the queued writes
    }
    assertEquals(wrongPuts(fixture, 2, count), []);
  });

  Deno.test(`${count} writes each get one response when the leader is deposed halfway`, () => {
    const fixture = new Fixture([1, 2, 3], MAX_PENDING);
    fixture.leadSettled();
    const done = Math.floor(count / 2);
    for (let at = 0; at < count; at++) {
      if (at === done) fixture.replica.flush();
      fixture.put(`w${at}`, at + 1);
    }
    fixture.replica.flush();
    fixture.acknowledge(done + 1);
    settle(fixture);
    fixture.receive(3, appendRequest({ term: 2 }));
    const outcomes = Array.from({ length: count }, (_, at) => fixture.outcome(`w${at}`));
    assertEquals(outcomes.slice(0, done).filter((outcome) => outcome !== "PutResponse"), []);
    assertEquals(outcomes.slice(done).filter((outcome) => outcome !== "leadershipLost unknown"), []);
    assertEquals(fixture.effects.filter((what) => what.startsWith("respond w")).length, count);
  });
}

/** A value tagged with `name` at both ends. */
function valueOf(name: string, sizeBytes: number): Uint8Array {
  const value = new Uint8Array(sizeBytes).fill(name.charCodeAt(0));
  value.set(encoder.encode(name));
  value.set(encoder.encode(name), sizeBytes - name.length);
  return value;
}

Deno.test("values around the eager read limit are each returned to the right requester", () => {
  const fixture = new Fixture([1], MAX_PENDING);
  fixture.wait(100);
  const sizes = [...around(EAGER_READ_BYTES), 100, ...around(EAGER_READ_BYTES)];
  const names = sizes.map((size, at) => `${at}: ${size} B`);
  for (const [at, name] of names.entries()) {
    const session = { clientId: new Uint8Array(16), sequence: at + 1, acknowledgedUpTo: 0 };
    const value = valueOf(name, sizes[at] ?? 0);
    fixture.sendRequest(`put ${name}`, { type: "PutRequest", ...session, key: encoder.encode(name), value });
  }
  for (const name of names) {
    fixture.replica.request(name, { type: "GetRequest", key: encoder.encode(name), mode: "leader" });
  }
  fixture.replica.flush();
  const read = names.map((name) => {
    const [response, ...more] = fixture.responses.get(name) ?? [];
    return more.length === 0 && response?.type === "GetResponse" ? response.value : undefined;
  });
  assertEquals(read, names.map((name, at) => valueOf(name, sizes[at] ?? 0)));
});

for (const count of around(2 * ENTRIES_PER_ITERATION)) {
  Deno.test(`a read behind ${count} writes is served as soon as they are applied`, () => {
    const fixture = new Fixture([1, 2, 3], MAX_PENDING);
    fixture.leadSettled();
    for (let at = 0; at < count; at++) fixture.put(`w${at}`, at + 1, `value ${at}`);
    fixture.replica.flush();
    fixture.replica.receive(2, acknowledgement(1, count + 1));
    fixture.get("read"); // all writes are committed, but applying them takes several iterations
    fixture.acknowledge(count + 1);
    while (fixture.replica.nextWakeMs() <= fixture.nowMs) fixture.wait(0);
    const [response] = fixture.responses.get("read") ?? [];
    assertEquals(response?.type === "GetResponse" && response.value, encoder.encode(`value ${count - 1}`));
  });
}

function pagesOf<Item>(all: Iterable<Item>, bytesOf: (item: Item) => number) {
  return paginate({ items: () => all, sizeOf: bytesOf, createPage: (items, more) => ({ items, more }) });
}

Deno.test("pages of about 256 KiB hold every item once, in order, with `more` set on all but the last", () => {
  const pageBytes = 256 * 1024;
  for (const size of [1, 4_096, ...around(pageBytes - 9), ...around(pageBytes / 2 - 9)]) {
    for (const count of [0, 1, 2, 3, 4, 200]) {
      const items = Array.from({ length: count }, (_, at) => ({ at, size }));
      const pages = [...pagesOf(items, (item) => item.size + 1)];
      assertEquals(pages.flatMap((page) => page.items), items);
      assertEquals(pages.map(({ more }) => more), pages.map((_, at) => at < pages.length - 1));
      const isTooLong = pages.some((page) => (page.items.length - 1) * (size + 9) > pageBytes);
      assertEquals([isTooLong, pages.some(({ more, items }) => more && items.length === 0)], [false, false]);
      const perPage = Math.floor(pageBytes / (size + 9)) + 1;
      assertEquals(
        pages.at(-1)?.items.length,
        count % perPage,
        "the last page is empty only after a full one",
      );
    }
  }
});

Deno.test("a full page is yielded before the next item is produced", () => {
  let producedCount = 0;
  function* items(): Generator<number> {
    for (;;) yield ++producedCount;
  }
  const [first] = pagesOf(items(), () => 1024 * 1024);
  assertEquals([first?.items, producedCount], [[1], 1]);
});

Deno.test("the first request over the limit is rejected, and each completion frees one slot", () => {
  const limit = 1_000;
  const fixture = new Fixture([1, 2, 3], limit);
  fixture.leadSettled();
  for (let at = 0; at <= limit; at++) {
    if (at === 1) fixture.replica.flush(); // the first write gets its own batch
    fixture.put(`w${at}`, at + 1);
  }
  fixture.replica.flush();
  const outcomes = [0, limit - 1, limit].map((at) => fixture.outcome(`w${at}`));
  assertEquals(outcomes, ["none", "none", "busy notDone"]);
  fixture.acknowledge(2); // completes one write
  fixture.put("next", limit + 2);
  fixture.put("one too many", limit + 3);
  assertEquals([fixture.outcome("next"), fixture.outcome("one too many")], ["none", "busy notDone"]);
});
