/** What slow readers keep is counted, in whichever way the data has gone. */
import { assertEquals } from "@std/assert";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { digestOf } from "../../../src/state_machine/mod.ts";
import { answersIn, atomic, commandOf, mutation, questionOf, range } from "../store_commands.ts";

const KEYS = [..."abcdefghij"];
const VALUE = new Uint8Array(100_000);

class Machine extends KeyValueMachine {
  #index = 0;

  do(command: Uint8Array): void {
    this.apply(command, { index: ++this.#index, timeMs: 0, elapsedMs: 0, digest: digestOf(command) });
  }

  /** Writes 1 MB. */
  fill(space: string): void {
    for (const key of KEYS) this.do(atomic([mutation("set", key, VALUE)], { space }));
  }

  /** A reader that has taken the first pair. */
  readerOf(space: string): Generator<Uint8Array> {
    const reader = this.query(questionOf("read", { space, ranges: [range()] })) as Generator<Uint8Array>;
    reader.next();
    return reader;
  }
}

const deletes = (keys: string[], space: string) =>
  atomic(keys.map((key) => mutation("delete", key)), { space });
const ENDS: Readonly<Record<string, (machine: Machine, space: string) => void>> = {
  "dropped": (machine, space) => machine.do(commandOf("dropSpace", { space })),
  "emptied": (machine, space) => machine.do(deletes(KEYS, space)),
  "nearly emptied": (machine, space) => {
    machine.do(atomic([mutation("set", "stays")], { space }));
    machine.do(deletes(KEYS, space));
  },
  "replaced by a snapshot": (machine) => machine.restore(new KeyValueMachine().capture()),
};
for (const [how, end] of Object.entries(ENDS)) {
  Deno.test(`readers of four databases that were ${how} keep three copies too many`, () => {
    const machine = new Machine();
    const readers = [..."wxyz"].map((space) => {
      machine.fill(space);
      const reader = machine.readerOf(space);
      end(machine, space);
      return reader;
    });
    for (const [endedCount, reader] of readers.entries()) {
      assertEquals(Math.round(machine.surplusBytes / 1e6), 3 - endedCount);
      assertEquals(answersIn(reader).at(-1)?.count, KEYS.length);
    }
  });
}

Deno.test("readers may keep one copy of each database that still has its size", () => {
  const machine = new Machine();
  const readers = [..."wxyz"].map((space) => {
    machine.fill(space);
    const reader = machine.readerOf(space);
    machine.fill(space);
    return reader;
  });
  assertEquals(machine.surplusBytes, 0);
  for (const reader of readers) reader.return(undefined);
});
