/**
 * Prints, as JSON, the bytes retained per slow reader, cached result and emptied database. Runs in its own
 * process so that nothing else allocates, and needs `--v8-flags=--expose-gc`.
 *
 * @module
 */
import { ByteWriter, KEY } from "../../packraft/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { hashBytes, Sessions } from "../../src/state_machine/mod.ts";
import { respondToQuery } from "../../src/replica/requests/query_responses.ts";
import { bytes, clientId } from "../support/kv/commands.ts";
import { atomic, encodeStoreQuery, mutation, range } from "../support/kv/store_commands.ts";

const readInfo = () => ({ appliedIndex: 1, isAgeKnown: true, ageMs: 0 });

function usedBytes(): number {
  // Twice: the second collection waits until the first has freed its buffers.
  for (let i = 0; i < 2; i++) Reflect.get(globalThis, "gc")();
  const { heapUsed, external } = Deno.memoryUsage();
  return heapUsed + external;
}

/** The average retained size of `count` objects. */
function retainedBytes(count: number, create: (at: number) => unknown): number {
  const before = usedBytes();
  const objects = Array.from({ length: count }, (_, at) => create(at));
  return Math.round((usedBytes() - before) / objects.length);
}

function apply(machine: KeyValueMachine, command: Uint8Array, index = 1): void {
  machine.apply(command, { index, timeMs: 0, elapsedMs: 0, digest: hashBytes(command) });
}

function storeWith(count: number, valueBytes: number): KeyValueMachine {
  const machine = new KeyValueMachine();
  for (let index = 1; index <= count; index++) {
    apply(machine, atomic([mutation("set", `k${index}`, new Uint8Array(valueBytes))]), index);
  }
  return machine;
}

/** Bytes retained by a reader that stalls after the first page. */
function afterFirstPage(respond: () => Iterable<unknown>): number {
  return retainedBytes(50, () => {
    const pages = respond()[Symbol.iterator]();
    pages.next();
    return pages;
  });
}

const long = storeWith(3, 1024 * 1024);
const short = storeWith(5_000, 100);
const list = encodeStoreQuery("read", { database: "", ranges: [range()] });
const key = new ByteWriter();
KEY.write(key, bytes("k1"));
const readAll = (machine: KeyValueMachine) => respondToQuery(encodeStoreQuery("data", {}), machine, readInfo);

/** Bytes retained by a reader of 1 MB after a snapshot replaces its database and another of 10 MB. */
function afterRestore(respond: (machine: KeyValueMachine) => Iterable<unknown>): number {
  return retainedBytes(3, () => {
    const machine = storeWith(10, 100_000);
    for (const key of "0123456789") {
      apply(machine, atomic([mutation("set", key, new Uint8Array(1e6))], { database: "other" }));
    }
    const pages = respond(machine)[Symbol.iterator]();
    pages.next();
    machine.restore(new KeyValueMachine().snapshot());
    return pages;
  });
}

const withShortChangeLog = new KeyValueMachine(0, 1_000);
function fillAndEmpty(at: number): void {
  for (const kind of ["set", "delete"] as const) {
    for (const prefix of "0123456789") {
      const mutations = Array.from({ length: 1_000 }, (_, i) => mutation(kind, `${prefix}${i}`));
      apply(withShortChangeLog, atomic(mutations, { database: `d${at}` }));
    }
  }
}

const sessions = new Sessions();
const cacheResult = (at: number) => {
  const write = { clientId: clientId(at % 100), sequence: at + 1, acknowledgedUpTo: 0, digest: at };
  sessions.once(write, () => ({ kind: "done", index: at, digest: at, result: new Uint8Array(8) }));
};

console.log(JSON.stringify({
  readers: {
    "a list of long values": afterFirstPage(() => respondToQuery(list, long, readInfo)),
    "a list of short values": afterFirstPage(() => respondToQuery(list, short, readInfo)),
    "one long value": afterFirstPage(() => respondToQuery(key.view(), long, readInfo)),
    "all long values": afterFirstPage(() => readAll(long)),
    "all short values": afterFirstPage(() => readAll(short)),
  },
  waitingReader: retainedBytes(10_000, () => respondToQuery(list, long, readInfo)),
  result: retainedBytes(100_000, cacheResult),
  restoredReader: Math.max(
    afterRestore(readAll),
    afterRestore((machine) => respondToQuery(list, machine, readInfo)),
  ),
  emptiedDatabase: retainedBytes(10, fillAndEmpty),
}));
