/**
 * Groups and priorities: which ready message starts next.
 *
 * A **subqueue** has the messages of one group, or the messages without a group that share a priority other
 * than 0. Its "member" keys put its messages in order. If its next message can start, it also has a "turn"
 * key, and turns sort by that message's priority and then by when they were given out. A claim takes the
 * first turn, and the subqueue gets a new one at the back. No operation therefore looks at a message that it
 * does not move, however many wait in a blocked group.
 *
 * The other messages need none of these keys. They share one turn, which is stored with the totals.
 *
 * An admin can delete any range of the queue database, so nothing here may throw or loop if a key is missing.
 *
 * @module
 */
import {
  bool,
  ByteReader,
  type Deliveries,
  type GroupReport,
  type KeyValue,
  MAX_PRIORITY,
  MESSAGE_ID,
  type MessageControls,
  type MessageId,
  nextKey,
  record,
  SUSPECT_LAPSES,
  type TypeOf,
  varint,
} from "../../../packraft/mod.ts";
import {
  decodeTupleKey,
  encodeSubqueueName,
  type MessageLocation,
  QueueKeys,
  type QueueState,
  type Sliced,
} from "../../encodings/mod.ts";
import type { QueueEntries } from "./entries.ts";
import type { QueueLimits } from "./limits.ts";
import { SUBQUEUE_TOTALS, type SubqueueTotals } from "./usage.ts";
import type { Wakeups } from "./wakeups.ts";

/** The rank of priority 0. */
const DEFAULT_RANK = MAX_PRIORITY;
/** How many subqueues a change of `groupConcurrency` visits between pauses. */
const SWEEP_BATCH_SIZE = 128;

/** The value of a "member" key: what a subqueue's turn depends on, if this is its next message. */
const MEMBER = record({ rank: varint, isSuspect: bool });
/** The value of a "subqueue" key, which exists while the subqueue has messages. */
const SUBQUEUE = record({
  ready: varint,
  delayed: varint,
  claimed: varint,
  failed: varint,
  /** The delayed messages that have been ready before, and so are ahead of the ready ones. */
  retrying: varint,
  lastSequence: varint,
  /** The parts of its "turn" key. `turn` is 0 if it has none. */
  turn: varint,
  rank: varint,
  isSuspect: bool,
});
type Subqueue = TypeOf<typeof SUBQUEUE>;
type Mutable<T> = { -readonly [Name in keyof T]: T[Name] };

interface Move {
  readonly id: MessageId;
  /** Undefined for a new message. */
  readonly from: QueueState | undefined;
  /** Undefined for a message that is deleted. */
  readonly to: QueueState | undefined;
  /** Whether the message goes to the back of its subqueue. */
  readonly joins: boolean;
  readonly isSuspect: boolean;
}

const EMPTY_SUBQUEUE: Subqueue = {
  ready: 0,
  delayed: 0,
  claimed: 0,
  failed: 0,
  retrying: 0,
  lastSequence: 0,
  turn: 0,
  rank: 0,
  isSuspect: false,
};

export function isSubqueued(controls: MessageControls | undefined): boolean {
  return controls !== undefined && (controls.group.length > 0 || controls.rank !== DEFAULT_RANK);
}

/** Whether a message is suspected of crashing its consumers. */
export function isSuspect({ lapsedClaims }: Deliveries): boolean {
  return lapsedClaims.length >= SUSPECT_LAPSES;
}

/** The subqueues of one queue, for the duration of a command. */
export class Subqueues {
  readonly #entries: QueueEntries;
  readonly #limits: QueueLimits;
  readonly #wakeups: Wakeups;
  #totals: Mutable<SubqueueTotals> | undefined;
  #hasChanged = false;

  constructor(entries: QueueEntries, limits: QueueLimits, wakeups: Wakeups) {
    this.#entries = entries;
    this.#limits = limits;
    this.#wakeups = wakeups;
  }

  get totals(): SubqueueTotals {
    return this.#totals ??= this.#entries.read(this.#entries.keys.single("subqueues"), SUBQUEUE_TOTALS) ??
      { count: 0, lastTurn: 0, ordinaryTurn: 0, waiting: 0, blockedGroups: 0 };
  }

  get #changedTotals(): Mutable<SubqueueTotals> {
    this.#hasChanged = true;
    return this.totals;
  }

  get #hasAny(): boolean {
    return this.#entries.hasControls && this.totals.count > 0;
  }

  /** Writes the totals, once for all that a command has changed. */
  saveTotals(): void {
    if (!this.#hasChanged) return;
    const key = this.#entries.keys.single("subqueues");
    if (this.totals.count > 0) this.#entries.write(key, SUBQUEUE_TOTALS, this.totals);
    else this.#entries.delete(key);
  }

  /** Records that a message changes its state, and returns its controls with their new `sequence`. */
  move(controls: MessageControls, { id, from, to, joins, isSuspect }: Move): MessageControls {
    if (from === "claimed" && to === "claimed") return controls;
    const entries = this.#entries;
    const name = encodeSubqueueName(controls);
    const key = entries.keys.subqueue(name);
    const old = entries.read(key, SUBQUEUE) ?? EMPTY_SUBQUEUE;
    const next: Mutable<Subqueue> = { ...old };
    if (from !== undefined) {
      entries.delete(entries.keys.member(name, from, controls.sequence, id));
      countMember(next, from, controls.sequence, -1);
    }
    if (joins) controls = { ...controls, sequence: ++next.lastSequence };
    if (to !== undefined) {
      const member = { rank: controls.rank, isSuspect };
      entries.write(entries.keys.member(name, to, controls.sequence, id), MEMBER, member);
      countMember(next, to, controls.sequence, 1);
    }
    const limit = this.#findLimit(controls);
    // A message that joins at the back leaves the turn as it is, unless it is the only one that is ready.
    if (!joins || old.ready === 0 || from === "ready") this.#updateTurn(name, next, limit, to === "claimed");
    this.#save(key, old, limit, next, limit);
    return controls;
  }

  /** Whether a message's group lets one more of its messages be claimed. */
  hasCapacity(controls: MessageControls | undefined): boolean {
    if (controls === undefined || controls.group.length === 0) return true;
    const key = this.#entries.keys.subqueue(encodeSubqueueName(controls));
    return (this.#entries.read(key, SUBQUEUE)?.claimed ?? 0) < this.#limits.groupConcurrency;
  }

  /**
   * Called before a message that is in no subqueue becomes ready. The first such message takes a new turn.
   */
  beforeOrdinaryReady(): void {
    if (this.#hasAny && !this.#entries.hasAny(this.#entries.keys.range("ordinary"))) this.#endOrdinaryTurn();
  }

  #endOrdinaryTurn(): void {
    const totals = this.#changedTotals;
    totals.ordinaryTurn = ++totals.lastTurn;
  }

  /**
   * Returns up to `limit` messages in the order in which they start. The caller must claim each before it
   * takes the next.
   *
   * @param others the first messages of this kind that are in no subqueue
   */
  takeTurns(
    kind: "ordinary" | "suspect",
    others: readonly MessageLocation[],
    limit: number,
    find: (id: MessageId) => MessageLocation | undefined,
  ): Iterable<MessageLocation> {
    return this.#hasAny ? this.#takeTurns(kind, others, limit, find) : others;
  }

  *#takeTurns(
    kind: "ordinary" | "suspect",
    others: readonly MessageLocation[],
    limit: number,
    find: (id: MessageId) => MessageLocation | undefined,
  ): Generator<MessageLocation> {
    const entries = this.#entries;
    const turns = entries.keys.range(`${kind}Turn`);
    for (let count = 0, otherCount = 0; count < limit;) {
      const [first] = entries.first(turns, 1);
      const other = others[otherCount];
      if (other !== undefined && (first === undefined || this.#isAfterOrdinary(first))) {
        yield other;
        this.#endOrdinaryTurn();
        otherCount++;
        count++;
        continue;
      }
      if (first === undefined) return;
      const location = find(MESSAGE_ID.read(new ByteReader(first.value)));
      if (location?.section !== "subqueued") entries.delete(first.key);
      else {
        yield location;
        count++;
      }
    }
  }

  #isAfterOrdinary({ key }: KeyValue): boolean {
    const { rank, turn } = QueueKeys.parseTurn(key);
    return (rank - DEFAULT_RANK || turn - this.totals.ordinaryTurn) > 0;
  }

  /** Brings every group's turn in line with a new `groupConcurrency`. */
  *applyGroupConcurrency(oldLimit: number): Sliced {
    const entries = this.#entries;
    const limit = this.#limits.groupConcurrency;
    let { from, before } = entries.keys.range("subqueue");
    while (limit !== oldLimit) {
      const batch = entries.first({ from, before }, SWEEP_BATCH_SIZE).map(({ key, value }) => (
        { key: key.slice(), old: SUBQUEUE.read(new ByteReader(value)) }
      ));
      if (batch.length === 0) return;
      for (const { key, old } of batch) {
        from = nextKey(key);
        const name = entries.keys.parseSubqueueName(key);
        if (parseGroup(name) === undefined) continue;
        const next = { ...old };
        const hasTurn = countStartable(old, limit) > 0;
        if (hasTurn !== old.turn > 0) this.#updateTurn(name, next, limit, false);
        this.#save(key, old, oldLimit, next, limit);
      }
      yield;
    }
  }

  #findLimit({ group }: MessageControls): number {
    return group.length > 0 ? this.#limits.groupConcurrency : Infinity;
  }

  /**
   * Gives a subqueue a turn for its next message, or takes its turn away if no message can start.
   *
   * @param isUsed whether the subqueue has just used its turn, so that the next one is at the back
   */
  #updateTurn(name: Uint8Array, subqueue: Mutable<Subqueue>, limit: number, isUsed: boolean): void {
    const entries = this.#entries;
    const { keys } = entries;
    if (subqueue.turn > 0) entries.delete(keys.turn(subqueue.isSuspect, subqueue.rank, subqueue.turn));
    const [head] = countStartable(subqueue, limit) > 0 ? entries.first(keys.members(name, "ready"), 1) : [];
    if (head === undefined) return void (subqueue.turn = 0);
    const id = QueueKeys.parseId(head.key);
    const { rank, isSuspect } = MEMBER.read(new ByteReader(head.value));
    if (subqueue.turn === 0 || isUsed) subqueue.turn = ++this.#changedTotals.lastTurn;
    subqueue.rank = rank;
    subqueue.isSuspect = isSuspect;
    entries.write(keys.turn(isSuspect, rank, subqueue.turn), MESSAGE_ID, id);
  }

  /** Writes a subqueue that has changed, updates the totals, and wakes consumers for what can now start. */
  #save(key: Uint8Array, old: Subqueue, oldLimit: number, next: Subqueue, limit: number): void {
    const totals = this.#changedTotals;
    const [oldStartable, startable] = [countStartable(old, oldLimit), countStartable(next, limit)];
    const exists = countMembers(next) > 0;
    totals.count = Math.max(0, totals.count + Number(exists) - Number(old !== EMPTY_SUBQUEUE));
    totals.waiting = Math.max(0, totals.waiting + next.ready - startable - (old.ready - oldStartable));
    totals.blockedGroups = Math.max(
      0,
      totals.blockedGroups + Number(isBlocked(next, limit)) - Number(isBlocked(old, oldLimit)),
    );
    if (!exists) this.#entries.delete(key);
    else if (limit === oldLimit || next.turn !== old.turn) this.#entries.write(key, SUBQUEUE, next);
    // No other message of a subqueue starts while a suspect is next.
    const wasSuspectNext = old.turn > 0 && old.isSuspect;
    if (next.turn > 0 && next.isSuspect) {
      this.#wakeups.onStartable(wasSuspectNext && next.turn === old.turn ? 0 : Infinity);
    } else this.#wakeups.onStartable(Math.max(0, startable - (wasSuspectNext ? 0 : oldStartable)));
  }
}

/** Decodes a "subqueue" entry. Returns undefined if the subqueue is not a group. */
export function reportGroup(
  keys: QueueKeys,
  { key, value }: KeyValue,
  limit: number,
): GroupReport | undefined {
  const group = parseGroup(keys.parseSubqueueName(key));
  const subqueue = SUBQUEUE.read(new ByteReader(value));
  const { ready, delayed, claimed, failed } = subqueue;
  return group && { group, ready, delayed, claimed, failed, isBlocked: isBlocked(subqueue, limit) };
}

export function countMembers({ ready, delayed, claimed, failed }: Pick<Subqueue, QueueState>): number {
  return ready + delayed + claimed + failed;
}

function parseGroup(name: Uint8Array): Uint8Array | undefined {
  const [part] = decodeTupleKey(name);
  return part instanceof Uint8Array ? part : undefined;
}

function countMember(subqueue: Mutable<Subqueue>, state: QueueState, sequence: number, sign: 1 | -1): void {
  subqueue[state] = Math.max(0, subqueue[state] + sign);
  if (state === "delayed" && sequence > 0) subqueue.retrying = Math.max(0, subqueue.retrying + sign);
}

/**
 * How many of a subqueue's ready messages can start. With a limit of 1, a message that has started holds its
 * group until it is completed or cancelled.
 */
function countStartable({ ready, claimed, retrying, failed }: Subqueue, limit: number): number {
  const holders = limit === 1 ? claimed + retrying + failed : claimed;
  return Math.max(0, Math.min(ready, limit - holders));
}

function isBlocked({ failed }: Subqueue, limit: number): boolean {
  return limit === 1 && failed > 0;
}
