/**
 * Checks the key-value store's commands, reads and watches against a model.
 *
 * Writes and reads return their version, which follows the log's order, so the serial order across all keys is known
 * and needs no search. Two checks remain: each result matches the model at that index, and each operation
 * observes everything acknowledged before it started.
 *
 * @module
 */
import {
  ATOMIC_RESULT,
  ByteReader,
  decodeMemberQuotas,
  decodeMembership,
  decodeTimestamp,
  type Entry,
  KEY,
  KEY_VALUE_PAIR,
  LOCK_RESULT,
  type Member,
  type Range,
  type ReadResult,
  type Schema,
  STORE_COMMANDS,
  type WatchEvents,
} from "../../packraft/mod.ts";
import { checkQuotaResult } from "../../src/kv/mod.ts";
import { CLOCK_JITTER_MS, LoggedCommand, type WriteResult } from "../../src/state_machine/mod.ts";
import {
  type ModelChange,
  type ModelEntry,
  type Outcome,
  readRange,
  serializeEntry,
  StoreModel,
} from "./store_model.ts";
import { formatChanges, formatEntries, formatOutcome } from "./store_format.ts";
import { LeaseChecker } from "./lease_checker.ts";
import { isQueueRejection } from "./queue_checker.ts";
import { Violation } from "./violation.ts";

/** The model's state after an entry. */
interface ModelState {
  readonly version: number;
  readonly entries: readonly ModelEntry[];
  readonly changes: readonly ModelChange[];
  /** The result that the real store returned. */
  readonly result: Uint8Array | undefined;
}

const INITIAL_STATE: ModelState = { version: 0, entries: [], changes: [], result: undefined };

export class StoreChecker {
  readonly #model = new StoreModel();
  readonly leases: LeaseChecker = new LeaseChecker(this.#model);
  readonly fencedWrites: StoreModel["fencedWrites"] = this.#model.fencedWrites;
  /** The model's state after each entry, by log index. */
  readonly #states: ModelState[] = [INITIAL_STATE];
  #time = { timeMs: 0, elapsedMs: 0 };
  #acknowledgedUpTo = 0;
  /**
   * The members in the latest applied configuration entry. Undefined before the first such entry, which comes
   * after the entry that records the first leader's storage quota.
   */
  #members: readonly Member[] | undefined;
  /** Each node's storage quota, as recorded in the log, by node id. */
  readonly #quotaBytes = new Map<number, number>();

  /**
   * The highest version whose effect a client has seen in the response to a checked command or read. Watch
   * events don't count. A request that starts now must observe all entries up to this index.
   */
  get acknowledgedUpTo(): number {
    return this.#acknowledgedUpTo;
  }

  /** Called when an entry is first applied on any node, which gives it this `version`. */
  applied(entry: Entry, result: WriteResult | undefined, version = entry.index): void {
    const stamp = entry.headers === undefined ? undefined : decodeTimestamp(entry.headers);
    if (stamp !== undefined) {
      const backMs = this.#time.timeMs - stamp.timeMs;
      const isIgnored = stamp.timeMs === 0 || (backMs > 0 && backMs <= CLOCK_JITTER_MS);
      this.#time = {
        timeMs: isIgnored ? this.#time.timeMs : stamp.timeMs,
        elapsedMs: this.#time.elapsedMs + stamp.passedMs,
      };
    }
    this.#model.advanceTime({ index: version, ...this.#time });
    this.#trackQuotas(entry);
    const done = result?.kind === "done" && result.index === version ? result.result : undefined;
    if (done !== undefined) this.#checkResult(entry, done);
    const changes = this.#model.takeChanges();
    this.#states[entry.index] = { version, entries: this.#model.entries, changes, result: done };
    this.leases.check();
    this.leases.checkWrites(changes);
  }

  /** The log index of the entry with this version. They differ once a resumed cluster has skipped versions. */
  indexOf(version: number): number {
    const states = this.#states;
    if (states[version]?.version === version) return version;
    const index = states.findLastIndex((state) => state?.version <= version);
    return index + version - states[index]!.version;
  }

  entriesAt(version: number): readonly ModelEntry[] {
    return (this.#states[this.indexOf(version)] ?? INITIAL_STATE).entries;
  }

  #trackQuotas({ kind, data, headers }: Entry): void {
    const logged = headers && decodeMemberQuotas(headers);
    for (const { node, quotaBytes } of logged ?? []) this.#quotaBytes.set(node, quotaBytes);
    if (kind === "configuration") this.#members = decodeMembership(data).members;
    if (this.#members === undefined) return;
    for (const node of this.#quotaBytes.keys()) {
      if (!this.#members.some(({ id }) => id === node)) this.#quotaBytes.delete(node);
    }
  }

  #checkResult(entry: Entry, result: Uint8Array): void {
    const { command } = new LoggedCommand(entry);
    if (command[0] === 0 && command[1] === STORE_COMMANDS.atomic.number && isQueueRejection(result)) return;
    const voters = this.#members?.filter(({ role }) => role === "voter") ?? [];
    const quotaBytes = Math.min(...voters.map(({ id }) => this.#quotaBytes.get(id) ?? Infinity));
    const expected = this.#model.withinQuota(quotaBytes, () => applyToModel(this.#model, command));
    const isRejected = checkQuotaResult(result) !== undefined;
    if (isRejected !== (expected === "quotaExceeded")) {
      const problem = isRejected ? "was rejected, but fits in" : "was accepted, but exceeds";
      throw new Violation(
        "strict-serializability",
        `entry ${entry.index} ${problem} the logged storage quota of ${quotaBytes} B`,
      );
    }
    if (expected === undefined || expected === "quotaExceeded") return;
    const actual = decodeOutcome(result, command[1] === STORE_COMMANDS.acquireLock.number);
    if (JSON.stringify(actual) === JSON.stringify(expected)) return;
    throw new Violation(
      "strict-serializability",
      `entry ${entry.index} was ${formatOutcome(actual)}; expected ${formatOutcome(expected)}`,
    );
  }

  /** Checks a command's response. `minIndex` is the highest acknowledged index when the request started. */
  wrote(client: number, minIndex: number, index: number, result: Uint8Array): void {
    const actual = this.#states[this.indexOf(index)]?.result;
    if (index <= minIndex || actual?.toHex() !== result.toHex()) {
      throw new Violation(
        "strict-serializability",
        `client ${client} got result ${result.toHex()} at entry ${index} for a command sent after entry ${minIndex}; ` +
          `the recorded result is ${actual?.toHex() ?? "none"}`,
      );
    }
    this.#acknowledgedUpTo = Math.max(this.#acknowledgedUpTo, index);
  }

  /** Checks a range read that was served at applied index `index`. */
  read(
    client: number,
    minIndex: number,
    index: number,
    query: { readonly database: string; readonly ranges: readonly Range[] },
    results: readonly ReadResult[],
  ): void {
    if (index < minIndex) {
      throw new Violation(
        "strict-serializability",
        `client ${client} read at entry ${index}, but entry ${minIndex} was acknowledged before the read started`,
      );
    }
    const entries = this.entriesAt(index);
    for (const [number, range] of query.ranges.entries()) {
      const own = results.filter((response) => response.range === number);
      const seen = own.flatMap((response) =>
        response.entries.map((entry) => withoutTtl(serializeEntry(entry)))
      );
      const { serialized, hasMore } = readRange(entries, query.database, range, 0);
      const expected = range.select === "count" ? [] : serialized.map(withoutTtl);
      const last = own.at(-1);
      if (seen.join() === expected.join() && last?.count === serialized.length && last.hasMore === hasMore) {
        continue;
      }
      throw new Violation(
        "strict-serializability",
        `client ${client} read ${formatEntries(seen)} at entry ${index}; expected ${formatEntries(expected)}`,
      );
    }
    // The node that serves the next read may lack trailing entries that changed nothing.
    const lastChange = this.#states.findLast(({ version, changes }) =>
      version <= index && changes.length > 0
    );
    this.#acknowledgedUpTo = Math.max(this.#acknowledgedUpTo, lastChange?.version ?? 0);
  }

  /** The first entry after `after` that changed a watched key. */
  nextChange(
    after: number,
    isWatched: (change: ModelChange) => boolean,
  ): { readonly index: number; readonly changes: readonly ModelChange[] } | undefined {
    for (let index = this.indexOf(after) + 1; index < this.#states.length; index++) {
      const changes = this.#states[index]?.changes.filter(isWatched) ?? [];
      if (changes.length > 0) return { index: this.#states[index]!.version, changes };
    }
  }
}

/** Checks that one watcher receives every event exactly once and in order. */
export class WatchChecker {
  readonly #store: StoreChecker;
  readonly #client: number;
  readonly #isWatched: (change: ModelChange) => boolean;
  /** Changes received so far for an entry whose event is split into chunks. */
  #chunks: string[] = [];
  /** All events up to this index have been delivered. */
  progressVersion: number;

  constructor(
    store: StoreChecker,
    client: number,
    isWatched: (change: ModelChange) => boolean,
    after: number,
  ) {
    this.#store = store;
    this.#client = client;
    this.#isWatched = isWatched;
    this.progressVersion = after;
  }

  /** Whether the watch has delivered every change so far. */
  get isUpToDate(): boolean {
    return this.#store.nextChange(this.progressVersion, this.#isWatched) === undefined;
  }

  /** Checks an application's copy of the watched keys and their values, both in hex. */
  onContents(contents: ReadonlyMap<string, string>): void {
    const actual = [...contents].map(([key, value]) => `set ${key} ${value}`).sort().join(", ");
    const expected = this.#store.entriesAt(this.progressVersion)
      .filter((entry) => this.#isWatched({ ...entry, kind: "set" }))
      .map(({ key, value }) => `set ${key} ${value}`).sort().join(", ");
    if (actual !== expected) {
      this.#fail(`the contents (${formatChanges(actual)}); expected (${formatChanges(expected)})`);
    }
  }

  /**
   * Checks a watch event against the model. Returns false if the watch has ended because the node has
   * compacted the next changes.
   */
  onEvent({ version, changes, more, compactedVersion }: WatchEvents): boolean {
    const expected = this.#store.nextChange(this.progressVersion, this.#isWatched);
    if (compactedVersion > 0) {
      if (compactedVersion <= this.progressVersion) {
        this.#fail(`a compaction error for entry ${compactedVersion}`);
      }
      return false;
    }
    this.#chunks.push(...changes.map(({ kind, key, value }) => `${kind} ${key.toHex()} ${value.toHex()}`));
    if (more) return true;
    const serialized = this.#chunks.sort().join(", ");
    const expectedChanges = expected?.changes.map(({ kind, key, value }) => `${kind} ${key} ${value}`).sort()
      .join(
        ", ",
      );
    this.#chunks = [];
    if (changes.length > 0 && (version !== expected?.index || serialized !== expectedChanges)) {
      const next = expected === undefined
        ? "nothing has changed since"
        : `the next change is entry ${expected.index} (${formatChanges(expectedChanges ?? "")})`;
      this.#fail(`entry ${version} (${formatChanges(serialized)}), but ${next}`);
    }
    this.progressVersion = Math.max(this.progressVersion, version);
    return true;
  }

  /** Checks a progress notification: no event up to `index` may be outstanding. */
  onProgress(index: number): void {
    const missing = this.#store.nextChange(this.progressVersion, this.#isWatched);
    if (missing !== undefined && missing.index <= index) {
      this.#fail(`a progress notification for entry ${index}, but no event for entry ${missing.index}`);
    }
    this.progressVersion = Math.max(this.progressVersion, index);
  }

  #fail(serialized: string): never {
    throw new Violation(
      "watch-completeness",
      `client ${this.#client}, whose watch had reached entry ${this.progressVersion}, received ${serialized}`,
    );
  }
}

/**
 * Applies a command to the model. Returns undefined if the result is not modelled or the command is unknown.
 */
function applyToModel(model: StoreModel, command: Uint8Array): Outcome | undefined {
  const { atomic, grantLease, renewLease, revokeLease, acquireLock, dropDatabase } = STORE_COMMANDS;
  if (command[0] !== 0) {
    const { key, value } = KEY_VALUE_PAIR.read(new ByteReader(command));
    model.put("", key.toHex(), value.toHex());
    return undefined;
  }
  switch (command[1]) {
    case STORE_COMMANDS.delete.number: {
      const key = KEY.read(new ByteReader(command, 2)).toHex();
      model.delete((entry) => entry.database === "" && entry.key === key);
      return undefined;
    }
    case atomic.number:
      return model.atomic(read(atomic.schema, command));
    case grantLease.number:
      model.grant(read(grantLease.schema, command).ttlMs);
      return { done: 0 };
    case renewLease.number:
      return leaseOutcome(model.renew(read(renewLease.schema, command).lease));
    case revokeLease.number:
      return leaseOutcome(model.revoke(read(revokeLease.schema, command).lease));
    case acquireLock.number:
      return model.acquireLock(read(acquireLock.schema, command));
    case dropDatabase.number: {
      const { database } = read(dropDatabase.schema, command);
      return { done: model.delete((entry) => entry.database === database) };
    }
  }
}

function leaseOutcome(isPresent: boolean): Outcome {
  return isPresent ? { done: 0 } : { rejected: "noSuchLease", mutation: 0 };
}

function read<T>(schema: Schema<T>, command: Uint8Array): T {
  return schema.read(new ByteReader(command, 2));
}

export function decodeOutcome(result: Uint8Array, isOfLock = false): Outcome {
  const reader = new ByteReader(result);
  const { status, failed, rejection, mutation, deletedCount } = ATOMIC_RESULT.read(reader);
  if (status === "checkFailed") return { failed: failed.map(({ check }) => check) };
  if (status === "rejected") return { rejected: rejection, mutation };
  return isOfLock ? { lock: LOCK_RESULT.read(reader).outcome } : { done: deletedCount };
}

/**
 * Removes the remaining TTL from a serialized entry. That field depends on the node's latest timestamp, so it
 * is not compared.
 */
function withoutTtl(serialized: string): string {
  return serialized.split(",").toSpliced(5, 1).join(",");
}
