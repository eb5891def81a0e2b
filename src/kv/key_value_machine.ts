/**
 * The key-value store as a state machine. `packraft/messages/store_messages.ts` has its commands and questions, except for the
 * two shortest, which are the most frequent:
 *
 * ```
 * command   PAIR       sets it, with the encoding "bytes" in the native space
 * question  bytes key  the value, if there is such a key in the native space
 * ```
 *
 * @module
 */
import {
  ATOMIC,
  type Atomic,
  ATOMIC_RESULT,
  type AtomicResult,
  ByteArena,
  ByteReader,
  ByteWriter,
  KEY,
  KEY_VALUE_NAME,
  MAX_ADVANCED_VERSION,
  MAX_DELETED_PAIRS,
  MAX_LEASES,
  type Numbered,
  PackraftError,
  type Pair,
  READ,
  type Schema,
  STORE_COMMANDS,
  STORE_QUESTIONS,
  type StoreCommands,
  type TypeOf,
} from "../../packraft/mod.ts";
import {
  type CommandPlace,
  type EntryPlace,
  type LoggedTime,
  NO_RESULT,
  ownerName,
  PAUSE,
  type Principal,
  type StateMachine,
  type Subscription,
} from "../state_machine/mod.ts";
import { AtomicPlan, failedChecks, hasMeaning } from "./atomic.ts";
import { deletedKeyIn, isKey, isPair, NO_PUT } from "./command.ts";
import { type PairStore, partsOfPair } from "./engine/entry_store.ts";
import { withPauses } from "./engine/live_entries.ts";
import { OldData } from "./engine/retained_data.ts";
import { loadPages, pagesOf } from "./engine/state_pages.ts";
import { ELAPSED, LEASE, WALL_CLOCK } from "./expiry/key_expiry.ts";
import { endAfter, Lease, type Moment } from "./expiry/leases.ts";
import type { Refusal } from "./numbers.ts";
import { answersToRead, answersToSpaces } from "./reads.ts";
import { KeyValueState } from "./state.ts";
import { CHANGE_LOG_BYTES } from "./watch/change_log.ts";
import { Watches } from "./watch/watches.ts";

const NOTHING_TO_SAY: AtomicResult = {
  status: "done",
  failed: [],
  refusal: "none",
  mutation: 0,
  deletedCount: 0,
  hasMore: false,
};
/** Made once, because most commands end so. */
const DONE = resultOf({});
/** This version does not understand the command. Nothing was done. */
const NOT_UNDERSTOOD = refused("notUnderstood");

const FIRST_VERSION = 0;
const UNKNOWN = Infinity;
/** A new command does not compile without a line here. Values that mean nothing yet stay free for later versions. */
const LEVELS: { readonly [Name in keyof StoreCommands]: (fields: StoreCommands[Name]) => number } = {
  delete: () => FIRST_VERSION,
  atomic: ({ mutations }) => mutations.every(hasMeaning) ? FIRST_VERSION : UNKNOWN,
  grantLease: ({ ttlMs }) => ttlMs > 0 ? FIRST_VERSION : UNKNOWN,
  renewLease: () => FIRST_VERSION,
  endLease: () => FIRST_VERSION,
  dropSpace: ({ space }) => space !== "" ? FIRST_VERSION : UNKNOWN,
  deleteSome: () => FIRST_VERSION,
  advanceVersion: ({ version }) => version <= MAX_ADVANCED_VERSION ? FIRST_VERSION : UNKNOWN,
};
const NAMES = new Map(
  Object.entries(STORE_COMMANDS).map(([name, { number }]) => [number, name as keyof StoreCommands]),
);

/** The answer to a delete of a key that does not exist. A put answers nothing. */
export const NOT_FOUND = Uint8Array.of(0);
export const DELETED = Uint8Array.of(1);

export class KeyValueMachine implements StateMachine {
  readonly name = KEY_VALUE_NAME;
  readonly #watches: Watches;
  readonly #oldData = new OldData<PairStore>();
  #state: KeyValueState;
  /** Memory for values that are read. */
  readonly #copies = new ByteArena();

  /**
   * @param hashSeed a number that clients do not know; with it they could choose keys that collide in the hash table.
   * It affects nothing else, so nodes may have different ones.
   * @param changeLogBytes how many bytes of recent changes are kept for watchers
   */
  constructor(hashSeed = 0, changeLogBytes = CHANGE_LOG_BYTES) {
    this.#watches = new Watches(changeLogBytes, hashSeed, () => this.#state.now);
    this.#state = new KeyValueState(hashSeed, this.#watches, this.#oldData);
  }

  /** The size of all keys and values in bytes. */
  get sizeBytes(): number {
    return this.#state.spaces.contentBytes;
  }

  get surplusBytes(): number {
    return this.#state.spaces.surplusBytes;
  }

  get itemCount(): number {
    return this.#state.spaces.size;
  }

  get digest(): number {
    return this.#state.digest;
  }

  get due(): LoggedTime | undefined {
    return this.#state.due;
  }

  /** The version of the entry at `index`, which must not precede the last `advanceVersion`. */
  versionAt(index: number): number {
    return index + this.#state.versionOffset;
  }

  passTime(place: EntryPlace): void {
    this.#state.advance(place);
    this.#state.removePast();
  }

  /** Only for puts: most other writes are rare, or read their keys from longer commands. */
  prepare(commands: readonly Uint8Array[]): void {
    const puts = commands.filter((command) => (command[0] ?? NO_PUT) !== NO_PUT);
    if (puts.length > 1) this.#state.spaces.native.pairs.prepare(puts);
  }

  levelOf(command: Uint8Array): number {
    return levelOfCommand(command);
  }

  apply(command: Uint8Array, place: CommandPlace): Uint8Array {
    this.#state.advance(place);
    const { native } = this.#state.spaces;
    if (command[0] !== NO_PUT) {
      if (!isPair(command)) return NOT_UNDERSTOOD;
      native.pairs.put(command, place.digest, this.versionAt(place.index));
      return NO_RESULT;
    }
    if (command[1] === STORE_COMMANDS.delete.number) {
      const key = deletedKeyIn(command);
      if (key === undefined) return NOT_UNDERSTOOD;
      return native.pairs.delete(key, this.#state.now) ? DELETED : NOT_FOUND;
    }
    try {
      return this.#applyOther(command, this.#state.now, place.principal);
    } catch (error) {
      if (error instanceof PackraftError) return NOT_UNDERSTOOD;
      throw error;
    }
  }

  /** @throws PackraftError if the command is not understood; nothing has been done then */
  #applyOther(command: Uint8Array, now: Moment, principal: Principal | undefined): Uint8Array {
    const { atomic, grantLease, renewLease, endLease, dropSpace, deleteSome } = STORE_COMMANDS;
    switch (command[1]) {
      case atomic.number:
        return this.#atomic(read(ATOMIC, command), now, ownerName(principal));
      case grantLease.number:
        return this.#grantLease(read(grantLease.schema, command).ttlMs, now, ownerName(principal));
      case renewLease.number:
        return this.#changeLease(read(renewLease.schema, command).lease, now, principal, (lease) => {
          this.#state.leases.renew(lease, now.elapsedMs);
        });
      case endLease.number:
        return this.#changeLease(read(endLease.schema, command).lease, now, principal, (lease) => {
          this.#state.leases.end(lease, now.index);
          this.#state.removePast();
        });
      case dropSpace.number:
        return this.#dropSpace(read(dropSpace.schema, command).space, now);
      case deleteSome.number:
        return this.#deleteSome(read(deleteSome.schema, command), now);
      case STORE_COMMANDS.advanceVersion.number:
        return this.#advanceVersion(read(STORE_COMMANDS.advanceVersion.schema, command).version, now.index);
    }
    return NOT_UNDERSTOOD;
  }

  /** The target is absolute, so repeating an import does not use up more versions. */
  #advanceVersion(target: number, current: number): Uint8Array {
    if (target > MAX_ADVANCED_VERSION) return NOT_UNDERSTOOD;
    if (target <= current) return DONE;
    this.#state.versionOffset += target - current;
    this.#watches.addGap(current, target);
    return DONE;
  }

  #atomic(atomic: Atomic, now: Moment, owner: string): Uint8Array {
    const { spaces } = this.#state;
    const known = spaces.get(atomic.space);
    const failed = failedChecks(atomic.checks, known?.pairs, now);
    if (failed.length > 0) return resultOf({ status: "checkFailed", failed });
    const plan = new AtomicPlan(atomic, known?.pairs, this.#state, owner);
    for (const [number, mutation] of atomic.mutations.entries()) {
      const refusal = plan.add(mutation);
      if (refusal !== undefined) return refused(refusal, number);
    }
    const space = plan.isSetting ? spaces.open(atomic.space) : known;
    if (space === undefined) return plan.isSetting ? refused("tooManySpaces") : DONE;
    const deletedCount = plan.perform(space.pairs);
    spaces.recount(space);
    // Each pair that will end makes room for itself. Else quick writers would fill the memory with ended ones.
    const timedCount = plan.countEndingBy(WALL_CLOCK) + plan.countEndingBy(ELAPSED);
    if (timedCount > 0) this.#state.removeExpired([space], timedCount);
    this.#state.removeEndedLeases(plan.countEndingBy(LEASE));
    return deletedCount === 0 ? DONE : resultOf({ deletedCount });
  }

  #deleteSome({ space: name, from, before }: DeleteSome, now: Moment): Uint8Array {
    const space = this.#state.spaces.get(name);
    if (space === undefined) return DONE;
    const part = { from, before };
    const deletedCount = space.pairs.deletePart(part, MAX_DELETED_PAIRS, now);
    this.#state.spaces.recount(space);
    return resultOf({ deletedCount, hasMore: space.pairs.countIn(part) > 0 });
  }

  /** Drops a space. The native one always exists. */
  #dropSpace(name: string, { index }: Moment): Uint8Array {
    return name === "" ? NOT_UNDERSTOOD : resultOf({ deletedCount: this.#state.spaces.drop(name, index) });
  }

  #grantLease(ttlMs: number, { elapsedMs, index }: Moment, owner: string): Uint8Array {
    const { leases } = this.#state;
    if (ttlMs === 0) return NOT_UNDERSTOOD;
    if (leases.count >= MAX_LEASES) return refused("tooManyLeases");
    leases.add(new Lease(index, owner, ttlMs, endAfter(elapsedMs, ttlMs)));
    return DONE;
  }

  #changeLease(
    id: number,
    now: Moment,
    principal: Principal | undefined,
    change: (lease: Lease) => void,
  ): Uint8Array {
    const lease = this.#state.leases.get(id);
    if (lease === undefined || lease.isOver(now)) return refused("noSuchLease");
    const isAllowed = principal === undefined || principal.isAdmin || principal.name === lease.owner;
    if (!isAllowed) return refused("notLeaseOwner");
    change(lease);
    return DONE;
  }

  query(question: Uint8Array): Iterable<Uint8Array> {
    if (isKey(question)) {
      const value = this.get(KEY.read(new ByteReader(question)));
      return value === undefined ? [] : [value];
    }
    const { data, read: readRanges, spaces } = STORE_QUESTIONS;
    if (question[0] === NO_PUT) {
      if (question[1] === data.number && question.length === 2) return this.packedPairs();
      if (question[1] === readRanges.number) {
        return answersToRead(read(READ, question), () => this.#state);
      }
      if (question[1] === spaces.number && question.length === 2) return answersToSpaces(() => this.#state);
    }
    throw new RangeError(
      "the question is neither a key with its length in front, nor one that the store knows",
    );
  }

  /** The same as {@linkcode KeyValueMachine.pairs}, each as a PAIR of packraft, and with pauses. */
  *packedPairs(): Generator<Uint8Array> {
    for (const pair of this.#captureNative()) {
      yield pair === undefined ? PAUSE : this.#copies.copy(pair.bytes);
    }
  }

  /** No part of the generator, whose variables would keep the other spaces after a snapshot has replaced them. */
  #captureNative(): ReturnType<typeof withPauses> {
    return withPauses(this.#state.spaces.native.pairs.capture(), this.#state.now);
  }

  /** A copy of the value. Later writes do not change it. */
  get(key: Uint8Array): Uint8Array | undefined {
    const value = this.view(key);
    return value === undefined ? undefined : this.#copies.copy(value);
  }

  /** These keys will be read next. {@linkcode KeyValueMachine.prepare} does the same for puts. */
  prepareKeys(keys: readonly Uint8Array[]): void {
    this.#state.spaces.native.pairs.prepareKeys(keys);
  }

  /** The value of a key without a copy. Valid until the next write. */
  view(key: Uint8Array): Uint8Array | undefined {
    return this.#state.spaces.native.pairs.get(key, this.#state.now);
  }

  /**
   * All pairs of the native space in key order, as they are when the first is taken. Later writes do not change the
   * result. If you stop before the end, return from the generator, so that the store can free the old values.
   */
  *pairs(): Generator<Pair> {
    for (const pair of this.packedPairs()) if (pair !== PAUSE) yield partsOfPair(pair);
  }

  capture(): Generator<Uint8Array> {
    return pagesOf(this.#state);
  }

  subscribe(question: Uint8Array, changed: () => void): Subscription {
    const { watch } = STORE_QUESTIONS;
    if (question[0] === NO_PUT && question[1] === watch.number) {
      return this.#watches.subscribe(read(watch.schema, question), changed);
    }
    throw new RangeError("the question is not one for a watch");
  }

  restore(pages: Iterable<Uint8Array>, lastApplied = 0): void {
    this.#state.spaces.discardAll();
    this.#state = new KeyValueState(this.#state.hashSeed, this.#watches, this.#oldData);
    loadPages(pages, this.#state);
    this.#watches.restart(this.versionAt(lastApplied));
  }
}

/** Decodes what follows the two bytes that name the kind of a command or question. @throws PackraftError */
function read<T>(schema: Schema<T>, bytes: Uint8Array): T {
  const reader = new ByteReader(bytes, 2);
  const value = schema.read(reader);
  if (reader.remaining === 0) return value;
  throw new PackraftError("trailingBytes", `there are ${reader.remaining} B too many`);
}

type DeleteSome = TypeOf<typeof STORE_COMMANDS.deleteSome.schema>;

/**
 * Which commands this version of the store understands, and which feature level each needs. A leader asks before it logs
 * one. What this version would leave undone, a later one may carry out: on another node, or when it repeats the log.
 *
 * So a command is read to its last byte. A later version may bring a new kind of mutation, or a new field at the end.
 *
 * The feature level that a command needs; `Infinity` if this version does not understand all of it.
 */
export function levelOfCommand(command: Uint8Array): number {
  if (command[0] !== NO_PUT) return isPair(command) ? FIRST_VERSION : UNKNOWN;
  const name = NAMES.get(command[1] ?? -1);
  try {
    return name === undefined ? UNKNOWN : levelOfFields(name, new ByteReader(command, 2));
  } catch (error) {
    if (error instanceof PackraftError) return UNKNOWN;
    throw error;
  }
}

function levelOfFields<Name extends keyof StoreCommands>(name: Name, reader: ByteReader): number {
  const commands: Numbered<StoreCommands> = STORE_COMMANDS;
  const fields = commands[name].schema.read(reader);
  return reader.remaining === 0 ? LEVELS[name](fields) : UNKNOWN;
}

// The results of commands, as the bytes that are kept for retries.

function resultOf(result: Partial<AtomicResult>): Uint8Array {
  const writer = new ByteWriter(16);
  ATOMIC_RESULT.write(writer, { ...NOTHING_TO_SAY, ...result });
  return writer.finish();
}

function refused(refusal: Refusal, mutation = 0): Uint8Array {
  return resultOf({ status: "refused", refusal, mutation });
}
