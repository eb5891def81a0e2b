/**
 * Collects what is to be done while the server handles inputs, and hands it out as one {@linkcode Ready}.
 *
 * This file keeps the promise of durability. A message that promises something (a vote, an acknowledgement, a term)
 * goes through {@linkcode Outbox.promise}. It stays in here as long as anything that was decided before it is not
 * durable, and comes out only after `{kind: "persisted"}`. There is no other way out for it, so no caller can send it
 * early (bugs 1 and 5 of the originals: replies left before the write).
 *
 * @module
 */
import { lastIndexOf } from "./log/entry_span.ts";
import type {
  Accepted,
  ChunkToSend,
  ChunkToStore,
  Entry,
  HardState,
  NodeId,
  Outgoing,
  PeerMessage,
  Persist,
  RaftEvent,
  Ready,
  Refused,
  Transferred,
} from "./types.ts";

interface Promised {
  readonly outgoing: Outgoing;
  /** May leave when this persist is durable. */
  readonly sequence: number;
}

/** A batch of entries on its way to the disk: when it is there, the log is durable up to `upTo`. */
interface Writing {
  readonly sequence: number;
  readonly upTo: number;
}

export class Outbox {
  #messages: Outgoing[] = [];
  #promised: Promised[] = [];
  #hardState: HardState | undefined;
  #entries: Entry[] = [];
  /** The commit index that the disk has, or will have after the writes that were handed out. */
  #recordedCommit: number;
  #accepted: Accepted[] = [];
  #reads: number[] = [];
  #refused: Refused[] = [];
  #transferred: Transferred[] = [];
  #chunksToSend: ChunkToSend[] = [];
  #chunksToStore: ChunkToStore[] = [];
  #events: RaftEvent[] = [];
  #writing: Writing[] = [];
  #handedOut = 0;
  /** The last persist that was handed out with a hard state. */
  #hardStateSequence = 0;
  #durable = 0;

  /** @param recordedCommit the entries that the disk knows to be committed */
  constructor(recordedCommit: number) {
    this.#recordedCommit = recordedCommit;
  }

  get recordedCommit(): number {
    return this.#recordedCommit;
  }

  /** Whether more than acknowledgements of entries wait for the disk: a term, a vote, a snapshot. */
  get isWriteUrgent(): boolean {
    return this.#hardStateSequence > this.#durable ||
      this.#promised.some(({ outgoing }) => outgoing.message.type !== "AppendEntriesResponse");
  }

  /** A message that promises nothing: it may leave before anything is durable. */
  send(outgoing: Outgoing): void {
    this.#messages.push(outgoing);
  }

  /** A message that must not leave before all that was decided up to now is durable. */
  promise(outgoing: Outgoing): void {
    this.#sendWhenDurable(outgoing, this.#hasUnwritten() ? this.#handedOut + 1 : this.#handedOut);
  }

  /**
   * A message that promises the present term and vote, and of the log only what is durable already. It does not wait
   * for entries: a follower whose disk is slow or full still says that it follows.
   */
  promiseTerm(outgoing: Outgoing): void {
    this.#sendWhenDurable(
      outgoing,
      this.#hardState === undefined ? this.#hardStateSequence : this.#handedOut + 1,
    );
  }

  #sendWhenDurable(outgoing: Outgoing, sequence: number): void {
    if (sequence <= this.#durable) this.#messages.push(outgoing);
    else this.#promised.push({ outgoing, sequence });
  }

  /** The hard state has changed. */
  persistHardState(hardState: HardState): void {
    this.#hardState = hardState;
  }

  /** The log has a new entry at its end. */
  persistEntry(entry: Entry): void {
    this.#entries.push(entry);
  }

  /**
   * The entries after `after` are gone from the log, and others follow in their place. Writes of them that are under
   * way belong to a past log. Their terms would not show that, for a later leader can bring the same entries back.
   */
  truncateAfter(after: number): void {
    this.#entries = this.#entries.filter((waiting) => waiting.index <= after);
    this.#writing = this.#writing.map(({ sequence, upTo }) => ({ sequence, upTo: Math.min(upTo, after) }));
  }

  /** A snapshot has taken the place of the whole log: nothing that is being written of it counts any more. */
  resetLog(): void {
    this.#entries = [];
    this.#writing = [];
  }

  sendChunk(chunk: ChunkToSend): void {
    this.#chunksToSend.push(chunk);
  }

  storeChunk(chunk: ChunkToStore): void {
    this.#chunksToStore.push(chunk);
  }

  accept(accepted: Accepted): void {
    this.#accepted.push(accepted);
  }

  answerRead(token: number): void {
    this.#reads.push(token);
  }

  refuse(refused: Refused): void {
    this.#refused.push(refused);
  }

  transferred(transferred: Transferred): void {
    this.#transferred.push(transferred);
  }

  tellIgnored(from: NodeId, type: PeerMessage["type"], reason: string): void {
    this.tell({ kind: "ignored", from, type, reason });
  }

  tell(event: RaftEvent): void {
    this.#events.push(event);
  }

  /**
   * All persists up to `sequence` are durable. Returns the messages that waited for it, in order, and the
   * index up to which these persists have made the log durable, 0 if they held no entries of it.
   */
  release(sequence: number): { messages: Outgoing[]; durableIndex: number } {
    // A report of a write that was never handed out would release messages that are not durable.
    this.#durable = Math.max(this.#durable, Math.min(sequence, this.#handedOut));
    const messages: Outgoing[] = [];
    const waiting: Promised[] = [];
    for (const promised of this.#promised) {
      if (promised.sequence <= this.#durable) messages.push(promised.outgoing);
      else waiting.push(promised);
    }
    this.#promised = waiting;
    let durableIndex = 0;
    const writing: Writing[] = [];
    for (const write of this.#writing) {
      if (write.sequence <= this.#durable) durableIndex = write.upTo;
      else writing.push(write);
    }
    this.#writing = writing;
    return { messages, durableIndex };
  }

  /**
   * Hands out all that was collected. Entries up to `commitIndex` are committed. That index goes in front of any other
   * write; with `isCommitDue` it is written even alone.
   */
  take(committed: readonly Entry[], commitIndex: number, isCommitDue: boolean): Ready {
    const ready: Ready = {
      messages: orNone(this.#messages),
      persist: this.#takePersist(commitIndex, isCommitDue),
      committed,
      accepted: orNone(this.#accepted),
      reads: orNone(this.#reads),
      refused: orNone(this.#refused),
      transferred: orNone(this.#transferred),
      chunksToSend: orNone(this.#chunksToSend),
      chunksToStore: orNone(this.#chunksToStore),
      events: orNone(this.#events),
    };
    if (this.#messages.length > 0) this.#messages = [];
    if (this.#accepted.length > 0) this.#accepted = [];
    if (this.#reads.length > 0) this.#reads = [];
    if (this.#refused.length > 0) this.#refused = [];
    if (this.#transferred.length > 0) this.#transferred = [];
    if (this.#chunksToSend.length > 0) this.#chunksToSend = [];
    if (this.#chunksToStore.length > 0) this.#chunksToStore = [];
    if (this.#events.length > 0) this.#events = [];
    return ready;
  }

  #hasUnwritten(): boolean {
    return this.#hardState !== undefined || this.#entries.length > 0;
  }

  #takePersist(commitIndex: number, isCommitDue: boolean): Persist | undefined {
    // This goes in front of the entries. After a power cut the new entries may be missing, and the ones that they
    // replace still there.
    const committed = Math.min(commitIndex, (this.#entries[0]?.index ?? Infinity) - 1);
    const isNews = committed > this.#recordedCommit;
    if (!this.#hasUnwritten() && !(isNews && isCommitDue)) return undefined;
    const sequence = ++this.#handedOut;
    const hardState = this.#hardState;
    const entries = this.#entries;
    const persist = isNews
      ? { sequence, hardState, entries, commitIndex: committed }
      : { sequence, hardState, entries };
    this.#recordedCommit = Math.max(this.#recordedCommit, committed);
    const last = this.#entries.at(-1);
    if (last !== undefined) this.#writing.push({ sequence, upTo: lastIndexOf(last) });
    if (this.#hardState !== undefined) this.#hardStateSequence = sequence;
    this.#hardState = undefined;
    this.#entries = [];
    return persist;
  }
}

/**
 * Most turns leave nearly all lists empty: one for all of them costs less than eight new ones each time. It is not
 * frozen, because walking a frozen list takes several times as long.
 */
const NONE: never[] = [];

function orNone<T>(list: T[]): T[] {
  return list.length === 0 ? NONE : list;
}
