/** Read views and snapshots see the revisions that keys had when they opened, and are charged for them. */
import { assertAlmostEquals, assertEquals, assertGreater } from "@std/assert";
import { DEFAULT_RETENTION } from "../../../packraft/mod.ts";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { hashBytes } from "../../../src/state_machine/mod.ts";
import { bytes } from "../../support/kv/commands.ts";
import { atomic, encodeStoreCommand, mutation } from "../../support/kv/store_commands.ts";

class Machine extends KeyValueMachine {
  #index = 0;

  do(command: Uint8Array): void {
    this.apply(command, { index: ++this.#index, timeMs: 0, elapsedMs: 0, digest: hashBytes(command) });
  }

  put(...keys: string[]): void {
    this.do(atomic(keys.map((key) => mutation("set", key))));
  }

  setHistory(enabled: boolean): void {
    this.do(encodeStoreCommand("setHistory", { database: "", enabled, retention: DEFAULT_RETENTION }));
  }

  /** The store of the plain keys, which must have history. */
  get store() {
    return this.histories.get("")!.entries!;
  }
}

const createKeys = (count: number, keyBytes: number) =>
  Array.from({ length: count }, (_, number) => `${number}`.padStart(keyBytes, "0"));

Deno.test("a scan sees the revisions from when it opened, even if history is disabled and enabled meanwhile", () => {
  const machine = new Machine();
  machine.put("a", "b", "c", "d", "e");
  machine.setHistory(true);
  const { store } = machine;
  for (const key of "bcdee") machine.put(key);
  const withHistory = store.scan();
  machine.put("a", "b");
  machine.do(atomic([mutation("delete", "c")]));
  machine.setHistory(false);
  const withoutHistory = store.scan();
  machine.put("d");
  machine.setHistory(true);
  machine.put("e");
  assertEquals([...withHistory].map(({ revisions }) => revisions?.modRevision), [1, 2, 3, 4, 6]);
  assertEquals([...withoutHistory].map(({ revisions }) => revisions), Array(4).fill(undefined));
  assertEquals([...store.scan()].map(({ revisions }) => revisions?.writeCount), [1, 1, 1, 2]);
});

Deno.test("a read view is charged for the revisions of overwritten keys", () => {
  const keys = createKeys(100, 4);
  const [older, newer] = [false, true].map((isWrittenWithHistory) => {
    const machine = new Machine();
    machine.put(...keys);
    machine.setHistory(true);
    if (isWrittenWithHistory) machine.put(...keys);
    const scan = machine.store.scan();
    machine.put(...keys);
    const { heldBytes } = machine.store.readViewMemory;
    scan.return(undefined);
    return heldBytes;
  });
  assertGreater(newer! - older!, 32 * keys.length);
});

Deno.test("the read views that outlive a history are charged once for its revisions", () => {
  const machine = new Machine();
  machine.setHistory(true);
  machine.put(...createKeys(512, 4));
  const { store } = machine;
  const scans = [store.scan(), store.scan()];
  assertEquals(store.readViewMemory.heldBytes, 0);
  machine.setHistory(false);
  for (const scan of scans) {
    assertEquals(store.readViewMemory.heldBytes, 512 * 32);
    scan.return(undefined);
  }
  assertEquals(store.readViewMemory.heldBytes, 0);
});

Deno.test("one read view stays within the allowance, even if it outlives its history", () => {
  const machine = new Machine();
  machine.setHistory(true);
  const keys = createKeys(512, 4);
  machine.put(...keys);
  const scan = machine.store.scan();
  machine.put(...keys);
  machine.setHistory(false);
  assertEquals(machine.retainedBytes, 0);
  scan.return(undefined);
});

Deno.test("a snapshot is charged for the revision entries that it holds, until it yields them or stops", () => {
  const [keyCount, keyBytes] = [200, 1_000];
  const machine = new Machine();
  machine.setHistory(true);
  machine.put(...createKeys(keyCount, keyBytes));
  // The snapshot's header, the database's header and its four entry pages, and the number of histories.
  const openAfterDatabase = () => {
    const snapshot = machine.snapshot();
    for (let page = 0; page < 7; page++) snapshot.next();
    return snapshot;
  };
  // The first snapshots use up the allowance of one copy of the data.
  const first = Array.from({ length: 5 }, openAfterDatabase);
  const baseBytes = machine.retainedBytes;
  const [finished, stopped] = [openAfterDatabase(), openAfterDatabase()];
  const assertExcessCopies = (count: number) =>
    assertAlmostEquals((machine.retainedBytes - baseBytes) / (keyCount * keyBytes), count, 0.05);
  assertExcessCopies(2);
  stopped.return(undefined);
  assertExcessCopies(1);
  // The history's two headers and its four pages of revision entries.
  for (let page = 0; page < 6; page++) finished.next();
  assertExcessCopies(0);
  for (const snapshot of [...first, finished]) snapshot.return(undefined);
  assertEquals(machine.retainedBytes, 0);
});

Deno.test("a snapshot in which a key no longer matches its revision entry loads, and reports both", () => {
  const original = new Machine();
  original.setHistory(true);
  original.put("colour");
  const [correct, corrupted] = ["colour", "colous"].map((key) => bytes(key).toHex());
  const pages = [...original.snapshot()];
  const at = pages.findIndex((page) => page.toHex().includes(correct!));
  const machine = new Machine();
  machine.restore(pages.with(at, Uint8Array.fromHex(pages[at]!.toHex().replace(correct!, corrupted!))));
  assertEquals(machine.snapshotMismatches, ["the plain keys", "the history of the plain keys"]);
  assertEquals(machine.view("", bytes("colous"))?.modRevision, 1);
});
