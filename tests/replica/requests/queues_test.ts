/**
 * What waits inside a node, one below the size at which something changes, at it, above it and several times as much.
 * Every answer is compared with its own request: that all are answered does not show that none got another's.
 */
import { assertEquals } from "@std/assert";
import type { ClientResponse } from "../../../packraft/mod.ts";
import { inPages } from "../../../src/state_machine/mod.ts";
import { Fixture } from "../fixture.ts";
import { acknowledgement, appendRequest } from "../options.ts";

const encoder = new TextEncoder();
/** Of those entries at most are applied in one turn, and as many fit into a message four times (`MAX_ENTRIES`). */
const TURN_ENTRIES = 4_096;
const READ_AT_ONCE_BYTES = 4 * 1024;
const MAX_PENDING = 100_000;

/** Sizes around `limit`. */
function around(limit: number): number[] {
  return [limit - 1, limit, limit + 1, 3 * limit + 2];
}

/** Lets node 1 apply all that is committed: it does so in turns. */
function settle(fixture: Fixture): void {
  for (let lastApplied = -1; fixture.replica.view().lastApplied > lastApplied;) {
    lastApplied = fixture.replica.view().lastApplied;
    fixture.wait(0);
  }
}

function indexOf(answers: readonly ClientResponse[] | undefined): number | string {
  const [answer] = answers ?? [];
  return answer?.type === "PutResponse" && answers?.length === 1 ? answer.index : answer?.type ?? "none";
}

/** The writes whose answer is not that of their own entry. `first` is the index of the first. */
function wrongPuts(fixture: Fixture, first: number, count: number): string[] {
  return Array.from({ length: count }, (_, at) => at)
    .filter((at) => indexOf(fixture.answers.get(`w${at}`)) !== first + at)
    .map((at) => `w${at} of entry ${first + at}: ${indexOf(fixture.answers.get(`w${at}`))}`);
}

for (const count of around(TURN_ENTRIES)) {
  Deno.test(`${count} writes that wait at once are answered each with its own entry`, () => {
    const fixture = new Fixture([1, 2, 3], MAX_PENDING);
    fixture.leadSettled();
    for (let at = 0; at < count; at++) fixture.put(`w${at}`, at + 1, `value ${at}`);
    fixture.replica.flush();
    assertEquals([fixture.answers.size, fixture.replica.view().lastLogIndex], [0, count + 1]);
    fixture.acknowledge(count + 1);
    settle(fixture);
    assertEquals(wrongPuts(fixture, 2, count), []);
  });

  Deno.test(`${count} writes of which a third waits for longer are answered each with its own entry`, () => {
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
      settle(fixture); // and proposes what has gathered
    }
    assertEquals(wrongPuts(fixture, 2, count), []);
  });

  Deno.test(`of ${count} writes that wait when the leader is deposed each is told so, once`, () => {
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
    assertEquals(fixture.did.filter((what) => what.startsWith("answer w")).length, count);
  });
}

/** The beginning of a value is its own, and so is its end. */
function valueOf(name: string, sizeBytes: number): Uint8Array {
  const value = new Uint8Array(sizeBytes).fill(name.charCodeAt(0));
  value.set(encoder.encode(name));
  value.set(encoder.encode(name), sizeBytes - name.length);
  return value;
}

Deno.test("values as long as are read at once, longer and shorter ones are answered each to whoever asked for it", () => {
  const fixture = new Fixture([1], MAX_PENDING);
  fixture.wait(100);
  const sizes = [...around(READ_AT_ONCE_BYTES), 100, ...around(READ_AT_ONCE_BYTES)];
  const names = sizes.map((size, at) => `${at}: ${size} B`);
  for (const [at, name] of names.entries()) {
    const session = { clientId: new Uint8Array(16), sequence: at + 1, answeredUpTo: 0 };
    const value = valueOf(name, sizes[at] ?? 0);
    fixture.ask(`put ${name}`, { type: "PutRequest", ...session, key: encoder.encode(name), value });
  }
  for (const name of names) {
    fixture.replica.request(name, { type: "GetRequest", key: encoder.encode(name), mode: "leader" });
  }
  fixture.replica.flush();
  const read = names.map((name) => {
    const [answer, ...more] = fixture.answers.get(name) ?? [];
    return more.length === 0 && answer?.type === "GetResponse" ? answer.value : undefined;
  });
  assertEquals(read, names.map((name, at) => valueOf(name, sizes[at] ?? 0)));
});

for (const count of around(2 * TURN_ENTRIES)) {
  Deno.test(`a read that waits for ${count} writes is answered as soon as they are applied`, () => {
    const fixture = new Fixture([1, 2, 3], MAX_PENDING);
    fixture.leadSettled();
    for (let at = 0; at < count; at++) fixture.put(`w${at}`, at + 1, `value ${at}`);
    fixture.replica.flush();
    fixture.replica.receive(2, acknowledgement(1, count + 1));
    fixture.get("read"); // all is committed, and applied in turns
    fixture.acknowledge(count + 1);
    while (fixture.replica.nextWakeMs() <= fixture.nowMs) fixture.wait(0);
    const [answer] = fixture.answers.get("read") ?? [];
    assertEquals(answer?.type === "GetResponse" && answer.value, encoder.encode(`value ${count - 1}`));
  });
}

function pagesOf<Item>(all: Iterable<Item>, bytesOf: (item: Item) => number) {
  return inPages({ items: () => all, bytesOf, pageOf: (items, more) => ({ items, more }) });
}

Deno.test("pages of about 256 KiB hold every item once, in order, and all but the last say that more follows", () => {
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

Deno.test("a full page leaves before the next item is made", () => {
  let madeCount = 0;
  function* items(): Generator<number> {
    for (;;) yield ++madeCount;
  }
  const [first] = pagesOf(items(), () => 1024 * 1024);
  assertEquals([first?.items, madeCount], [[1], 1]);
});

Deno.test("requests are refused from the first above the limit on, and taken again when one is answered", () => {
  const limit = 1_000;
  const fixture = new Fixture([1, 2, 3], limit);
  fixture.leadSettled();
  for (let at = 0; at <= limit; at++) {
    if (at === 1) fixture.replica.flush(); // the first goes alone
    fixture.put(`w${at}`, at + 1);
  }
  fixture.replica.flush();
  const outcomes = [0, limit - 1, limit].map((at) => fixture.outcome(`w${at}`));
  assertEquals(outcomes, ["none", "none", "busy notDone"]);
  fixture.acknowledge(2); // one is done
  fixture.put("next", limit + 2);
  fixture.put("one too many", limit + 3);
  assertEquals([fixture.outcome("next"), fixture.outcome("one too many")], ["none", "busy notDone"]);
});
