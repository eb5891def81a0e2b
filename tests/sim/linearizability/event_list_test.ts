import { assertEquals, assertThrows } from "@std/assert";
import { EventList } from "../../../sim/linearizability/event_list.ts";

function beforeAnyReturn(list: EventList): number[] {
  const operations = [];
  for (let i = list.first; i !== undefined; i = list.after(i)) operations.push(i);
  return operations;
}

/** Operation 1 lies within operation 0. Operation 2 follows 1 and overlaps the end of 0. */
function three(): EventList {
  return new EventList([
    { invokedAt: 1, returnedAt: 5 },
    { invokedAt: 2, returnedAt: 3 },
    { invokedAt: 4, returnedAt: 6 },
  ]);
}

Deno.test("EventList iterates over the calls before the first return", () => {
  const list = three();
  assertEquals(beforeAnyReturn(list), [0, 1]);
  assertEquals(list.firstToReturn, 1);
  assertEquals([0, 1, 2].map((i) => list.callsBeforeReturn(i)), [3, 2, 3]);
});

Deno.test("EventList.after() continues past the return of a removed operation", () => {
  const list = three();
  list.remove(1);
  assertEquals(list.after(1), 2);
  assertEquals(beforeAnyReturn(list), [0, 2]);
  assertEquals(list.firstToReturn, 0);
});

Deno.test("EventList.restore() undoes removals in reverse order", () => {
  const list = three();
  list.remove(0);
  assertEquals(beforeAnyReturn(list), [1]);
  list.remove(1);
  assertEquals(beforeAnyReturn(list), [2]);
  list.remove(2);
  assertEquals(beforeAnyReturn(list), []);
  assertThrows(() => list.firstToReturn, RangeError);
  list.restore(2);
  assertEquals(beforeAnyReturn(list), [2]);
  list.restore(1);
  list.restore(0);
  assertEquals(beforeAnyReturn(list), [0, 1]);
  assertEquals(list.firstToReturn, 1);
});

Deno.test("EventList orders a call before a simultaneous return", () => {
  assertEquals(
    beforeAnyReturn(new EventList([{ invokedAt: 1, returnedAt: 2 }, { invokedAt: 2, returnedAt: 2 }])),
    [0, 1],
  );
});
