import { assertEquals } from "@std/assert";
import { LongReaders } from "../../../src/node/clients/slow_readers.ts";

/** Who is closed if each of these readers keeps so many bytes, beside 100 B of data and a share of 50 B. */
function closedOf(...keptByEach: number[]): number[] {
  const closed: number[] = [];
  const machine = { surplusBytes: keptByEach.reduce((sum, bytes) => sum + bytes) - 100 };
  let check = () => {};
  const readers = new LongReaders<number>({
    machine,
    shareBytes: 50,
    timers: {
      after(_delayMs, run) {
        check = run;
        return () => check = () => {};
      },
    },
    close(reader) {
      closed.push(reader);
      machine.surplusBytes -= keptByEach[reader] ?? 0;
    },
  });
  for (const reader of keptByEach.keys()) readers.add(reader);
  readers.add(0); // to read on does not make it younger
  check();
  return closed;
}

Deno.test("slow readers may keep a copy of the data and their share, and beyond that the oldest go", () => {
  assertEquals(closedOf(100, 50), []);
  assertEquals(closedOf(100, 51), [0]);
  assertEquals(closedOf(70, 70, 70, 70), [0, 1]);
});

Deno.test("an estimate that is no number closes nobody", () => {
  assertEquals(closedOf(NaN, 500), []);
});

Deno.test("the last reader may finish, whatever it keeps", () => {
  assertEquals(closedOf(500), []);
  assertEquals(closedOf(500, 500), [0]);
});
