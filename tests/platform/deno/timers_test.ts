import { setImmediate } from "node:timers";
import { assertEquals, assertGreater, assertLess } from "@std/assert";
import { DenoPlatform } from "../../../src/platform/deno/deno_platform.ts";
import { HOST, testOnLoopback } from "../../node/loopback.ts";

const platform = new DenoPlatform();
const realNow = performance.now.bind(performance);
let workedMs = 0;

function work(ms: number): void {
  for (const untilMs = realNow() + ms; realNow() < untilMs;);
  workedMs += ms;
}

/** Until it is disposed of, only `work` moves the clock. A busy machine then cuts no pause short. */
function clockOfWork(): Disposable {
  const offsetMs = realNow() - workedMs;
  performance.now = () => offsetMs + workedMs;
  return { [Symbol.dispose]: () => void Reflect.deleteProperty(performance, "now") };
}

function nextTimer(): Promise<void> {
  return new Promise((resolve) => platform.after(0, resolve));
}

/** An operation that ends keeps Deno's loop awake, as each connection of a crowd does. */
function endOperation(): void {
  using listener = Deno.listen({ hostname: HOST, port: 0 });
  listener.accept().catch(() => {});
}

/** Does 60 slices of work, each of which sends a byte. Returns in how many reads those came. */
async function readsBetween(doSlice: () => void): Promise<number> {
  using _clock = clockOfWork();
  using listener = Deno.listen({ hostname: HOST, port: 0 });
  using near = await Deno.connect({ hostname: HOST, port: listener.addr.port });
  using far = await listener.accept();
  near.setNoDelay(true);
  const workInSlices = async () => {
    for (let slice = 0; slice < 30; slice++) {
      await nextTimer();
      void near.write(Uint8Array.of(slice));
      doSlice();
    }
  };
  const ended = Promise.all([workInSlices(), workInSlices()]).then(() => near.closeWrite());
  let readCount = 0;
  while (await far.read(new Uint8Array(100)) !== null) readCount++;
  await ended;
  return readCount;
}

testOnLoopback("a socket is read between slices of work, though some timer is always due", async () => {
  const readCount = await readsBetween(() => {
    endOperation();
    work(4);
  });
  assertGreater(readCount, 20);
});

testOnLoopback("a socket is read between slices of work, though the loop never comes to rest", async () => {
  // Small tasks that follow each other, as those in which V8 marks garbage.
  const keepAwake = (left: number) => {
    work(1);
    if (left > 0) setImmediate(keepAwake, left - 1);
  };
  const readCount = await readsBetween(() => {
    work(2);
    keepAwake(3);
  });
  assertGreater(readCount, 20);
});

Deno.test("timers that wait behind long work keep their order, and can still be cancelled", async () => {
  const rings: string[] = [];
  platform.after(0, () => work(4));
  platform.after(0, () => {
    rings.push("second");
    platform.soon(() => rings.push("its flush"));
    cancel();
  });
  const cancel = platform.after(0, () => rings.push("third"));
  platform.after(0, () => rings.push("fourth"));
  await nextTimer();
  assertEquals(rings, ["second", "its flush", "fourth"]);
});

Deno.test("a timer that throws is reported, and the next one rings", async () => {
  const errors: string[] = [];
  addEventListener("error", (event) => {
    event.preventDefault();
    errors.push(event.error.message);
  }, { once: true });
  platform.after(0, () => {
    throw new Error("a bug");
  });
  await nextTimer();
  assertEquals(errors, ["a bug"]);
});

Deno.test("beside a busy program, a long line of timers does not wait for it again and again", async () => {
  let sliceCount = 0;
  for (let i = 0; i < 20; i++) platform.after(0, () => work(3));
  const last = nextTimer();
  const program = setInterval(() => (sliceCount++, work(20)), 1);
  await last;
  clearInterval(program);
  assertLess(sliceCount, 10);
});

Deno.test("timers still ring after a test has faked setTimeout for a while", async () => {
  const real = setTimeout;
  await nextTimer();
  work(4);
  Object.assign(globalThis, { setTimeout: () => 0 });
  await new Promise((resolve) => real(resolve, 10));
  Object.assign(globalThis, { setTimeout: real });
  assertEquals(await new Promise((resolve) => platform.after(0, () => resolve("rang"))), "rang");
});
