import { assertEquals } from "@std/assert";
import { findStatusNumber } from "../../../packraft/mod.ts";

Deno.test("findStatusNumber() distinguishes 0 from a number that the node does not report", () => {
  const report = { numbers: [{ id: 9, value: 300 }, { id: 2, value: 0 }] };
  assertEquals(findStatusNumber(report, 9), 300);
  assertEquals(findStatusNumber(report, 2), 0);
  assertEquals(findStatusNumber(report, 1), undefined);
  assertEquals(findStatusNumber({}, 2), undefined);
});
