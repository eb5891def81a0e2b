import { assertEquals } from "@std/assert";
import { settingsOf } from "../../../src/sim/settings.ts";
import { World } from "../../../src/sim/world.ts";

Deno.test("the time of a process does not go back if it is woken before its disk would have answered", () => {
  const process = new World({ seed: 1, settings: settingsOf(1), records: false }).process("p", { end: 0 });
  const shown: number[] = [];
  process.handle(() => {
    process.wait(1_000);
    shown.push(process.now());
  });
  process.wake();
  process.handle(() => shown.push(process.now()));
  assertEquals(shown, [1_000, 1_000]);
});
