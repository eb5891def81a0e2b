/** Data retained by slow readers is counted, however it was removed from the store. */
import { assertEquals } from "@std/assert";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { hashBytes } from "../../../src/state_machine/mod.ts";
import {
  atomic,
  decodeReadResults,
  encodeStoreCommand,
  encodeStoreQuery,
  mutation,
  range,
} from "../../support/kv/store_commands.ts";

const KEYS = [..."abcdefghij"];
const VALUE = new Uint8Array(100_000);

class Machine extends KeyValueMachine {
  #index = 0;

  do(command: Uint8Array): void {
    this.apply(command, { index: ++this.#index, timeMs: 0, elapsedMs: 0, digest: hashBytes(command) });
  }

  /** Writes 1 MB. */
  fill(database: string): void {
    for (const key of KEYS) this.do(atomic([mutation("set", key, VALUE)], { database }));
  }

  /** Starts a scan and reads its first entry. */
  openReader(database: string): Generator<Uint8Array> {
    const reader = this.query(encodeStoreQuery("read", { database, ranges: [range()] })) as Generator<
      Uint8Array
    >;
    reader.next();
    return reader;
  }
}

const deletes = (keys: string[], database: string) =>
  atomic(keys.map((key) => mutation("delete", key)), { database });
const REMOVALS: Readonly<Record<string, (machine: Machine, database: string) => void>> = {
  "dropped": (machine, database) => machine.do(encodeStoreCommand("dropDatabase", { database })),
  "emptied": (machine, database) => machine.do(deletes(KEYS, database)),
  "nearly emptied": (machine, database) => {
    machine.do(atomic([mutation("set", "stays")], { database }));
    machine.do(deletes(KEYS, database));
  },
  "replaced by a snapshot": (machine) => machine.restore(new KeyValueMachine().snapshot()),
};
for (const [how, removeData] of Object.entries(REMOVALS)) {
  Deno.test(`readers of four databases that were ${how} retain three excess copies`, () => {
    const machine = new Machine();
    const readers = [..."wxyz"].map((database) => {
      machine.fill(database);
      const reader = machine.openReader(database);
      removeData(machine, database);
      return reader;
    });
    for (const [closedCount, reader] of readers.entries()) {
      assertEquals(Math.round(machine.retainedBytes / 1e6), 3 - closedCount);
      assertEquals(decodeReadResults(reader).at(-1)?.count, KEYS.length);
    }
  });
}

Deno.test("one retained copy of each database that has not shrunk is not counted", () => {
  const machine = new Machine();
  const readers = [..."wxyz"].map((database) => {
    machine.fill(database);
    const reader = machine.openReader(database);
    machine.fill(database);
    return reader;
  });
  assertEquals(machine.retainedBytes, 0);
  for (const reader of readers) reader.return(undefined);
});
