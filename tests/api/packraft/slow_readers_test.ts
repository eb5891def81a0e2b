import { assertEquals } from "@std/assert";
import { SlowReaders } from "../../../src/api/packraft/slow_readers.ts";

/** Returns the readers that are evicted, given 100 B of live data and a 50 B limit. */
function findEvicted(...retainedByReader: number[]): number[] {
  const closed: number[] = [];
  const machine = { retainedBytes: retainedByReader.reduce((sum, bytes) => sum + bytes) - 100 };
  let check = () => {};
  const readers = new SlowReaders<number>({
    machine,
    limitBytes: 50,
    timers: {
      after(_delayMs, run) {
        check = run;
        return () => check = () => {};
      },
    },
    close(reader) {
      closed.push(reader);
      machine.retainedBytes -= retainedByReader[reader] ?? 0;
    },
  });
  for (const reader of retainedByReader.keys()) readers.add(reader);
  readers.add(0); // adding a reader again does not reset its age
  check();
  return closed;
}

Deno.test("the oldest slow readers are evicted once they retain more than a copy of the data plus the limit", () => {
  assertEquals(findEvicted(100, 50), []);
  assertEquals(findEvicted(100, 51), [0]);
  assertEquals(findEvicted(70, 70, 70, 70), [0, 1]);
});

Deno.test("a NaN estimate evicts no reader", () => {
  assertEquals(findEvicted(NaN, 500), []);
});

Deno.test("the last reader is never evicted", () => {
  assertEquals(findEvicted(500), []);
  assertEquals(findEvicted(500, 500), [0]);
});
