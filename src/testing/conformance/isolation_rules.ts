/**
 * Isolation rules: a snapshot or query must reflect the state at its start, whatever happens while it is
 * being read.
 *
 * @module
 */
import type { MachineHost } from "./machine_host.ts";
import {
  type CheckContext,
  diffStates,
  formatBytes,
  hashChunks,
  hashSnapshot,
  observeState,
} from "./check_context.ts";

export function checkSnapshotIsolation({ create, commands }: CheckContext): string | undefined {
  const host = create();
  const half = commands.length >>> 1;
  host.applyAll(commands.slice(0, half));
  const expected = hashSnapshot(host);
  const [iterator, abandoned] = [host.machine.snapshot(), host.machine.snapshot()].map((pages) =>
    pages[Symbol.iterator]()
  );
  const first = iterator?.next();
  abandoned?.next();
  abandoned?.return?.();
  host.applyAll(commands.slice(half));
  const pages = first === undefined || first.done === true || iterator === undefined
    ? []
    : [first.value, ...drain(iterator)];
  if (hashChunks(pages) !== expected) {
    return "its pages changed when commands were applied during the snapshot";
  }
  host.applyAll(commands);
  if (hashChunks(pages) !== expected) return "pages changed after they were returned";
}

export function checkQueryIsolation({ create, commands, queries }: CheckContext): string | undefined {
  const half = commands.length >>> 1;
  for (const query of queries) {
    const host = create();
    host.applyAll(commands.slice(0, half));
    if (!changesResults(host, query, () => host.applyAll(commands.slice(half)))) continue;
    return `the results of query ${formatBytes(query)} changed when commands were applied during it`;
  }
}

/**
 * Checks that `restore()` during an open query does not change the query's results, and that finishing the
 * query does not change the restored state. A follower may install a snapshot while it is serving a long
 * query.
 */
export function checkQueryAcrossRestore(context: CheckContext): string | undefined {
  const { create, commands, queries } = context;
  const half = commands.length >>> 1;
  const leader = create();
  leader.applyAll(commands);
  const restored = observeState(leader, context);
  for (const query of queries) {
    const host = create();
    host.applyAll(commands.slice(0, half));
    const hasChanged = changesResults(host, query, () => {
      host.applyAll(commands.slice(half, half + (half >>> 1)));
      host.restore(leader.machine.snapshot(), commands.length);
    });
    if (hasChanged) {
      return `the results of query ${formatBytes(query)} changed when restore() ran during it`;
    }
    const difference = diffStates(restored, observeState(host, context), "after that query finished");
    if (difference !== undefined) return difference;
  }
}

/** Whether running `interleave` after a query's first result changes its results. */
function changesResults(host: MachineHost, query: Uint8Array, interleave: () => void): boolean {
  const expected = hashChunks(host.query(query));
  const iterator = host.query(query)[Symbol.iterator]();
  const first = iterator.next();
  interleave();
  return first.done !== true && hashChunks([first.value, ...drain(iterator)]) !== expected;
}

/** A way to read a state machine piece by piece: taking a snapshot, or running a query. */
interface Reader {
  readonly name: string;
  readonly read: (host: MachineHost) => Iterable<Uint8Array>;
}

/**
 * Checks that overlapping queries and snapshots each reflect the state at their own start. A snapshot may
 * start during a query, and if it shared the query's view, it would miss acknowledged writes.
 */
export function checkConcurrentReaders(context: CheckContext): string | undefined {
  const snapshot: Reader = { name: "a snapshot", read: ({ machine }) => machine.snapshot() };
  const queries = context.queries.map((query): Reader => ({
    name: `query ${formatBytes(query)}`,
    read: (host) => host.query(query),
  }));
  // Pair each query only with a snapshot and with itself. All pairs of queries would take quadratic time.
  const pairs = queries.flatMap((query) => [[query, snapshot], [snapshot, query], [query, query]] as const);
  for (const [older, newer] of pairs) {
    const problem = checkOverlap(context, older, newer, "older") ??
      checkOverlap(context, older, newer, "newer");
    if (problem !== undefined) return `${newer.name} started during ${older.name}, and ${problem}`;
  }
}

/**
 * Checks one pair of overlapping readers (snapshots or queries). Applies commands around each reader's start
 * and end, and compares the results with those of a state machine that has no open readers.
 */
function checkOverlap(
  context: CheckContext,
  older: Reader,
  newer: Reader,
  endsFirst: "older" | "newer",
): string | undefined {
  const host = context.create();
  const reference = context.create();
  const commands = [...context.commands];
  const partLength = Math.ceil(commands.length / 5);
  const applyPart = () => {
    const part = commands.splice(0, partLength);
    for (const one of [host, reference]) one.applyAll(part);
  };
  const iterators = ([["older", older], ["newer", newer]] as const).map(([age, { read }]) => {
    applyPart();
    const iterator = read(host)[Symbol.iterator]();
    return { age, iterator, first: iterator.next(), expected: hashChunks(read(reference)) };
  });
  for (
    const { age, iterator, first, expected } of endsFirst === "older" ? iterators : iterators.toReversed()
  ) {
    applyPart();
    const chunks = first.done === true ? [] : [first.value, ...drain(iterator)];
    if (hashChunks(chunks) !== expected) return `the ${age} one did not reflect the state at its start`;
  }
  applyPart();
  return diffStates(observeState(reference, context), observeState(host, context), "after both finished");
}

function drain(iterator: Iterator<Uint8Array>): Uint8Array[] {
  const rest: Uint8Array[] = [];
  for (let one = iterator.next(); one.done !== true; one = iterator.next()) rest.push(one.value);
  return rest;
}
