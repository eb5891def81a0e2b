/** When a connection that has written may be closed. */
import { assertEquals } from "@std/assert";
import { Writers } from "../../src/gateways/kv_connect/writers.ts";
import { ManualClock } from "./door.ts";

const IDLE_MS = 12_000;

function setUp() {
  const clock = new ManualClock();
  const reasons: string[] = [];
  const line = { closeAsStalled: (why: string) => void reasons.push(why) };
  return { clock, reasons, line, writers: new Writers(clock, IDLE_MS) };
}

Deno.test("a connection may be closed when its last write is long ago", async () => {
  const { clock, line, writers } = setUp();
  const done = Promise.withResolvers<void>();
  assertEquals(writers.mayClose(line), true);
  const write = writers.whileWriting(line, () => done.promise);
  clock.pass(IDLE_MS + 1);
  assertEquals(writers.mayClose(line), false);
  done.resolve();
  await write;
  clock.pass(IDLE_MS);
  assertEquals(writers.mayClose(line), false);
  clock.pass(1);
  assertEquals(writers.mayClose(line), true);
});

Deno.test("a write puts off the closing of its connection", async () => {
  const { clock, reasons, line, writers } = setUp();
  writers.closeLater(line, (limitS) => `silent for ${limitS} s`);
  clock.pass(1);
  await writers.whileWriting(line, () => Promise.resolve());
  clock.pass(IDLE_MS - 1);
  assertEquals(reasons, []);
  clock.pass(IDLE_MS);
  assertEquals([reasons, clock.timerCount], [["silent for 12 s (limits.idle_timeout_ms)"], 0]);
});
