/**
 * Judges what the key-value store does with commands, and what its readers and watchers see.
 *
 * Each write is told the index of its entry, and each read the entry after which it saw the store. So the order in which
 * everything took effect is known, over all keys, and need not be searched for. Two things are left to check: each did
 * what a sorted array does at that place, and no answer is older than its question.
 *
 * @module
 */
import {
  ATOMIC_RESULT,
  ByteReader,
  type Entry,
  KEY,
  type News,
  PAIR,
  type Range,
  type ReadAnswer,
  type Schema,
  STORE_COMMANDS,
  timeStampIn,
} from "../../../packraft/mod.ts";
import { CLOCK_JITTER_MS, LoggedCommand, type WriteResult } from "../../state_machine/mod.ts";
import {
  type ModelChange,
  type ModelPair,
  type Outcome,
  rangeOf,
  StoreModel,
  toldOf,
} from "./store_model.ts";
import { wordsOfChanges, wordsOfOutcome, wordsOfPairs } from "./store_format.ts";
import { Violation } from "./violation.ts";

/** The store after an entry. */
interface Moment {
  readonly pairs: readonly ModelPair[];
  /** What the entry did. */
  readonly changes: readonly ModelChange[];
  /** What was said of it. */
  readonly result: Uint8Array | undefined;
}

const BEGINNING: Moment = { pairs: [], changes: [], result: undefined };

export class StoreJudge {
  readonly #model = new StoreModel();
  /** By index. */
  readonly #moments: Moment[] = [BEGINNING];
  #time = { timeMs: 0, elapsedMs: 0 };
  #answeredUpTo = 0;

  /** A client that asks now must see what all entries up to this one did. */
  get answeredUpTo(): number {
    return this.#answeredUpTo;
  }

  /** The next entry was applied for the first time. */
  applied(entry: Entry, result: WriteResult | undefined): void {
    const stamp = entry.headers === undefined ? undefined : timeStampIn(entry.headers);
    if (stamp !== undefined) {
      const backMs = this.#time.timeMs - stamp.timeMs;
      const isIgnored = stamp.timeMs === 0 || (backMs > 0 && backMs <= CLOCK_JITTER_MS);
      this.#time = {
        timeMs: isIgnored ? this.#time.timeMs : stamp.timeMs,
        elapsedMs: this.#time.elapsedMs + stamp.passedMs,
      };
    }
    this.#model.pass({ index: entry.index, ...this.#time });
    const done = result?.kind === "done" && result.index === entry.index ? result.result : undefined;
    if (done !== undefined) this.#carryOut(entry, done);
    this.#moments[entry.index] = {
      pairs: this.#model.pairs,
      changes: this.#model.takeChanges(),
      result: done,
    };
  }

  #carryOut(entry: Entry, result: Uint8Array): void {
    const { command } = new LoggedCommand(entry);
    const expected = carriedOut(this.#model, command);
    if (expected === undefined) return;
    const said = outcomeOf(result);
    if (JSON.stringify(said) === JSON.stringify(expected)) return;
    throw new Violation(
      "store-as-one",
      `entry ${entry.index} was ${wordsOfOutcome(said)}; with what was there it should be ${
        wordsOfOutcome(expected)
      }`,
    );
  }

  /** A client is told that its command was carried out by the entry at `index`; `seenBefore` is from when it asked. */
  wrote(client: number, seenBefore: number, index: number, result: Uint8Array): void {
    const said = this.#moments[index]?.result;
    if (index <= seenBefore || said?.toHex() !== result.toHex()) {
      throw new Violation(
        "store-as-one",
        `client ${client} is told that entry ${index} did what it asked for after entry ${seenBefore}, with the result ` +
          `${result.toHex()}; that was ${said?.toHex() ?? "none"}`,
      );
    }
    this.#answeredUpTo = Math.max(this.#answeredUpTo, index);
  }

  /** A client has read ranges, as they were after the entry at `index`. */
  read(
    client: number,
    seenBefore: number,
    index: number,
    question: { readonly space: string; readonly ranges: readonly Range[] },
    answers: readonly ReadAnswer[],
  ): void {
    if (index < seenBefore) {
      throw new Violation(
        "store-as-one",
        `client ${client} read what was there after entry ${index}; entry ${seenBefore} had been answered before it asked`,
      );
    }
    const { pairs } = this.#moments[index] ?? BEGINNING;
    for (const [number, range] of question.ranges.entries()) {
      const own = answers.filter((answer) => answer.range === number);
      const seen = own.flatMap((answer) => answer.pairs.map((pair) => withoutTtl(toldOf(pair))));
      const { told, hasMore } = rangeOf(pairs, question.space, range, 0);
      const expected = range.select === "count" ? [] : told.map(withoutTtl);
      const last = own.at(-1);
      if (seen.join() === expected.join() && last?.count === told.length && last.hasMore === hasMore) {
        continue;
      }
      throw new Violation(
        "store-as-one",
        `client ${client} read ${wordsOfPairs(seen)} after entry ${index}; there should be ${
          wordsOfPairs(expected)
        }`,
      );
    }
    // Entries that change nothing may be unknown to the node that is asked next.
    const lastChange = this.#moments.findLastIndex((moment, at) => at <= index && moment.changes.length > 0);
    this.#answeredUpTo = Math.max(this.#answeredUpTo, lastChange);
  }

  /** What the first entry after `after` did that touched one of these keys. */
  nextChange(
    after: number,
    isWatched: (change: ModelChange) => boolean,
  ): { readonly index: number; readonly changes: readonly ModelChange[] } | undefined {
    for (let index = after + 1; index < this.#moments.length; index++) {
      const changes = this.#moments[index]?.changes.filter(isWatched) ?? [];
      if (changes.length > 0) return { index, changes };
    }
  }
}

/** What one client was told of the keys that it watches: exactly what happened, in order, each once. */
export class WatchJudge {
  readonly #store: StoreJudge;
  readonly #client: number;
  readonly #isWatched: (change: ModelChange) => boolean;
  /** The news so far of an entry that has more to come. */
  #pieces: string[] = [];
  /** Everything up to this entry has been told. */
  toldUpTo: number;

  constructor(store: StoreJudge, client: number, isWatched: (change: ModelChange) => boolean, after: number) {
    this.#store = store;
    this.#client = client;
    this.#isWatched = isWatched;
    this.toldUpTo = after;
  }

  /** Returns false if the watch is over, because the node that was asked does not know the next changes. */
  told({ version, changes, more, goneUpTo }: News): boolean {
    const expected = this.#store.nextChange(this.toldUpTo, this.#isWatched);
    if (goneUpTo > 0) {
      if (goneUpTo <= this.toldUpTo) this.#fail(`that all up to ${goneUpTo} is gone, which it has heard`);
      return false;
    }
    this.#pieces.push(...changes.map(({ kind, key, value }) => `${kind} ${key.toHex()} ${value.toHex()}`));
    if (more) return true;
    const told = this.#pieces.sort().join(", ");
    const happened = expected?.changes.map(({ kind, key, value }) => `${kind} ${key} ${value}`).sort().join(
      ", ",
    );
    this.#pieces = [];
    if (changes.length > 0 && (version !== expected?.index || told !== happened)) {
      const next = expected === undefined
        ? "nothing has happened since"
        : `the next change is entry ${expected.index} (${wordsOfChanges(happened ?? "")})`;
      this.#fail(`of entry ${version} (${wordsOfChanges(told)}), but ${next}`);
    }
    this.toldUpTo = Math.max(this.toldUpTo, version);
    return true;
  }

  /** There is nothing more to tell up to an entry. */
  toldAllUpTo(index: number): void {
    const missing = this.#store.nextChange(this.toldUpTo, this.#isWatched);
    if (missing !== undefined && missing.index <= index) {
      this.#fail(`that this is all up to entry ${index}, and nothing of entry ${missing.index}`);
    }
    this.toldUpTo = Math.max(this.toldUpTo, index);
  }

  #fail(told: string): never {
    throw new Violation(
      "watches-miss-nothing",
      `client ${this.#client}, which had heard all up to entry ${this.toldUpTo}, was told ${told}`,
    );
  }
}

/** The outcome of a command; undefined if the model says nothing about it, or if it is not a command. */
function carriedOut(model: StoreModel, command: Uint8Array): Outcome | undefined {
  const { atomic, grantLease, renewLease, endLease, dropSpace } = STORE_COMMANDS;
  if (command[0] !== 0) {
    const { key, value } = PAIR.read(new ByteReader(command));
    model.put("", key.toHex(), value.toHex());
    return undefined;
  }
  switch (command[1]) {
    case STORE_COMMANDS.delete.number: {
      const key = KEY.read(new ByteReader(command, 2)).toHex();
      model.delete((pair) => pair.space === "" && pair.key === key);
      return undefined;
    }
    case atomic.number:
      return model.atomic(read(atomic.schema, command));
    case grantLease.number:
      model.grant(read(grantLease.schema, command).ttlMs);
      return { done: 0 };
    case renewLease.number:
      return ofLease(model.renew(read(renewLease.schema, command).lease));
    case endLease.number:
      return ofLease(model.end(read(endLease.schema, command).lease));
    case dropSpace.number: {
      const { space } = read(dropSpace.schema, command);
      return { done: model.delete((pair) => pair.space === space) };
    }
  }
}

function ofLease(isThere: boolean): Outcome {
  return isThere ? { done: 0 } : { refused: "noSuchLease", mutation: 0 };
}

function read<T>(schema: Schema<T>, command: Uint8Array): T {
  return schema.read(new ByteReader(command, 2));
}

export function outcomeOf(result: Uint8Array): Outcome {
  const { status, failed, refusal, mutation, deletedCount } = ATOMIC_RESULT.read(new ByteReader(result));
  if (status === "checkFailed") return { failed: failed.map(({ check }) => check) };
  return status === "done" ? { done: deletedCount } : { refused: refusal, mutation };
}

/** How much time is left depends on when the node last heard of time. */
function withoutTtl(told: string): string {
  return told.split(",").toSpliced(5, 1).join(",");
}
