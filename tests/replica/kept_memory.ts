/**
 * Prints as JSON how many bytes a node keeps for each slow reader of some kinds, each remembered result and each
 * emptied database:
 *
 *     deno run --v8-flags=--expose-gc tests/replica/kept_memory.ts
 *
 * It needs a process of its own, in which nothing else allocates.
 *
 * @module
 */
import { ByteWriter, KEY } from "../../packraft/mod.ts";
import { KeyValueRequests } from "../../src/kv/key_value_requests.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { digestOf, Sessions } from "../../src/state_machine/mod.ts";
import { answersTo } from "../../src/replica/requests/query_responses.ts";
import { bytes, clientId } from "../kv/commands.ts";
import { atomic, mutation, questionOf, range } from "../kv/store_commands.ts";

const seen = () => ({ appliedIndex: 1, isAgeKnown: true, ageMs: 0 });

function usedBytes(): number {
  // Twice: the second collection waits until the first has freed its buffers.
  for (let i = 0; i < 2; i++) Reflect.get(globalThis, "gc")();
  const { heapUsed, external } = Deno.memoryUsage();
  return heapUsed + external;
}

/** What each of `count` things keeps alive. */
function bytesOfEach(count: number, make: (at: number) => unknown): number {
  const before = usedBytes();
  const things = Array.from({ length: count }, (_, at) => make(at));
  return Math.round((usedBytes() - before) / things.length);
}

function apply(machine: KeyValueMachine, command: Uint8Array, index = 1): void {
  machine.apply(command, { index, timeMs: 0, elapsedMs: 0, digest: digestOf(command) });
}

function storeWith(count: number, valueBytes: number): KeyValueMachine {
  const machine = new KeyValueMachine();
  for (let index = 1; index <= count; index++) {
    apply(machine, atomic([mutation("set", `k${index}`, new Uint8Array(valueBytes))]), index);
  }
  return machine;
}

/** A reader that has taken the first page of an answer, and never comes back for the second. */
function afterFirstPage(answer: () => Iterable<unknown>): number {
  return bytesOfEach(50, () => {
    const pages = answer()[Symbol.iterator]();
    pages.next();
    return pages;
  });
}

const [long, short] = [storeWith(3, 1024 * 1024), storeWith(5_000, 100)];
const list = questionOf("read", { space: "", ranges: [range()] });
const key = new ByteWriter();
KEY.write(key, bytes("k1"));
const allOf = (machine: KeyValueMachine) =>
  new KeyValueRequests(machine).answerTo({ type: "DataRequest", mode: "stale" }, seen);

/** A reader of 1 MB in the native space, after a snapshot has replaced that and 10 MB in another. */
function afterRestore(answer: (machine: KeyValueMachine) => Iterable<unknown>): number {
  return bytesOfEach(3, () => {
    const machine = storeWith(10, 100_000);
    for (const key of "0123456789") {
      apply(machine, atomic([mutation("set", key, new Uint8Array(1e6))], { space: "other" }));
    }
    const pages = answer(machine)[Symbol.iterator]();
    pages.next();
    machine.restore(new KeyValueMachine().capture());
    return pages;
  });
}

const withShortChangeLog = new KeyValueMachine(0, 1_000);
function fillAndEmpty(at: number): void {
  for (const kind of ["set", "delete"] as const) {
    for (const prefix of "0123456789") {
      const mutations = Array.from({ length: 1_000 }, (_, i) => mutation(kind, `${prefix}${i}`));
      apply(withShortChangeLog, atomic(mutations, { space: `d${at}` }));
    }
  }
}

const sessions = new Sessions();
const remember = (at: number) => {
  const write = { clientId: clientId(at % 100), sequence: at + 1, answeredUpTo: 0, digest: at };
  sessions.once(write, () => ({ kind: "done", index: at, digest: at, result: new Uint8Array(8) }));
};

console.log(JSON.stringify({
  readers: {
    "a list of long values": afterFirstPage(() => answersTo(list, long, seen)),
    "a list of short values": afterFirstPage(() => answersTo(list, short, seen)),
    "one long value": afterFirstPage(() => answersTo(key.view(), long, seen)),
    "all long values": afterFirstPage(() => allOf(long)),
    "all short values": afterFirstPage(() => allOf(short)),
  },
  waitingReader: bytesOfEach(10_000, () => answersTo(list, long, seen)),
  result: bytesOfEach(100_000, remember),
  restoredReader: Math.max(afterRestore(allOf), afterRestore((machine) => answersTo(list, machine, seen))),
  emptiedDatabase: bytesOfEach(10, fillAndEmpty),
}));
