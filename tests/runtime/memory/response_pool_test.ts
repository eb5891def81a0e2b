import { assertEquals } from "@std/assert";
import { Account, ResponsePool, type ShareHolder } from "../../../src/runtime/mod.ts";
import { ManualPort } from "../../support/listeners.ts";

function setUp() {
  const clock = new ManualPort();
  const pool = new ResponsePool(200, { tokenPercent: 75, frameTimeoutMs: 5_000 }, clock);
  const evicted: number[] = [];
  const open = (id: number, bytes: number, holder?: ShareHolder) => {
    const account: Account = new Account(pool.share(holder), {
      evict: () => (evicted.push(id), account.close()),
    });
    account.charge(bytes);
    return account;
  };
  return { clock, pool, evicted, open };
}

Deno.test("stalled readers are evicted only while others wait: the largest first, and enough in one sweep", () => {
  const { clock, pool, evicted, open } = setUp();
  const [slow] = [40, 5, 50, 60].map((bytes, id) => open(id, bytes));
  clock.advanceSeconds(600);
  assertEquals(evicted, []);
  pool.share().whenHalfFree(() => {});
  slow!.stalledMs = 0;
  clock.advanceSeconds(1);
  assertEquals(evicted, [3, 2]);
});

Deno.test("a pause of the process evicts no reader, and an empty pool needs no timer", () => {
  const { clock, evicted, open } = setUp();
  Object.assign(open(0, 1), { maxStallMs: 10_000 });
  clock.advance(600_000);
  assertEquals(evicted, []);
  clock.advanceSeconds(10);
  assertEquals([evicted, clock.timerCount], [[0], 0]);
});

/** Returns the readers that are evicted, given 100 B of live data and a 50 B limit. */
function findEvicted(retainedByReader: number[], tokens: string[] = []): number[] {
  const { pool, evicted, open } = setUp();
  for (const id of retainedByReader.keys()) {
    pool.viewReaders.add(open(id, 0, { name: tokens[id] ?? "", role: "read" }));
  }
  pool.limitViews(() =>
    retainedByReader.reduce((sum, bytes, id) => evicted.includes(id) ? sum : sum + bytes, -100)
  );
  return evicted;
}

Deno.test("the oldest slow readers are evicted once they retain more than a copy of the data plus the limit", () => {
  assertEquals(findEvicted([100, 50]), []);
  assertEquals(findEvicted([100, 51]), [0]);
  assertEquals(findEvicted([70, 70, 70, 70]), [0, 1]);
});

Deno.test("the greedy token loses a reader, although another token's is older", () => {
  assertEquals(findEvicted([70, 70, 70], ["normal", "greedy", "greedy"]), [1]);
});

Deno.test("a NaN estimate evicts no reader", () => {
  assertEquals(findEvicted([NaN, 500]), []);
});

Deno.test("the last reader is never evicted", () => {
  assertEquals(findEvicted([500]), []);
  assertEquals(findEvicted([500, 500]), [0]);
});
