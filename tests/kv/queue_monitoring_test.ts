/** Which queues the metrics cover, and what the status says about all of them. */
import { assert, assertEquals, assertGreater, assertLess } from "@std/assert";
import { checkQuotaResult, enableQueueAssertions, KeyValueMachine } from "../../src/kv/mod.ts";
import { bytes } from "../support/kv/commands.ts";
import {
  atomic,
  changeFields,
  configureQueue,
  consumeFields,
  encodeStoreCommand,
  mutation,
  queueMessage,
} from "../support/kv/store_commands.ts";
import { slowTest } from "../support/slow.ts";

enableQueueAssertions();

const DAY_MS = 86_400_000;

class Tenants {
  readonly machine = new KeyValueMachine();
  #index = 0;
  #timeMs = 1;

  get reportedNames(): string[] {
    return this.machine.reportQueues().queues.map(({ name }) => name);
  }

  /** Each command takes a millisecond. */
  apply(command: Uint8Array): Uint8Array {
    const timeMs = ++this.#timeMs;
    return this.machine.apply(command, { index: ++this.#index, digest: 0, timeMs, elapsedMs: timeMs });
  }

  pass(ms: number): void {
    const timeMs = this.#timeMs += ms;
    this.machine.advanceTime({ index: ++this.#index, timeMs, elapsedMs: timeMs });
  }

  /** Returns the reason, if it is rejected. */
  enqueue(name: string, sizeBytes = 0): string | undefined {
    const message = mutation("enqueue", name, queueMessage({ value: new Uint8Array(sizeBytes) }));
    const rejection = checkQuotaResult(this.apply(atomic([message])));
    return rejection?.type === "ErrorResponse" ? rejection.reason : undefined;
  }

  /** Adds a job to a queue without ready messages, and fails it. */
  fail(name: string): void {
    this.apply(configureQueue(name, { failedRetentionMs: 14 * DAY_MS }));
    this.enqueue(name);
    const id = { version: this.#index, position: 0 };
    const queue = bytes(name);
    this.apply(encodeStoreCommand("consume", consumeFields({ queue })));
    const updates = [{ action: "failPermanently", id, claim: this.#index, error: "" } as const];
    this.apply(encodeStoreCommand("consume", consumeFields({ queue, updates, limit: 0 })));
  }

  deleteFirst(name: string): void {
    this.apply(encodeStoreCommand("changeMessages", changeFields({ queue: bytes(name), limit: 1 })));
  }

  reload(): void {
    this.machine.restore(Array.from(this.machine.snapshot(), (page) => page.slice()));
  }
}

function listNames(prefix: string, length: number): string[] {
  return Array.from({ length }, (_, number) => `${prefix}-${number}`);
}

Deno.test("the worst queue of each alert is reported, whatever the others hold", () => {
  const tenants = new Tenants();
  // These have dropped and failed more messages, but earlier.
  for (const name of listNames("dropping", 120)) for (let i = 0; i < 2; i++) tenants.fail(name);
  tenants.pass(15 * DAY_MS);
  tenants.fail("z-dropped");
  tenants.pass(15 * DAY_MS);
  for (const name of listNames("failing", 120)) for (let i = 0; i < 2; i++) tenants.fail(name);
  tenants.fail("z-failed");
  tenants.enqueue("z-old");
  for (const name of listNames("large", 120)) tenants.enqueue(name, 5_000);
  tenants.enqueue("z-large", 6_000);
  tenants.enqueue("z-larger", 7_000);
  tenants.apply(configureQueue("z-paused", { isPaused: 1 }));
  const expected = ["z-dropped", "z-failed", "z-large", "z-larger", "z-old", "z-paused"];
  assertEquals([tenants.reportedNames.length, tenants.reportedNames.slice(-6)], [100, expected]);
  tenants.reload();
  assertEquals(tenants.reportedNames.slice(-6), expected);
  assertEquals(tenants.machine.assessQueues().failedMessages, 241);
});

Deno.test("a queue reports when it last dropped a message", () => {
  const tenants = new Tenants();
  const findLastDropMs = () => tenants.machine.reportQueues().queues[0]?.lastDropMs;
  tenants.fail("mail");
  assertEquals(findLastDropMs(), undefined);
  tenants.pass(15 * DAY_MS);
  tenants.pass(3 * DAY_MS);
  tenants.reload();
  assertEquals(Math.round(findLastDropMs()! / DAY_MS), 15);
});

Deno.test("busy queues, whose old messages are gone, do not hide one that is stuck", () => {
  const tenants = new Tenants();
  const busy = listNames("busy", 750);
  for (const name of busy) tenants.enqueue(name);
  tenants.enqueue("stuck");
  for (const name of busy) {
    tenants.enqueue(name, 100);
    tenants.deleteFirst(name);
  }
  tenants.machine.reportQueues(); // one scrape corrects the age of 500 queues
  assert(tenants.reportedNames.includes("stuck"));
});

slowTest("10,000 queues are monitored, and any more are counted", () => {
  const tenants = new Tenants();
  for (const name of listNames("tenant", 9_999)) tenants.enqueue(name, 1_000);
  tenants.fail("z-failed");
  assert(tenants.reportedNames.includes("z-failed"));
  assertEquals(tenants.machine.reportQueues().unmonitoredCount, 0);
  tenants.enqueue("z-large", 5_000);
  assert(tenants.reportedNames.includes("z-large"));
  assertEquals(tenants.machine.reportQueues().unmonitoredCount, 1);
});

Deno.test("the status shows that a queue is filling up, and a rejection says what is full", () => {
  const tenants = new Tenants();
  tenants.machine.quota = { effectiveBytes: 1_000_000 };
  const getPercent = () => tenants.machine.assessQueues().fullestQueuePercent;
  assertEquals(getPercent(), 0);
  tenants.enqueue("small");
  tenants.enqueue("full", 200_000);
  assertLess(getPercent(), 50);
  while (tenants.enqueue("full", 4_000) === undefined) continue;
  assertGreater(getPercent(), 98);
  assertEquals(tenants.enqueue("full", 4_000), "queueFull");
  tenants.apply(atomic([mutation("set", "data", "x".repeat(350_000))]));
  assertEquals([getPercent(), tenants.enqueue("small", 200_000)], [100, "storeFull"]);
});

Deno.test("the status warns well before many queues of the same size use up their space", () => {
  const tenants = new Tenants();
  tenants.machine.quota = { effectiveBytes: 1_000_000 };
  const percents = [];
  while (tenants.enqueue(`tenant-${percents.length % 300}`, 200) === undefined) {
    percents.push(tenants.machine.assessQueues().fullestQueuePercent);
  }
  assertLess(percents[Math.floor(0.5 * percents.length)]!, 80);
  assertGreater(percents[Math.floor(0.9 * percents.length)]!, 80);
});
