/** What a busy application must leave to the others: the watch buffer, time, history, expiry and databases. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import {
  DEFAULT_RETENTION,
  ETCD_DATABASE,
  MAX_DATABASES,
  QUEUE_DATABASE,
  type Watch,
} from "../../packraft/mod.ts";
import { QueueKeys } from "../../src/encodings/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import type { WatchSubscription } from "../../src/kv/watch/subscription.ts";
import { bytes } from "../support/kv/commands.ts";
import {
  atomic,
  consumeFields,
  decodeResult,
  encodeStoreCommand,
  encodeStoreQuery,
  mutation,
  putTransaction,
  queueMessage,
} from "../support/kv/store_commands.ts";

class Store {
  readonly machine = new KeyValueMachine(0, 64 * 1024);
  index = 0;
  timeMs = 0;

  apply(command: Uint8Array): Uint8Array {
    const { timeMs } = this;
    return this.machine.apply(command, { index: ++this.index, digest: 0, timeMs, elapsedMs: timeMs });
  }

  /** Returns the updates that extend the claims. */
  claimJobs(count: number) {
    const message = queueMessage({ value: new Uint8Array(50_000) });
    this.apply(atomic(Array(count).fill(mutation("enqueue", "k", message))));
    const version = this.index;
    this.apply(encodeStoreCommand("consume", consumeFields({ limit: count })));
    const update = { action: "extend", claim: this.index, error: "" } as const;
    return Array.from({ length: count }, (_, position) => ({ ...update, id: { version, position } }));
  }

  watch(fields: Partial<Watch>) {
    const query = encodeStoreQuery("watch", {
      database: "",
      keys: [],
      ranges: [],
      afterVersion: 0,
      ...fields,
    });
    return (this.machine.subscribe(query, () => {}) as WatchSubscription).cursor;
  }
}

Deno.test("jobs stay out of the watch buffer, so only the keys that wake consumers can be watched", () => {
  const store = new Store();
  const database = QUEUE_DATABASE;
  const queue = new QueueKeys("", bytes("k"));
  store.apply(encodeStoreCommand("consume", consumeFields({ consumer: 7, idleMs: 1_000 })));
  store.claimJobs(10);
  assertEquals(store.watch({ afterVersion: 1 }).peek(), "idle");
  for (const key of [queue.marker, queue.wake(7)]) {
    assertEquals(typeof store.watch({ database, keys: [key], afterVersion: 1 }).peek(), "object");
  }
  const withZero = new QueueKeys("", bytes("k\0"));
  store.watch({ database, keys: [withZero.marker, withZero.wake(7)] });
  for (const keys of [[], [queue.marker, queue.activity], [withZero.totals], [bytes("k")]]) {
    assertThrows(() => store.watch({ database, keys }), RangeError);
  }
  assertThrows(
    () => store.watch({ database, keys: [queue.marker], ranges: [queue.range("wake")] }),
    RangeError,
  );
});

Deno.test("a consume can pause after each update, and must not name a job twice", () => {
  const store = new Store();
  const { machine } = store;
  const updates = store.claimJobs(3);
  const repeated = consumeFields({ updates: [...updates, { ...updates[0]!, claim: 1 }] });
  assertEquals(machine.requiredLevel(encodeStoreCommand("consume", repeated)), Infinity);
  let pauseCount = 0;
  machine.slicer.shouldPause = () => true;
  store.apply(encodeStoreCommand("consume", consumeFields({ updates })));
  for (; machine.slicer.isPaused; pauseCount++) machine.slicer.resume();
  assertEquals(pauseCount, 3);
});

Deno.test("a batch can pause after a small write that copies a large value into history", () => {
  const store = new Store();
  const { slicer } = store.machine;
  store.apply(
    encodeStoreCommand("setHistory", { database: "", enabled: true, retention: DEFAULT_RETENTION }),
  );
  slicer.shouldPause = () => true;
  for (const write of [mutation("set", "k"), mutation("delete", "k")]) {
    for (const oldBytes of [100, 100_000]) {
      store.apply(atomic([mutation("set", "k", new Uint8Array(oldBytes))]));
      store.apply(atomic([write]));
      assertEquals(slicer.isPaused, oldBytes === 100_000);
      if (slicer.isPaused) slicer.resume();
    }
  }
});

Deno.test("eviction spares a small history until no large one is left", () => {
  const store = new Store();
  const { machine } = store;
  machine.quota = { effectiveBytes: 1_000_000 };
  const overwrite = (database: string, valueBytes: number, count: number) => {
    store.apply(encodeStoreCommand("setHistory", { database, enabled: true, retention: DEFAULT_RETENTION }));
    const write = atomic([mutation("set", "k", "x".repeat(valueBytes))], { database });
    for (let i = 0; i < count; i++, store.timeMs++) store.apply(write);
  };
  const listEvicted = () =>
    machine.histories.inUse.filter(({ compactedRevision }) => compactedRevision > 1).map(({ name }) => name);
  overwrite("quiet", 1_000, 5);
  overwrite("older", 10_000, 20);
  overwrite("busy", 10_000, 40);
  assertEquals(listEvicted(), ["older"]);
  overwrite("busy", 10_000, 100);
  assertEquals(listEvicted(), ["busy", "older"]);
  store.apply(atomic([mutation("set", "k", "x".repeat(1_000_000 - machine.usedBytes - 100))]));
  assertEquals(listEvicted(), ["busy", "older", "quiet"]);
});

Deno.test("databases share each entry's expiries, and pass on what they do not use", () => {
  const countRemoved = (dueCounts: number[]) => {
    const store = new Store();
    const cursors = dueCounts.map((length, at) => {
      const database = `db-${1_000 + at}`;
      const keys = Array.from({ length }, (_, key) => mutation("set", `${key}`, "", { ttlMs: 1 }));
      store.apply(atomic(keys, { database }));
      return store.watch({ database });
    });
    store.machine.advanceTime({ index: ++store.index, timeMs: 1, elapsedMs: 1 });
    return cursors.map((cursor) => {
      let count = 0;
      for (let change; (change = cursor.peek()) !== "idle";) {
        assert(change !== "compacted");
        if (change === "paused") continue;
        cursor.advance(change);
        count++;
      }
      return count;
    });
  };
  assertEquals(countRemoved([900, 3, 900, 200]), [166, 3, 166, 165]);
  assertEquals(countRemoved(Array(501).fill(2)), Array(501).fill(1));
});

Deno.test("queues, locks and etcd work at the limit of databases, also after a snapshot", () => {
  const store = new Store();
  const { machine } = store;
  const create = (number: number) => atomic([mutation("set", "k")], { database: `db-${number}` });
  for (let number = 0; number < MAX_DATABASES; number++) store.apply(create(number));
  store.apply(encodeStoreCommand("grantLease", { ttlMs: 1_000 }));
  const lock = { database: "", name: bytes("k"), value: bytes(""), lease: store.index, wait: false };
  store.apply(encodeStoreCommand("acquireLock", lock));
  store.apply(encodeStoreCommand("transaction", putTransaction(ETCD_DATABASE, "k")));
  store.claimJobs(1);
  const { digest } = machine;
  machine.restore(Array.from(machine.snapshot(), (page) => page.slice()));
  assertEquals(
    [machine.digest, machine.itemCount, machine.leaseCounts.locks],
    [digest, MAX_DATABASES + 1, 1],
  );
  assertEquals(decodeResult(store.apply(create(MAX_DATABASES))).rejection, "tooManyDatabases");
});
