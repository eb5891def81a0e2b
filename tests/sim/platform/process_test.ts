import { assertEquals } from "@std/assert";
import { generateSettings } from "../../../sim/settings.ts";
import { World } from "../../../sim/world.ts";

Deno.test("a process's clock stays monotonic if it is woken during a disk wait", () => {
  const process = new World({ seed: 1, settings: generateSettings(1), recordTrace: false }).process("p", {
    end: 0,
  });
  const times: number[] = [];
  process.handle(() => {
    process.wait(1_000);
    times.push(process.now());
  });
  process.wake();
  process.handle(() => times.push(process.now()));
  assertEquals(times, [1_000, 1_000]);
});
