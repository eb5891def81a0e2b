/** What stands around every machine: what it is protected from, and what it is not. */
import { assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import fc from "../../tools/fast_check.ts";
import {
  BatchWriter,
  ByteArena,
  ByteWriter,
  encodeMembership,
  encodeTimeStamp,
  type Entry,
  MAX_PAGE_BYTES,
  PackraftError,
} from "../../packraft/mod.ts";
import {
  type CommandPlace,
  digestOf,
  type EntryPlace,
  type LoggedTime,
  MachineError,
  MAX_RESULTS_PER_CLIENT,
  OutdatedProgramError,
  ReplicatedState,
  type StateMachine,
  writeSession,
} from "../../src/state_machine/mod.ts";
import { clientId } from "../kv/commands.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/replicated_state.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Remembers the last command, and does as it says. */
class Obedient implements StateMachine {
  readonly sizeBytes = 0;
  readonly name: string;
  last = "";
  runs = 0;
  due: LoggedTime | undefined;
  passTime?: (place: EntryPlace) => void;

  constructor(name = "obedient") {
    this.name = name;
  }

  get digest(): number {
    return this.runs;
  }

  apply(command: Uint8Array): Uint8Array {
    this.last = decoder.decode(command);
    this.runs++;
    if (this.last === "fail") throw new Error("as you wish");
    const grown = { grow: 1_000_000, most: 1_024 }[this.last];
    return encoder.encode(grown === undefined ? `${this.runs}` : "x".repeat(grown));
  }

  query(): Uint8Array[] {
    return [];
  }

  capture(): Uint8Array[] {
    return this.last === "nothing"
      ? [new Uint8Array()]
      : [encoder.encode(this.last), encoder.encode(`${this.runs}`)];
  }

  restore([last, runs]: Iterable<Uint8Array>): void {
    this.last = decoder.decode(last);
    this.runs = Number(decoder.decode(runs));
    if (this.last === "unreadable") throw new RangeError("what is this?");
  }
}

function entryOf(index: number, command: string, sequence = index): Entry {
  const writer = new ByteWriter();
  writeSession(writer, { clientId: clientId(1), sequence, answeredUpTo: 0 });
  writer.raw(encoder.encode(command));
  return { index, term: 1, kind: "command", data: writer.finish() };
}

function stateAfter(...given: string[]): ReplicatedState<Obedient> {
  const state = new ReplicatedState(new Obedient());
  given.forEach((command, at) => state.apply(entryOf(at + 1, command)));
  return state;
}

Deno.test("apply() gives a retry the result of the first time, and does not run it again", () => {
  const state = stateAfter("a", "b");
  const result = state.apply(entryOf(3, "a", 1));
  assertEquals(result?.kind === "done" && [result.index, decoder.decode(result.result)], [1, "1"]);
  assertEquals(state.apply(entryOf(4, "c", 1)), { kind: "taken", index: 1 });
  assertEquals(state.machine.runs, 2);
});

Deno.test("apply() says which entry a machine failed at, and that nothing is lost", () => {
  const state = stateAfter("a");
  const error = assertThrows(() => state.apply(entryOf(2, "fail")), MachineError);
  golden("apply-throws", error.message);
});

Deno.test("a command with an oversized result is applied once, also if it is retried after a snapshot", () => {
  const state = stateAfter();
  const first = state.apply(entryOf(1, "grow"));
  const restored = stateAfter();
  restored.restore(state.snapshotPages());
  assertEquals(restored.apply(entryOf(2, "grow", 1)), first);
  assertEquals(restored.machine.runs, 1);
});

Deno.test("whatever a machine does wrong is blamed on it, and not on drafty", () => {
  const fail = () => {
    throw new Error("as you wish");
  };
  const apply = (state: ReplicatedState) =>
    state.apply(batchOf([2, 3].map((at) => entryOf(at, "x").data), 2));
  const capture = (state: ReplicatedState) => [...state.snapshotPages()];
  for (
    const [methods, use, name] of [
      [{ apply: () => {} }, apply, "no-result"],
      [{ apply: () => Promise.resolve(new Uint8Array()) }, apply, "async-apply"],
      [{ apply: () => "1" }, apply, "string-result"],
      [{ prepare: fail }, apply, "prepare-throws"],
      [{ capture: fail }, capture, "snapshot-throws"],
      [{ capture: () => ["page"] }, capture, "string-page"],
    ] as const
  ) {
    const state = stateAfter("before");
    Object.assign(state.machine, methods);
    golden(name, assertThrows(() => use(state), MachineError).message);
  }
});

Deno.test("a machine hears of the commands that come next, a few at a time, and nothing depends on it", () => {
  const state = stateAfter("before");
  const told: [first: string, count: number, runs: number][] = [];
  Object.assign(state.machine, {
    prepare: (commands: readonly Uint8Array[]) =>
      told.push([decoder.decode(commands[0]), commands.length, state.machine.runs]),
  });
  const entries = Array.from({ length: 100 }, (_, at) => entryOf(at + 2, `${at}`));
  entries[50] = { index: 52, term: 1, kind: "command", data: new Uint8Array(3) };
  state.apply(batchOf(entries.map(({ data }) => data), 2));
  assertEquals(told, [["0", 63, 1], ["64", 36, 64]]);
  assertEquals(state.machine.last, "99");
});

Deno.test("a retry is prepared like any command, and then not applied", () => {
  const state = stateAfter("before");
  const told: string[] = [];
  Object.assign(state.machine, {
    prepare: (commands: readonly Uint8Array[]) => told.push(...commands.map((one) => decoder.decode(one))),
  });
  state.apply(batchOf([entryOf(2, "before", 1).data, entryOf(3, "new").data], 2));
  assertEquals([told, state.machine.runs], [["before", "new"], 2]);
});

function batchOf(commands: readonly Uint8Array[], index: number): Entry {
  const batch = new BatchWriter();
  for (const data of commands) {
    batch.begin().raw(data);
    batch.end();
  }
  return { index, term: 1, kind: "command", ...batch.take(new ByteArena()) };
}

Deno.test("a batch does what its commands do one by one: of several clients, repeated, or broken", () => {
  // The ids differ in one byte, at any place.
  const write = fc.tuple(fc.nat(15), fc.nat(1), fc.nat(9), fc.nat(2), fc.nat(1)).map(([at, byte, ...rest]) =>
    Uint8Array.of(...new Uint8Array(16).with(at, byte), ...rest)
  );
  const commands = fc.array(fc.oneof(write, write, fc.uint8Array({ maxLength: 18, size: "max" })), {
    minLength: 1,
    maxLength: 150,
    size: "max",
  });
  const traceOf = (entries: readonly Entry[]) => {
    const state = stateAfter();
    const trace: unknown[] = [];
    for (const entry of entries) {
      state.apply(entry, (index, result) => trace.push([index, state.lastApplied, result, state.digest]));
    }
    return [trace, state.machine.runs, state.machine.last];
  };
  fc.assert(fc.property(commands, (commands) => {
    const singles = commands.map((data, at) => batchOf([data], at + 1));
    assertEquals(traceOf([batchOf(commands, 1)]), traceOf(singles));
  }));
});

Deno.test("digest tells results apart, also where the machine's own is the same", () => {
  const [a, b] = [stateAfter("a"), stateAfter("a")];
  assertEquals(a.digest, b.digest);
  a.apply(entryOf(2, "b"));
  b.machine.runs = 5; // it went astray, and comes back to the same digest
  b.apply(entryOf(2, "b"));
  b.machine.runs = a.machine.runs;
  assertNotEquals(a.digest, b.digest);
});

Deno.test("time goes on with the log: never back, each stamp once, and a machine is told before the command that it came with", () => {
  const state = stateAfter();
  const told: unknown[] = [];
  const places: number[][] = [];
  state.machine.due = { timeMs: 2_000, elapsedMs: 90 };
  state.machine.passTime = ({ timeMs, elapsedMs, index }) =>
    told.push([timeMs, elapsedMs, index, places.length]);
  const apply = state.machine.apply.bind(state.machine);
  state.machine.apply = (command, place?: CommandPlace) => {
    places.push([place?.index ?? 0, place?.timeMs ?? 0, place?.elapsedMs ?? 0]);
    return apply(command);
  };
  const stamps = [
    { timeMs: 1_000, passedMs: 30 },
    undefined,
    { timeMs: 900, passedMs: 50 },
    {
      timeMs: 2_000,
      passedMs: 5,
    },
    undefined,
    { timeMs: 0, passedMs: 7 },
  ];
  for (const [at, stamp] of stamps.entries()) {
    const headers = stamp === undefined ? {} : { headers: encodeTimeStamp(stamp) };
    state.apply({ ...entryOf(at + 1, "a"), ...headers });
  }
  assertEquals(places, [[1, 1_000, 30], [2, 1_000, 30], [3, 1_000, 80], [4, 2_000, 85], [5, 2_000, 85], [
    6,
    2_000,
    92,
  ]]);
  assertEquals(told, [[2_000, 85, 4, 3], [2_000, 92, 6, 5]]);
  const copy = new ReplicatedState(new Obedient());
  copy.restore(state.snapshotPages());
  assertEquals([copy.time, copy.digest], [{ timeMs: 2_000, elapsedMs: 92 }, state.digest]);
});

Deno.test("wall-clock time follows corrected clocks back, but ignores jitter and unknown readings", () => {
  const state = stateAfter();
  const times = [90_000, 89_000, 0, 5_000, 5_001].map((timeMs, at) => {
    state.apply({ ...entryOf(at + 1, "a"), headers: encodeTimeStamp({ timeMs, passedMs: 1 }) });
    return [state.time.timeMs, state.time.elapsedMs];
  });
  assertEquals(times, [[90_000, 1], [90_000, 2], [90_000, 3], [5_000, 4], [5_001, 5]]);
});

Deno.test("headers that nobody can read, or that this version does not know, change nothing", () => {
  const state = stateAfter();
  for (const [at, headers] of [[1, 200], [1, 1, 0x80], [9, 2, 7, 7], [0]].entries()) {
    assertEquals(state.apply({ ...entryOf(at + 1, "a"), headers: Uint8Array.from(headers) })?.kind, "done");
  }
  assertEquals(state.time, { timeMs: 0, elapsedMs: 0 });
  const known = encodeTimeStamp({ timeMs: 5, passedMs: 6 });
  state.apply({ ...entryOf(5, "a"), headers: Uint8Array.of(9, 2, 7, 7, ...known, 10, 0) });
  assertEquals(state.time, { timeMs: 5, elapsedMs: 6 });
});

Deno.test("at a feature level that it does not know a program says which version it needs, and changes nothing", () => {
  const membership = { clusterUid: "", hasAddresses: false, members: [], levels: ["0.2.0", "0.3.0"] };
  const entry: Entry = { index: 2, term: 1, kind: "configuration", data: encodeMembership(membership) };
  const newer = stateAfter("a");
  newer.levels = membership.levels;
  newer.apply(entry);
  const older = stateAfter("a");
  older.levels = ["0.2.0"];
  golden("outdated", assertThrows(() => older.apply(entry), OutdatedProgramError).message);
  golden("outdated", assertThrows(() => older.restore(newer.snapshotPages()), OutdatedProgramError).message);
  older.levels = membership.levels;
  older.restore(newer.snapshotPages());
  assertEquals(older.digest, newer.digest);
});

Deno.test("a machine does not pass over a command that a leader knew, and it does not", () => {
  const membership = { clusterUid: "", hasAddresses: false, members: [], levels: ["1.0"] };
  const levelOf = (command: Uint8Array) => decoder.decode(command) === "new" ? Infinity : 0;
  const state = new ReplicatedState(Object.assign(new Obedient(), { levelOf }));
  state.levels = membership.levels;
  state.apply(entryOf(1, "new")); // a first version without levelOf may have logged any bytes
  state.apply({ index: 2, term: 1, kind: "configuration", data: encodeMembership(membership) });
  state.apply(entryOf(3, "old"));
  golden("unknown-command", assertThrows(() => state.apply(entryOf(4, "new")), MachineError).message);
  assertEquals(state.machine.last, "old");
});

Deno.test("a snapshot brings back the machine, the sessions and the history", () => {
  const state = stateAfter("a", "b");
  const pages = state.snapshotPages();
  const { digest } = state;
  state.apply(entryOf(3, "c"));
  const copy = new ReplicatedState(new Obedient());
  copy.restore(pages);
  assertEquals([copy.lastApplied, copy.digest, copy.machine.last], [2, digest, "b"]);
  assertEquals(copy.apply(entryOf(3, "c")), stateAfter("a", "b").apply(entryOf(3, "c")));
  assertEquals(copy.digest, state.digest);
});

Deno.test("restore() refuses the snapshot of another machine, and what the machine refuses or leaves over", () => {
  const [head = new Uint8Array(), sessions = new Uint8Array(), ...rest] = stateAfter("a").snapshotPages();
  const wrong: [string, ReplicatedState, Uint8Array[]][] = [
    [
      "other-state-machine",
      new ReplicatedState(new Obedient("other")),
      [
        head,
        sessions,
        ...rest,
      ],
    ],
    ["restore-throws", stateAfter(), [head, sessions, encoder.encode("unreadable"), encoder.encode("1")]],
    ["extra-pages", stateAfter(), [head, sessions, ...rest, ...rest]],
  ];
  for (const [name, state, pages] of wrong) {
    golden(name, assertThrows(() => state.restore(pages), PackraftError).message);
    assertEquals([state.lastApplied, state.digest], [0, 0]);
  }
});

Deno.test("restore() keeps what a machine has thrown as the cause", () => {
  const pages = stateAfter("unreadable").snapshotPages();
  const { cause } = assertThrows(() => stateAfter().restore(pages), PackraftError);
  assertEquals(`${cause}`, "RangeError: what is this?");
});

Deno.test("a machine that restores less than it captured is named as broken, and nothing of that state is left", () => {
  class Forgetful extends Obedient {
    override restore(pages: Iterable<Uint8Array>): void {
      super.restore([...pages].slice(0, 1));
    }
  }
  const state = new ReplicatedState(new Forgetful());
  golden(
    "restore-mismatch",
    assertThrows(() => state.restore(stateAfter("a", "b").snapshotPages()), MachineError).message,
  );
  assertEquals([state.lastApplied, state.machine.last], [0, ""]);
});

Deno.test("a later version of a machine may have other pages, or another digest", () => {
  class OtherPages extends Obedient {
    override capture(): Uint8Array[] {
      return [encoder.encode(JSON.stringify([this.last, this.runs]))];
    }
  }
  class OtherDigest extends Obedient {
    override get digest(): number {
      return ~this.runs;
    }
  }
  for (const machine of [new OtherPages(), new OtherDigest()]) {
    const state = new ReplicatedState(machine);
    state.restore(stateAfter("a", "b").snapshotPages());
    assertEquals([machine.last, machine.runs, state.hasOtherDigest], [
      "b",
      2,
      machine instanceof OtherDigest,
    ]);
  }
});

Deno.test("snapshotPages() does not let a page out that could not be read again", () => {
  golden("empty-page", assertThrows(() => [...stateAfter("nothing").snapshotPages()], MachineError).message);
});

Deno.test("the longest results of a client, as many as are kept, fit on a page", () => {
  const state = stateAfter(...Array.from({ length: MAX_RESULTS_PER_CLIENT }, () => "most"));
  const pages = [...state.snapshotPages()];
  assertEquals(pages.filter(({ length }) => length > MAX_PAGE_BYTES), []);
  const copy = new ReplicatedState(new Obedient());
  copy.restore(pages);
  assertEquals(
    copy.apply(entryOf(copy.lastApplied + 1, "most", 7)),
    state.apply(entryOf(state.lastApplied + 1, "most", 7)),
  );
});

Deno.test("a machine may copy the place of a command: it is plain data, and has nothing else in it", () => {
  const places: CommandPlace[] = [];
  const apply = (_: Uint8Array, place: CommandPlace) => Uint8Array.of(places.push({ ...place }));
  const state = new ReplicatedState(Object.assign(new Obedient(), { apply }));
  state.apply({ ...entryOf(1, "a"), headers: encodeTimeStamp({ timeMs: 7, passedMs: 5 }) });
  assertEquals(places, [{
    index: 1,
    timeMs: 7,
    elapsedMs: 5,
    digest: digestOf(encoder.encode("a")),
    principal: undefined,
  }]);
});

Deno.test("results are compared even if the digest of a machine is no number", () => {
  const digestAfter = (command: string) => {
    const state = new ReplicatedState(Object.defineProperty(new Obedient(), "digest", { value: NaN }));
    state.apply(entryOf(1, command));
    return state.digest;
  };
  assertNotEquals(digestAfter("a"), digestAfter("b"));
});

Deno.test("a machine that restores later, and not at once, is named as broken", () => {
  const restore = () => Promise.reject(new Error("too late"));
  const state = new ReplicatedState(Object.assign(new Obedient(), { restore }));
  golden(
    "async-restore",
    assertThrows(() => state.restore(stateAfter("a").snapshotPages()), MachineError).message,
  );
});

Deno.test("a machine that writes into a command changes nothing in the log", () => {
  const spoil = (command: Uint8Array) => command.fill(0).slice(0, 1);
  const prepare = (commands: readonly Uint8Array[]) => commands.forEach(spoil);
  const state = new ReplicatedState(Object.assign(new Obedient(), { apply: spoil, prepare }));
  const entry = batchOf([1, 2].map((at) => entryOf(at, "x").data), 1);
  const before = entry.data.slice();
  state.apply(entry);
  assertEquals(entry.data, before);
});

Deno.test("nothing is due if a machine says null, and a due that can never be done is the machine's fault", () => {
  const dueOf = (get: () => unknown, methods: object = { passTime() {} }) =>
    new ReplicatedState(Object.defineProperty(Object.assign(new Obedient(), methods), "due", { get })).due;
  const due = { timeMs: 0, elapsedMs: Infinity };
  assertEquals(dueOf(() => null), undefined);
  assertEquals(dueOf(() => due), due);
  golden("missing-pass-time", assertThrows(() => dueOf(() => due, {}), MachineError).message);
  for (const wrong of [{ timeMs: 5 }, { timeMs: NaN, elapsedMs: 5 }, JSON.parse(JSON.stringify(due))]) {
    golden(`due-${Deno.inspect(wrong)}`, assertThrows(() => dueOf(() => wrong), MachineError).message);
  }
  golden("due-throws", assertThrows(() => dueOf(() => JSON.parse("")), MachineError).message);
});

Deno.test("a machine that lets time pass later is broken: a start would apply the log without waiting for it", () => {
  const state = stateAfter();
  state.machine.due = { timeMs: 0, elapsedMs: 0 };
  state.machine.passTime = () => Promise.reject(new Error("nobody waits for this"));
  const entry = { ...entryOf(1, "a"), headers: encodeTimeStamp({ timeMs: 1, passedMs: 1 }) };
  golden("async-pass-time", assertThrows(() => state.apply(entry), MachineError).message);
});
