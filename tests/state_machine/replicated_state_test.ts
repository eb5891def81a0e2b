/**
 * ReplicatedState, which wraps every state machine with sessions, time, feature levels and error handling.
 */
import { assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import fc from "../support/fast_check.ts";
import {
  BatchWriter,
  ByteArena,
  ByteWriter,
  encodeMembership,
  encodeTimestamp,
  type Entry,
  MAX_PAGE_BYTES,
  PackraftError,
} from "../../packraft/mod.ts";
import {
  type CommandContext,
  type EntryContext,
  hashBytes,
  type LoggedTime,
  MAX_RESULTS_PER_CLIENT,
  ReplicatedState,
  type StateMachine,
  StateMachineError,
  UndecodableEntryError,
  UpgradeRequiredError,
  writeSession,
} from "../../src/state_machine/mod.ts";
import { clientId } from "../support/kv/commands.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/replicated_state.golden" with { type: "text" };
import { slowTest } from "../support/slow.ts";

const golden = goldenFile(import.meta, expected);

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Records the last command. Some commands, such as "fail" and "grow", make it misbehave. */
class ScriptedMachine implements StateMachine {
  readonly sizeBytes = 0;
  readonly name: string;
  last = "";
  runs = 0;
  nextDeadline: LoggedTime | undefined;
  advanceTime?: (context: EntryContext) => void;

  constructor(name = "scripted") {
    this.name = name;
  }

  get digest(): number {
    return this.runs;
  }

  apply(command: Uint8Array): Uint8Array {
    this.last = decoder.decode(command);
    this.runs++;
    if (this.last === "fail") throw new Error("injected failure");
    const grown = { grow: 1_000_000, most: 1_024 }[this.last];
    return encoder.encode(grown === undefined ? `${this.runs}` : "x".repeat(grown));
  }

  query(): Uint8Array[] {
    return [];
  }

  snapshot(): Uint8Array[] {
    return this.last === "nothing"
      ? [new Uint8Array()]
      : [encoder.encode(this.last), encoder.encode(`${this.runs}`)];
  }

  restore([last, runs]: Iterable<Uint8Array>): void {
    this.last = decoder.decode(last);
    this.runs = Number(decoder.decode(runs));
    if (this.last === "unreadable") throw new RangeError("unreadable page");
  }
}

function createEntry(index: number, command: string, sequence = index): Entry {
  const writer = new ByteWriter();
  writeSession(writer, { clientId: clientId(1), sequence, acknowledgedUpTo: 0 });
  writer.raw(encoder.encode(command));
  return { index, term: 1, kind: "command", data: writer.finish() };
}

function stateAfter(...given: string[]): ReplicatedState<ScriptedMachine> {
  const state = new ReplicatedState(new ScriptedMachine());
  given.forEach((command, at) => state.apply(createEntry(at + 1, command)));
  return state;
}

Deno.test("apply() returns the cached result for a retry without running it again", () => {
  const state = stateAfter("a", "b");
  const result = state.apply(createEntry(3, "a", 1));
  assertEquals(result?.kind === "done" && [result.index, decoder.decode(result.result)], [1, "1"]);
  assertEquals(state.apply(createEntry(4, "c", 1)), { kind: "conflict", index: 1 });
  assertEquals(state.machine.runs, 2);
});

Deno.test("apply() reports the entry at which the state machine threw", () => {
  const state = stateAfter("a");
  const error = assertThrows(() => state.apply(createEntry(2, "fail")), StateMachineError);
  golden("apply-throws", error.message);
});

Deno.test("a command with an oversized result is applied once, also if it is retried after a snapshot", () => {
  const state = stateAfter();
  const first = state.apply(createEntry(1, "grow"));
  const restored = stateAfter();
  restored.restore(state.snapshotPages());
  assertEquals(restored.apply(createEntry(2, "grow", 1)), first);
  assertEquals(restored.machine.runs, 1);
});

Deno.test("contract violations are reported as StateMachineError", () => {
  const fail = () => {
    throw new Error("injected failure");
  };
  const apply = (state: ReplicatedState) =>
    state.apply(createBatch([2, 3].map((at) => createEntry(at, "x").data), 2));
  const snapshot = (state: ReplicatedState) => [...state.snapshotPages()];
  for (
    const [methods, use, name] of [
      [{ apply: () => {} }, apply, "no-result"],
      [{ apply: () => Promise.resolve(new Uint8Array()) }, apply, "async-apply"],
      [{ apply: () => "1" }, apply, "string-result"],
      [{ prefetch: fail }, apply, "prefetch-throws"],
      [{ snapshot: fail }, snapshot, "snapshot-throws"],
      [{ snapshot: () => ["page"] }, snapshot, "string-page"],
    ] as const
  ) {
    const state = stateAfter("before");
    Object.assign(state.machine, methods);
    golden(name, assertThrows(() => use(state), StateMachineError).message);
  }
});

Deno.test("prefetch() receives upcoming commands in small groups", () => {
  const state = stateAfter("before");
  const calls: [first: string, count: number, runs: number][] = [];
  Object.assign(state.machine, {
    prefetch: (commands: readonly Uint8Array[]) =>
      calls.push([decoder.decode(commands[0]), commands.length, state.machine.runs]),
  });
  const entries = Array.from({ length: 100 }, (_, at) => createEntry(at + 2, `${at}`));
  state.apply(createBatch(entries.map(({ data }) => data), 2));
  assertEquals(calls, [["0", 64, 1], ["64", 36, 65]]);
  assertEquals(state.machine.last, "99");
});

Deno.test("a malformed envelope stops a custom state machine too, before any later command", () => {
  const state = stateAfter("before");
  const batch = createBatch([createEntry(2, "a").data, new Uint8Array(3), createEntry(4, "after").data], 2);
  assertThrows(() => state.apply(batch), UndecodableEntryError, "envelope of committed log entry 3,");
  assertEquals(state.machine.last, "before");
});

Deno.test("a retry is prefetched but not applied", () => {
  const state = stateAfter("before");
  const calls: string[] = [];
  Object.assign(state.machine, {
    prefetch: (commands: readonly Uint8Array[]) => calls.push(...commands.map((one) => decoder.decode(one))),
  });
  state.apply(createBatch([createEntry(2, "before", 1).data, createEntry(3, "new").data], 2));
  assertEquals([calls, state.machine.runs], [["before", "new"], 2]);
});

function createBatch(commands: readonly Uint8Array[], index: number): Entry {
  const batch = new BatchWriter();
  for (const data of commands) {
    batch.begin().raw(data);
    batch.end();
  }
  return { index, term: 1, kind: "command", ...batch.take(new ByteArena()) };
}

slowTest("a batch is equivalent to its individual commands, including duplicates", async () => {
  // Client ids differ in a single byte at any position.
  const write = fc.tuple(fc.nat(15), fc.nat(1), fc.integer({ min: 1, max: 9 }), fc.nat(2)).map((
    [at, byte, ...rest],
  ) => Uint8Array.of(...new Uint8Array(16).with(at, byte), ...rest, 0));
  const commands = fc.array(write, {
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
  await fc.assert(fc.property(commands, (commands) => {
    const singles = commands.map((data, at) => createBatch([data], at + 1));
    assertEquals(traceOf([createBatch(commands, 1)]), traceOf(singles));
  }));
});

Deno.test("the digest covers results, even if the state machine digests are equal", () => {
  const a = stateAfter("a");
  const b = stateAfter("a");
  assertEquals(a.digest, b.digest);
  a.apply(createEntry(2, "b"));
  b.machine.runs = 5; // diverges, then returns to the same digest
  b.apply(createEntry(2, "b"));
  b.machine.runs = a.machine.runs;
  assertNotEquals(a.digest, b.digest);
});

Deno.test("each timestamp advances time once, and advanceTime() runs before the entry's command", () => {
  const state = stateAfter();
  const calls: unknown[] = [];
  const contexts: number[][] = [];
  state.machine.nextDeadline = { timeMs: 2_000, elapsedMs: 90 };
  state.machine.advanceTime = ({ timeMs, elapsedMs, index }) =>
    calls.push([timeMs, elapsedMs, index, contexts.length]);
  const apply = state.machine.apply.bind(state.machine);
  state.machine.apply = (command, context?: CommandContext) => {
    contexts.push([context?.index ?? 0, context?.timeMs ?? 0, context?.elapsedMs ?? 0]);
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
    const headers = stamp === undefined ? {} : { headers: encodeTimestamp(stamp) };
    state.apply({ ...createEntry(at + 1, "a"), ...headers });
  }
  assertEquals(contexts, [
    [1, 1_000, 30],
    [2, 1_000, 30],
    [3, 1_000, 80],
    [4, 2_000, 85],
    [5, 2_000, 85],
    [6, 2_000, 92],
  ]);
  assertEquals(calls, [[2_000, 85, 4, 3], [2_000, 92, 6, 5]]);
  const copy = new ReplicatedState(new ScriptedMachine());
  copy.restore(state.snapshotPages());
  assertEquals([copy.time, copy.digest], [{ timeMs: 2_000, elapsedMs: 92 }, state.digest]);
});

Deno.test("wall-clock time follows corrected clocks back, but ignores jitter and unknown readings", () => {
  const state = stateAfter();
  const times = [90_000, 89_000, 0, 5_000, 5_001].map((timeMs, at) => {
    state.apply({ ...createEntry(at + 1, "a"), headers: encodeTimestamp({ timeMs, passedMs: 1 }) });
    return [state.time.timeMs, state.time.elapsedMs];
  });
  assertEquals(times, [[90_000, 1], [90_000, 2], [90_000, 3], [5_000, 4], [5_001, 5]]);
});

Deno.test("malformed and unknown headers are ignored", () => {
  const state = stateAfter();
  for (const [at, headers] of [[1, 200], [1, 1, 0x80], [9, 2, 7, 7], [0]].entries()) {
    assertEquals(
      state.apply({ ...createEntry(at + 1, "a"), headers: Uint8Array.from(headers) })?.kind,
      "done",
    );
  }
  assertEquals(state.time, { timeMs: 0, elapsedMs: 0 });
  const known = encodeTimestamp({ timeMs: 5, passedMs: 6 });
  state.apply({ ...createEntry(5, "a"), headers: Uint8Array.of(9, 2, 7, 7, ...known, 10, 0) });
  assertEquals(state.time, { timeMs: 5, elapsedMs: 6 });
});

Deno.test("an unsupported feature level throws an error that names the required version", () => {
  const membership = { clusterUid: "", hasAddresses: false, members: [], levels: ["0.2.0", "0.3.0"] };
  const entry: Entry = { index: 2, term: 1, kind: "configuration", data: encodeMembership(membership) };
  const newer = stateAfter("a");
  newer.levels = membership.levels;
  newer.apply(entry);
  const older = stateAfter("a");
  older.levels = ["0.2.0"];
  golden("outdated", assertThrows(() => older.apply(entry), UpgradeRequiredError).message);
  golden("outdated", assertThrows(() => older.restore(newer.snapshotPages()), UpgradeRequiredError).message);
  older.levels = membership.levels;
  older.restore(newer.snapshotPages());
  assertEquals(older.digest, newer.digest);
});

Deno.test("a committed command that this version does not know is an error, not skipped", () => {
  const membership = { clusterUid: "", hasAddresses: false, members: [], levels: ["1.0"] };
  const requiredLevel = (command: Uint8Array) => decoder.decode(command) === "new" ? Infinity : 0;
  const state = new ReplicatedState(Object.assign(new ScriptedMachine(), { requiredLevel }));
  state.levels = membership.levels;
  state.apply(createEntry(1, "new")); // a first version without requiredLevel may have logged any bytes
  state.apply({ index: 2, term: 1, kind: "configuration", data: encodeMembership(membership) });
  state.apply(createEntry(3, "old"));
  golden(
    "unknown-command",
    assertThrows(() => state.apply(createEntry(4, "new")), StateMachineError).message,
  );
  assertEquals(state.machine.last, "old");
});

Deno.test("a snapshot restores the state machine, sessions and digest", () => {
  const state = stateAfter("a", "b");
  const pages = state.snapshotPages();
  const { digest } = state;
  state.apply(createEntry(3, "c"));
  const copy = new ReplicatedState(new ScriptedMachine());
  copy.restore(pages);
  assertEquals([copy.lastApplied, copy.digest, copy.machine.last], [2, digest, "b"]);
  assertEquals(copy.apply(createEntry(3, "c")), stateAfter("a", "b").apply(createEntry(3, "c")));
  assertEquals(copy.digest, state.digest);
});

Deno.test("restore() rejects another state machine's snapshot, unreadable pages and unconsumed pages", () => {
  const [head = new Uint8Array(), sessions = new Uint8Array(), ...rest] = stateAfter("a").snapshotPages();
  const wrong: [string, ReplicatedState, Uint8Array[]][] = [
    [
      "other-state-machine",
      new ReplicatedState(new ScriptedMachine("other")),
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

Deno.test("restore() preserves the state machine's error as the cause", () => {
  const pages = stateAfter("unreadable").snapshotPages();
  const { cause } = assertThrows(() => stateAfter().restore(pages), PackraftError);
  assertEquals(`${cause}`, "RangeError: unreadable page");
});

Deno.test("an incomplete restore is reported and its state discarded", () => {
  class Forgetful extends ScriptedMachine {
    override restore(pages: Iterable<Uint8Array>): void {
      super.restore([...pages].slice(0, 1));
    }
  }
  const state = new ReplicatedState(new Forgetful());
  golden(
    "restore-mismatch",
    assertThrows(() => state.restore(stateAfter("a", "b").snapshotPages()), StateMachineError).message,
  );
  assertEquals([state.lastApplied, state.machine.last], [0, ""]);
});

Deno.test("a later state machine version may change its page format or its digest", () => {
  class OtherPages extends ScriptedMachine {
    override snapshot(): Uint8Array[] {
      return [encoder.encode(JSON.stringify([this.last, this.runs]))];
    }
  }
  class OtherDigest extends ScriptedMachine {
    override get digest(): number {
      return ~this.runs;
    }
  }
  for (const machine of [new OtherPages(), new OtherDigest()]) {
    const state = new ReplicatedState(machine);
    state.restore(stateAfter("a", "b").snapshotPages());
    assertEquals(
      [machine.last, machine.runs, state.hasDigestMismatch],
      ["b", 2, machine instanceof OtherDigest],
    );
  }
});

Deno.test("snapshotPages() rejects a page that could not be restored", () => {
  golden(
    "empty-page",
    assertThrows(() => [...stateAfter("nothing").snapshotPages()], StateMachineError).message,
  );
});

Deno.test("a session with the maximum number of maximum-size results fits in a page", () => {
  const state = stateAfter(...Array.from({ length: MAX_RESULTS_PER_CLIENT }, () => "most"));
  const pages = [...state.snapshotPages()];
  assertEquals(pages.filter(({ length }) => length > MAX_PAGE_BYTES), []);
  const copy = new ReplicatedState(new ScriptedMachine());
  copy.restore(pages);
  assertEquals(
    copy.apply(createEntry(copy.lastApplied + 1, "most", 7)),
    state.apply(createEntry(state.lastApplied + 1, "most", 7)),
  );
});

Deno.test("the command context is plain data that can be copied", () => {
  const contexts: CommandContext[] = [];
  const apply = (_: Uint8Array, context: CommandContext) => Uint8Array.of(contexts.push({ ...context }));
  const state = new ReplicatedState(Object.assign(new ScriptedMachine(), { apply }));
  state.apply({ ...createEntry(1, "a"), headers: encodeTimestamp({ timeMs: 7, passedMs: 5 }) });
  assertEquals(contexts, [{
    index: 1,
    timeMs: 7,
    elapsedMs: 5,
    digest: hashBytes(encoder.encode("a")),
    principal: undefined,
  }]);
});

Deno.test("results affect the digest even if the state machine's digest is NaN", () => {
  const digestAfter = (command: string) => {
    const state = new ReplicatedState(Object.defineProperty(new ScriptedMachine(), "digest", { value: NaN }));
    state.apply(createEntry(1, command));
    return state.digest;
  };
  assertNotEquals(digestAfter("a"), digestAfter("b"));
});

Deno.test("an async restore() is rejected", () => {
  const restore = () => Promise.reject(new Error("too late"));
  const state = new ReplicatedState(Object.assign(new ScriptedMachine(), { restore }));
  golden(
    "async-restore",
    assertThrows(() => state.restore(stateAfter("a").snapshotPages()), StateMachineError).message,
  );
});

Deno.test("a state machine that overwrites a command does not corrupt the log", () => {
  const overwrite = (command: Uint8Array) => command.fill(0).slice(0, 1);
  const prefetch = (commands: readonly Uint8Array[]) => commands.forEach(overwrite);
  const state = new ReplicatedState(Object.assign(new ScriptedMachine(), { apply: overwrite, prefetch }));
  const entry = createBatch([1, 2].map((at) => createEntry(at, "x").data), 1);
  const before = entry.data.slice();
  state.apply(entry);
  assertEquals(entry.data, before);
});

Deno.test("a null nextDeadline means no deadline, and an unusable one is a StateMachineError", () => {
  const readDeadline = (get: () => unknown, methods: object = { advanceTime() {} }) =>
    new ReplicatedState(
      Object.defineProperty(Object.assign(new ScriptedMachine(), methods), "nextDeadline", { get }),
    ).nextDeadline;
  const deadline = { timeMs: 0, elapsedMs: Infinity };
  assertEquals(readDeadline(() => null), undefined);
  assertEquals(readDeadline(() => deadline), deadline);
  golden(
    "missing-advance-time",
    assertThrows(() => readDeadline(() => deadline, {}), StateMachineError).message,
  );
  for (const wrong of [{ timeMs: 5 }, { timeMs: NaN, elapsedMs: 5 }, JSON.parse(JSON.stringify(deadline))]) {
    golden(
      `deadline-${Deno.inspect(wrong)}`,
      assertThrows(() => readDeadline(() => wrong), StateMachineError).message,
    );
  }
  golden(
    "deadline-throws",
    assertThrows(() => readDeadline(() => JSON.parse("")), StateMachineError).message,
  );
});

Deno.test("an async advanceTime() is rejected, because log replay would not await it", () => {
  const state = stateAfter();
  state.machine.nextDeadline = { timeMs: 0, elapsedMs: 0 };
  state.machine.advanceTime = () => Promise.reject(new Error("never awaited"));
  const entry = { ...createEntry(1, "a"), headers: encodeTimestamp({ timeMs: 1, passedMs: 1 }) };
  golden("async-advance-time", assertThrows(() => state.apply(entry), StateMachineError).message);
});
