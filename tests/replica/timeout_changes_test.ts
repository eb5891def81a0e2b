import { assertEquals } from "@std/assert";
import { TimeoutChanges } from "../../src/replica/timeout_changes.ts";

Deno.test("reports the first and final lengthening and the return, but not the steps between", () => {
  const changes = new TimeoutChanges(270);
  const reported = [270, 540, 1_080, 2_160, 2_160, 2_160, 2_160, 900, 270, 270]
    .flatMap((timeoutMs, step) => changes.observe(timeoutMs, step * 4_000)?.timeoutMs ?? []);
  assertEquals(reported, [540, 2_160, 270]);
});
