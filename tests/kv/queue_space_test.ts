/** The rule that limits the queues' part of the storage quota. */
import { assert, assertEquals, assertGreater, assertLess, assertMatch } from "@std/assert";
import {
  type ChangeMessages,
  type ClaimUpdate,
  LEVEL,
  type MessageId,
  QUEUE_DATABASE,
} from "../../packraft/mod.ts";
import { queueKeyPrefix, tuplePrefixRange } from "../../src/encodings/mod.ts";
import {
  checkQuotaResult,
  DATABASE_OVERHEAD_BYTES,
  enableQueueAssertions,
  KeyValueMachine,
} from "../../src/kv/mod.ts";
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

enableQueueAssertions();

const QUOTA_BYTES = 1024 * 1024;

function createEnqueue(name: string, sizeBytes: number) {
  return mutation("enqueue", name, queueMessage({ value: new Uint8Array(sizeBytes) }));
}

class SmallStore {
  readonly machine = new KeyValueMachine();
  index = 0;

  constructor(quotaBytes = QUOTA_BYTES) {
    this.machine.quota = { effectiveBytes: quotaBytes };
  }

  /** Returns the error message, if the command is rejected for lack of space. */
  apply(command: Uint8Array): string | undefined {
    const context = { index: ++this.index, digest: 0, timeMs: 0, elapsedMs: 0 };
    const response = checkQuotaResult(this.machine.apply(command, context));
    return response?.type === "ErrorResponse" ? response.message : undefined;
  }

  /** Enqueues until the queue is full, or has `maxCount` more messages. */
  fill(name: string, sizeBytes: number, maxCount = Infinity): MessageId[] {
    const command = atomic([createEnqueue(name, sizeBytes)]);
    const ids = [];
    while (ids.length < maxCount && this.apply(command) === undefined) {
      ids.push({ version: this.index, position: 0 });
    }
    return ids;
  }

  /** Claims and settles the first messages of a queue. */
  settle(name: string, ids: MessageId[], action: ClaimUpdate["action"]): void {
    const queue = bytes(name);
    for (const id of ids) {
      this.apply(encodeStoreCommand("consume", consumeFields({ queue })));
      const updates = [{ action, id, claim: this.index, error: "€".repeat(341) }];
      this.apply(encodeStoreCommand("consume", consumeFields({ queue, updates, limit: 0 })));
    }
  }

  change(fields: Partial<ChangeMessages>): void {
    this.apply(encodeStoreCommand("changeMessages", changeFields(fields)));
  }

  report(name: string) {
    const report = this.machine.reportQueues().queues.find((queue) => queue.name === name);
    assert(report !== undefined, `queue ${name} is not reported`);
    return report;
  }
}

for (const sizeBytes of [16, 4_000, 262_144]) {
  Deno.test(`a queue of ${sizeBytes} B messages can use a third of the quota, and then blocks only itself`, () => {
    const store = new SmallStore();
    const ids = store.fill("k", sizeBytes);
    assertGreater(store.report("k").usedBytes, QUOTA_BYTES / 3);
    store.settle("k", ids, "fail");
    assertEquals(store.report("k").failed, ids.length);
    const rejection = store.apply(atomic([mutation("set", "order", ""), createEnqueue("k", sizeBytes)]));
    assertMatch(
      rejection ?? "",
      /^queue "k" is full: it uses [\d.]+ \w+ and the write needs [\d.]+ \w+ more/,
    );
    assertEquals(store.machine.get(bytes("order")), undefined);
    assertEquals(store.fill("k\0", 4_000, 10).length, 10);
    store.change({ action: "retry", state: "failed" });
    store.settle("k", ids.slice(0, 1), "acknowledge");
    assertEquals(store.report("k").completed, 1);
    while (store.report("k").failed > 0) store.change({ state: "failed", limit: 250 });
    assertEquals(store.fill("k", sizeBytes, 1).length, 1);
  });
}

for (const perQueue of [3, Infinity]) {
  Deno.test(`queues of up to ${perQueue} tiny messages leave the reserve, even if all fail and workers wait`, () => {
    const store = new SmallStore();
    store.apply(atomic([mutation("set", "data", new Uint8Array(QUOTA_BYTES / 2))]));
    const reserveBytes = (QUOTA_BYTES - store.machine.usedBytes - DATABASE_OVERHEAD_BYTES) / 8;
    const queues = Array.from({ length: 400 }, (_, n) => store.fill(`q${n}`, 0, perQueue));
    assertEquals(queues.at(-1), []);
    for (const [n, ids] of queues.entries()) store.settle(`q${n}`, ids, "fail");
    for (let n = 0; n < 500; n++) {
      store.apply(encodeStoreCommand("consume", consumeFields({ idleMs: 1_000 })));
    }
    assertGreater(QUOTA_BYTES - store.machine.usedBytes, reserveBytes);
  });
}

Deno.test("of a quota of 96 MB, one stuck queue takes 56 MB and a second 19 MB", () => {
  const store = new SmallStore(96e6);
  const usedMegabytes = ["first", "second"].map((name) => {
    store.fill(name, 100_000);
    return Math.round(store.report(name).usedBytes / 1e6);
  });
  assertEquals(usedMegabytes, [56, 19]);
});

Deno.test("the statistics of many finished queues take a small part of the quota", () => {
  const store = new SmallStore();
  for (let n = 0; n < 400; n++) store.settle(`q${n}`, store.fill(`q${n}`, 0, 1), "acknowledge");
  assertLess(store.machine.usedBytes - DATABASE_OVERHEAD_BYTES, QUOTA_BYTES / 30);
  store.settle("q0", store.fill("q0", 0, 1), "acknowledge");
  assertEquals(store.report("q0").completed, 2);
});

Deno.test("a queue's size is right after a snapshot, and after its database is dropped", () => {
  const store = new SmallStore();
  const ids = store.fill("k", 4_000);
  store.settle("k", ids.slice(0, 9), "fail");
  const before = store.report("k");
  store.machine.restore(Array.from(store.machine.snapshot(), (page) => page.slice()));
  assertEquals(store.report("k"), before);
  store.apply(
    encodeStoreCommand("deleteRange", { database: QUEUE_DATABASE, ...tuplePrefixRange(queueKeyPrefix("")) }),
  );
  assertEquals(store.fill("k", 4_000).length, ids.length);
});

Deno.test("the largest queue is reported, however many come before it", () => {
  const store = new SmallStore();
  store.fill("z", 4_000);
  for (let n = 0; n < 120; n++) store.fill(`q${n}`, 0, 1);
  const { usedBytes, limitBytes: [limitBytes = Infinity] } = store.report("z");
  assertGreater(usedBytes, limitBytes);
});

Deno.test("one command claims or retries at most 2 MiB", () => {
  const store = new SmallStore(Infinity);
  store.settle("k", store.fill("k", 262_144, 20).slice(0, 10), "fail");
  store.change({ action: "retry", state: "failed", limit: 250 });
  store.apply(encodeStoreCommand("consume", consumeFields({ limit: 100 })));
  const { failed, claimed } = store.report("k");
  assertEquals({ failed, claimed }, { failed: 3, claimed: 7 });
});

Deno.test("the last job is counted although it leaves the queue database empty", () => {
  const store = new SmallStore();
  store.settle("k", store.fill("k", 60_000, 1), "acknowledge");
  assertEquals(store.report("k").completed, 1);
});

Deno.test("the messages of a transaction count together, in one queue or in several", () => {
  const store = new SmallStore();
  const enqueue = (...names: string[]) =>
    store.apply(atomic(names.map((name) => createEnqueue(name, 230_000))));
  assertMatch(enqueue("a", "b", "c", "d") ?? "", /^queue "a" is full/);
  assertMatch(enqueue("b", "a", "b") ?? "", /^queue "b" is full/);
  assertEquals(enqueue("a", "b", "c"), undefined);
});

Deno.test("the counts of dropped messages take a small part of the quota", () => {
  const store = new SmallStore();
  for (let n = 0; n < 300; n++) {
    store.settle(`q${n}`, store.fill(`q${n}`, 0, 1), "fail");
    store.apply(configureQueue(`q${n}`, { failedRetentionMs: 1 }));
  }
  store.machine.advanceTime({ index: ++store.index, timeMs: 0, elapsedMs: 15 * 86_400_000 });
  for (let n = 0; n < 300; n++) store.apply(configureQueue(`q${n}`, { failedRetentionMs: 0 }));
  assertEquals(store.report("q0").dropped, 1);
  assertLess(store.machine.usedBytes - DATABASE_OVERHEAD_BYTES, QUOTA_BYTES / 30);
});

for (const settings of [{ isPaused: 1 }, { pauseMs: 60_000 }]) {
  Deno.test(`an empty queue or tenant takes ${Object.keys(settings)} in a full store, up to a bound`, () => {
    const store = new SmallStore();
    store.fill("stuck", 100);
    store.machine.quota = { effectiveBytes: Math.floor(store.machine.usedBytes / 2) };
    const { usedBytes } = store.machine;
    const pauseQueue = () => store.apply(configureQueue("idle", settings));
    const pauseTenant = (name: string) => store.apply(configureQueue("stuck", settings, name));

    store.machine.getFeatureLevel = () => LEVEL.settingsAllowance - 1;
    for (const error of [pauseQueue(), pauseTenant("acme")]) assertMatch(error ?? "", /quota exceeded/);
    store.machine.getFeatureLevel = () => LEVEL.settingsAllowance;
    assertEquals([pauseQueue(), pauseTenant("acme")], [undefined, undefined]);

    for (let number = 0; number < 1_000; number++) pauseTenant(`tenant ${number}`);
    assertMatch(pauseTenant("one tenant more") ?? "", /quota exceeded/);
    assertLess(store.machine.usedBytes - usedBytes, usedBytes / 16);
  });
}
