/**
 * The state machine contract as executable rules. Each check returns a description of the violation, or
 * undefined.
 *
 * @module
 */
import {
  MAX_MACHINE_NAME_BYTES,
  MAX_PAGE_BYTES,
  MAX_QUERY_BYTES,
  MAX_QUERY_RESULT_BYTES,
  MAX_RESULT_BYTES,
} from "../../../packraft/mod.ts";
import { describeType, hashBytes, type Subscription } from "../../state_machine/mod.ts";
import { withAlteredEnvironment } from "./altered_environment.ts";
import {
  type CheckContext,
  diffStates,
  formatBytes,
  hashChunks,
  hashSnapshot,
  observeState,
} from "./check_context.ts";
import {
  checkConcurrentReaders,
  checkQueryAcrossRestore,
  checkQueryIsolation,
  checkSnapshotIsolation,
} from "./isolation_rules.ts";
import type { MachineHost } from "./machine_host.ts";
import {
  checkByteOffset,
  checkCommandNotRetained,
  checkCommandUnmodified,
  checkResultBuffers,
} from "./memory_rules.ts";

/**
 * The check for node-local calls (queries, snapshots and `prefetch()`) makes them only once per this many
 * commands, to stay fast.
 */
const RUN_COMMANDS = 16;

export interface MachineRule {
  /** The requirement, as shown in errors. */
  readonly rule: string;
  /**
   * Whether to suggest setting `subscriptionQueries` if the rule's check throws, since `subscribe()` may have
   * rejected the sample queries.
   */
  readonly subscribes?: boolean;
  readonly findViolation: (context: CheckContext) => string | undefined;
}

/** The rules that only call `apply()`, and are cheap enough for many more sequences. */
export const APPLY_RULES: readonly MachineRule[] = [{
  rule: "apply() and advanceTime() must not throw",
  findViolation: checkApplyDoesNotThrow,
}, {
  rule: `apply() must return a Uint8Array of at most ${MAX_RESULT_BYTES} B`,
  findViolation: checkResults,
}];

/** All rules of the state machine contract, in the order in which their violations are best fixed. */
export const MACHINE_RULES: readonly MachineRule[] = [
  { rule: `name must be a string of 1 to ${MAX_MACHINE_NAME_BYTES} B`, findViolation: checkName },
  {
    rule: "the byteOffset and length of commands, queries and pages must be respected",
    findViolation: checkByteOffset,
  },
  ...APPLY_RULES,
  {
    rule: "pages (1 B to 2 MiB) and query results (at most 1.5 MiB) must be Uint8Arrays",
    findViolation: checkOutputLimits,
  },
  { rule: "query results must not reuse a buffer", findViolation: checkResultBuffers },
  { rule: "commands must not be modified", findViolation: checkCommandUnmodified },
  {
    rule: "apply() must be deterministic, independent of clocks and random numbers",
    findViolation: checkDeterminism,
  },
  { rule: "a result must not change after it is returned", findViolation: checkResultsImmutable },
  { rule: "a command's buffer must not be retained after apply()", findViolation: checkCommandNotRetained },
  {
    rule: "digest must be equal for equal states and differ for different states",
    findViolation: checkDigest,
  },
  { rule: "sizeBytes must approximate the snapshot size", findViolation: checkSize },
  {
    rule: "snapshot() must reflect the state when its first page was read",
    findViolation: checkSnapshotIsolation,
  },
  { rule: "restore() must reproduce exactly the state in the snapshot", findViolation: checkRestore },
  { rule: "restore() with no pages must reset to the initial state", findViolation: checkReset },
  {
    rule: "query() must reflect the state when its first result was read",
    findViolation: checkQueryIsolation,
  },
  {
    rule: "concurrent queries and snapshots must be isolated from each other",
    findViolation: checkConcurrentReaders,
  },
  {
    rule: "an open query must survive restore() without affecting the new state",
    findViolation: checkQueryAcrossRestore,
  },
  { rule: "prefetch() must not change the state", findViolation: checkPrefetchReadOnly },
  {
    rule: "requiredLevel() must return a non-negative integer or Infinity for any input",
    findViolation: checkLevelRange,
  },
  {
    rule: "requiredLevel() must depend only on the command, and unknown commands must have no effect",
    findViolation: checkLevelConsistency,
  },
  { rule: "query() must not change the state", findViolation: checkQueryReadOnly },
  { rule: "subscribe() must not change the state", subscribes: true, findViolation: checkSubscribeReadOnly },
  {
    rule: "subscribe() must deliver each event once, as a Uint8Array, and signal it with changed()",
    subscribes: true,
    findViolation: checkEventDelivery,
  },
  { rule: "results and state must not depend on node-local calls", findViolation: checkNodeLocalCalls },
  { rule: "restore() must restore nextDeadline", findViolation: checkDeadlineRestored },
  { rule: "subscribers must not affect each other", findViolation: checkSubscriberIsolation },
];

function checkName({ create }: CheckContext): string | undefined {
  const { name } = create().machine;
  if (typeof name !== "string") return `it was ${describeType(name)}`;
  if (!name.isWellFormed()) return "it contained a lone surrogate, which UTF-8 cannot encode";
  const { length } = new TextEncoder().encode(name);
  return length >= 1 && length <= MAX_MACHINE_NAME_BYTES ? undefined : `it was ${length} B long`;
}

function checkApplyDoesNotThrow({ create, commands }: CheckContext): string | undefined {
  const host = create();
  for (const command of commands) {
    try {
      host.apply(command);
    } catch (error) {
      return `it threw on command ${formatBytes(command)} or while advancing time before it: ${error}`;
    }
  }
}

function checkResults({ create, commands }: CheckContext): string | undefined {
  for (const [at, result] of create().applyAll(commands).entries()) {
    if (!(result instanceof Uint8Array)) {
      return `it returned ${describeType(result)} for ${formatBytes(commands[at])}`;
    }
    if (result.length > MAX_RESULT_BYTES) {
      return `the result of ${formatBytes(commands[at])} was ${result.length} B long`;
    }
  }
}

function checkOutputLimits({ create, commands, queries }: CheckContext): string | undefined {
  const host = create();
  host.applyAll(commands);
  for (const page of host.machine.snapshot()) {
    if (!(page instanceof Uint8Array)) return `snapshot() returned ${describeType(page)} as a page`;
    if (page.length < 1 || page.length > MAX_PAGE_BYTES) return `a page was ${page.length} B long`;
  }
  for (const result of queries.flatMap((query) => [...host.query(query)])) {
    if (!(result instanceof Uint8Array)) return `query() returned ${describeType(result)} as a result`;
    if (result.length > MAX_QUERY_RESULT_BYTES) return `a query result was ${result.length} B long`;
  }
}

function checkDeterminism(context: CheckContext): string | undefined {
  const run = () => {
    const host = context.create();
    const results = host.applyAll(context.commands).map(hashBytes);
    return { results, state: observeState(host, context) };
  };
  const first = run();
  const second = withAlteredEnvironment(run);
  const at = first.results.findIndex((result, index) => result !== second.results[index]);
  if (at >= 0) return `the result of ${formatBytes(context.commands[at])} was different in a second run`;
  return diffStates(first.state, second.state, "in a second run");
}

function checkResultsImmutable({ create, commands }: CheckContext): string | undefined {
  const host = create();
  const cached: { readonly result: Uint8Array; readonly digest: number }[] = [];
  for (const command of commands) {
    const result = host.apply(command);
    cached.push({ result, digest: hashBytes(result) });
  }
  const changed = cached.findIndex(({ result, digest }) => hashBytes(result) !== digest);
  return changed < 0
    ? undefined
    : `the result of ${formatBytes(commands[changed])} changed when later commands were applied`;
}

function checkDigest({ create, commands }: CheckContext): string | undefined {
  const host = create();
  const statesByDigest = new Map([[host.machine.digest >>> 0, hashSnapshot(host)]]);
  const digestsByState = new Map([[hashSnapshot(host), host.machine.digest >>> 0]]);
  for (const command of commands) {
    host.apply(command);
    const digest = host.machine.digest >>> 0;
    const state = hashSnapshot(host);
    if ((statesByDigest.get(digest) ?? state) !== state) {
      return `after ${formatBytes(command)}, the digest matched that of an earlier, different state`;
    }
    if ((digestsByState.get(state) ?? digest) !== digest) {
      return `after ${formatBytes(command)}, the pages matched an earlier state but the digest did not`;
    }
    statesByDigest.set(digest, state);
    digestsByState.set(state, digest);
  }
}

const SIZE_TOLERANCE_BYTES = 64 * 1024;

function checkSize({ create, commands }: CheckContext): string | undefined {
  const host = create();
  host.applyAll(commands);
  const { sizeBytes } = host.machine;
  const snapshotBytes = [...host.machine.snapshot()].reduce((sum, { length }) => sum + length, 0);
  const isNear = sizeBytes >= 0 && 4 * sizeBytes + SIZE_TOLERANCE_BYTES >= snapshotBytes &&
    sizeBytes <= 4 * snapshotBytes + SIZE_TOLERANCE_BYTES;
  return isNear ? undefined : `it was ${sizeBytes} for a snapshot of ${snapshotBytes} B`;
}

function checkRestore(context: CheckContext): string | undefined {
  const { create, commands } = context;
  const host = create();
  const copy = create();
  const half = commands.length >>> 1;
  host.applyAll(commands.slice(0, half));
  copy.applyAll(commands.toReversed()); // state that restore() must discard
  const hint = "pages is not an array and can be iterated only once";
  if (!copy.restore(host.machine.snapshot(), half)) return `it did not consume all pages (${hint})`;
  const difference = diffStates(observeState(host, context), observeState(copy, context), "after restore()");
  if (difference !== undefined) return `${difference} (check that every field is restored; ${hint})`;
  const [mutable, copied] = [host, copy].map((one) => one.applyAll(commands.slice(half)).map(hashBytes));
  if (mutable?.join() !== copied?.join()) return "after restore() the same commands had different results";
  return diffStates(
    observeState(host, context),
    observeState(copy, context),
    "after restore() and the same commands",
  );
}

/**
 * Checks that a state machine's pending timers still fire after `restore()`. After the restore it only
 * advances time, because a command might set the timer again.
 */
function checkDeadlineRestored({ create, commands }: CheckContext): string | undefined {
  // Restore at two points: right after the first command that sets a timer, and halfway through the commands.
  // The simulated gaps between commands keep growing, so a short timer is rarely still pending at the halfway
  // point.
  const probe = create();
  const firstDue = 1 + commands.findIndex((command) => {
    probe.apply(command);
    const { timeMs = Infinity, elapsedMs = Infinity } = probe.machine.nextDeadline ?? {};
    return Math.min(timeMs, elapsedMs) < Infinity;
  });
  if (firstDue === 0) return undefined;
  for (const appliedCount of [firstDue, commands.length >>> 1]) {
    const host = create();
    const copy = create();
    host.applyAll(commands.slice(0, appliedCount));
    copy.restore(host.machine.snapshot(), appliedCount);
    for (let count = appliedCount; count < commands.length; count++) {
      for (const one of [host, copy]) one.wait();
      if (host.machine.digest >>> 0 === copy.machine.digest >>> 0) continue;
      return "the digest differed when time advanced after restore(); derive nextDeadline from the pages";
    }
  }
}

function checkReset(context: CheckContext): string | undefined {
  const { create, commands } = context;
  const initial = observeState(create(), context);
  const host = create();
  host.applyAll(commands);
  const pages = [...host.machine.snapshot()];
  host.restore([], 0);
  const difference = diffStates(initial, observeState(host, context), "after restore([])");
  if (difference !== undefined) return difference;
  try {
    host.restore(failBeforeLastPage(pages), commands.length);
  } catch {
    // Expected: `failBeforeLastPage` throws to simulate a read error.
  }
  host.reset();
  return diffStates(initial, observeState(host, context), "after a failed restore() and then restore([])");
}

function* failBeforeLastPage(pages: readonly Uint8Array[]): Generator<Uint8Array> {
  yield* pages.slice(0, -1);
  throw new Error("simulated disk failure");
}

function checkPrefetchReadOnly(context: CheckContext): string | undefined {
  const { create, commands } = context;
  const host = create();
  const half = commands.length >>> 1;
  host.applyAll(commands.slice(0, half));
  const before = observeState(host, context);
  host.prefetch(commands);
  return diffStates(before, observeState(host, context), "after prefetch()");
}

function checkLevelRange({ create, commands }: CheckContext): string | undefined {
  const host = create();
  for (const command of commands) {
    try {
      const level = host.requiredLevel(command);
      if (level === Infinity || (Number.isInteger(level) && level >= 0)) continue;
      return `it returned ${typeof level === "number" ? level : describeType(level)} for ${
        formatBytes(command)
      }`;
    } catch (error) {
      return `it threw on ${formatBytes(command)}: ${error}`;
    }
  }
}

function checkLevelConsistency({ create, commands }: CheckContext): string | undefined {
  const host = create();
  const untouched = create();
  for (const command of commands) {
    const level = host.requiredLevel(command);
    if (level !== untouched.requiredLevel(command)) {
      return `the level of ${formatBytes(command)} depended on the state`;
    }
    if (level !== Infinity) host.apply(command);
    else if (changesState(host, command)) return `${formatBytes(command)} changed the state`;
  }
}

function changesState(host: MachineHost, command: Uint8Array): boolean {
  const before = [host.machine.digest, hashSnapshot(host)].join();
  host.applyWithoutTime(command);
  return [host.machine.digest, hashSnapshot(host)].join() !== before;
}

function checkQueryReadOnly(context: CheckContext): string | undefined {
  return checkReadOnly(context, context.queries, (host, query) => {
    const iterator = host.query(query)[Symbol.iterator]();
    if (iterator.next().done !== true) iterator.return?.();
    for (const _ of host.query(query));
  });
}

function checkSubscribeReadOnly(context: CheckContext): string | undefined {
  const { create, commands, subscriptionQueries } = context;
  const host = create();
  const unwatched = create();
  const subscriptions = subscriptionQueries.flatMap((query) => host.subscribe(query, () => {}) ?? []);
  if (subscriptions.length === 0) return undefined;
  for (const one of [host, unwatched]) one.applyAll(commands);
  for (const subscription of subscriptions) drainEvents(subscription);
  return diffStates(observeState(unwatched, context), observeState(host, context), "with a subscriber") ??
    checkReadOnly(
      context,
      subscriptionQueries,
      (target, query) => target.subscribe(query, () => {})?.close(),
    );
}

/**
 * Checks that passing each query to `send` leaves the state unchanged. Also sends the commands as queries,
 * because a client can send arbitrary bytes.
 */
function checkReadOnly(
  context: CheckContext,
  queries: readonly Uint8Array[],
  send: (host: MachineHost, query: Uint8Array) => void,
): string | undefined {
  const host = context.create();
  host.applyAll(context.commands);
  const before = observeState(host, context);
  for (
    const query of [
      ...queries,
      ...context.commands.map((bytes) => bytes.subarray(0, MAX_QUERY_BYTES)),
    ]
  ) {
    try {
      send(host, query);
    } catch {
      // Throwing is the correct way to reject an invalid query.
    }
    const difference = diffStates(before, observeState(host, context), `after query ${formatBytes(query)}`);
    if (difference !== undefined) return difference;
  }
}

function checkEventDelivery({ create, commands, subscriptionQueries }: CheckContext): string | undefined {
  for (const query of subscriptionQueries) {
    const [fast, slow] = [create(), create()].map((host) => {
      const subscriber = { host, isCalled: false };
      return Object.assign(subscriber, {
        subscription: host.subscribe(query, () => subscriber.isCalled = true),
      });
    });
    if (fast?.subscription === undefined || slow?.subscription === undefined) return undefined;
    // Like a node, poll the new subscription once without waiting for its changed() callback.
    const received = drainEvents(fast.subscription, copyBytes);
    for (const command of commands) {
      fast.isCalled = false;
      fast.host.apply(command);
      const events = drainEvents(fast.subscription, copyBytes);
      received.push(...events);
      const wrong = received.findIndex((one) => !(one instanceof Uint8Array));
      if (wrong >= 0) {
        return `next() returned ${describeType(received[wrong])}; expected a Uint8Array or undefined`;
      }
      const long = events.find(({ length }) => length > MAX_QUERY_RESULT_BYTES);
      if (long !== undefined) return `an event was ${long.length} B long; the limit is 1.5 MiB`;
      if (events.length > 0 && !fast.isCalled) {
        const orTime = "advanceTime" in fast.host.machine ? " or the preceding advanceTime()" : "";
        return `${formatBytes(command)}${orTime} produced an event without calling changed()`;
      }
    }
    slow.host.applyAll(commands);
    // Both subscribers must get the same events, unless the state machine has ended the slow subscription,
    // which it may do instead of buffering all its events.
    if (
      hashChunks(received) !== hashChunks(drainEvents(slow.subscription)) && slow.subscription.done !== true
    ) {
      return `a fast and a slow subscriber to ${formatBytes(query)} received different events; ` +
        "check that events do not reuse a buffer";
    }
    slow.isCalled = false;
    slow.subscription.close();
    slow.host.applyAll(commands);
    if (slow.isCalled) return "changed() was called after close()";
  }
}

function checkSubscriberIsolation(
  { create, commands, subscriptionQueries }: CheckContext,
): string | undefined {
  for (const query of subscriptionQueries) {
    const quiet = create();
    const busy = create();
    const readers = [quiet, busy, busy].map((host) => {
      const reader = { isCalled: true, received: [] as Uint8Array[] };
      return Object.assign(reader, { subscription: host.subscribe(query, () => reader.isCalled = true) });
    });
    if (readers[0]?.subscription === undefined) return undefined;
    busy.subscribe(query, () => {})?.close();
    // As on a node, each subscriber polls once at the start and then after each changed().
    const poll = () => {
      for (const reader of readers.filter(({ isCalled }) => isCalled)) {
        reader.isCalled = false;
        if (reader.subscription !== undefined) {
          reader.received.push(...drainEvents(reader.subscription, copyBytes));
        }
      }
    };
    poll();
    for (const command of commands) {
      for (const host of [quiet, busy]) host.apply(command);
      poll();
    }
    if (new Set(readers.map(({ received }) => hashChunks(received))).size === 1) continue;
    return `a subscriber to ${formatBytes(query)} received different events when others joined and left`;
  }
}

/**
 * The most calls of a subscription's `next()` in a row, which keeps an endless subscription from hanging the
 * check. It is far more than the number of events that a command sequence can produce.
 */
const MAX_NEXT_CALLS = 100_000;

/**
 * Returns a subscription's pending events, each passed through `keep`. Stops at the first value that is not a
 * Uint8Array, and includes it for the caller to report, because a `null` meaning "no event" would repeat
 * forever.
 */
function drainEvents(subscription: Subscription, keep = (events: Uint8Array) => events): Uint8Array[] {
  const events: Uint8Array[] = [];
  for (let one = subscription.next(), calls = 1; one !== undefined; one = subscription.next(), calls++) {
    if (calls > MAX_NEXT_CALLS) {
      throw new RangeError(
        `next() returned bytes ${MAX_NEXT_CALLS} times in a row; return undefined when no event is pending`,
      );
    }
    if (!(one instanceof Uint8Array)) return [...events, one];
    // Skip an empty array, which is not an event: it means that the state machine is still looking for one.
    if (one.length > 0) events.push(keep(one));
  }
  return events;
}

/**
 * Copies an event as it is received. Comparing copied events with uncopied ones exposes a state machine that
 * reuses a buffer.
 */
function copyBytes(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes); // Buffer.slice() would not copy
}

/**
 * Makes node-local calls, such as queries, before each group of `RUN_COMMANDS` commands is applied. `at` is
 * the index of the group's first command.
 */
type BeforeRun = (host: MachineHost, at: number) => unknown;

/**
 * Checks that queries, subscriptions, snapshots and `prefetch()` do not affect the results of commands or the
 * state. These calls are local to a node, so if they influenced a later command, that node would diverge.
 */
function checkNodeLocalCalls(context: CheckContext): string | undefined {
  const { create, commands, queries, subscriptionQueries } = context;
  const run = (beforeRun?: BeforeRun) => {
    const host = create();
    const results = commands.map((command, at) => {
      if (at % RUN_COMMANDS === 0) beforeRun?.(host, at);
      return hashBytes(host.apply(command));
    });
    return { results, state: observeState(host, context) };
  };
  const interleavings: Record<string, BeforeRun> = {
    "with subscribers": (host, at) =>
      at === 0 && subscriptionQueries.map((query) => host.subscribe(query, () => {})),
    "with interleaved queries": (host) => queries.map((query) => [...host.query(query)]),
    "with interleaved snapshots": hashSnapshot,
    // A node calls prefetch() before it drops duplicate commands, so a prefetched command may never be
    // applied.
    "after prefetch() of a duplicate that was not applied": (host, at) =>
      host.prefetch([...commands.slice(0, 1), ...commands.slice(at, at + RUN_COMMANDS)]),
  };
  const plain = run();
  for (const [when, beforeRun] of Object.entries(interleavings)) {
    const { results, state } = run(beforeRun);
    const at = results.findIndex((result, index) => result !== plain.results[index]);
    if (at >= 0) return `the result of ${formatBytes(commands[at])} differed ${when}`;
    const difference = diffStates(plain.state, state, when);
    if (difference !== undefined) return difference;
  }
}
