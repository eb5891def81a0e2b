/**
 * Collects the server's outputs and returns them as one {@linkcode Ready}.
 *
 * Some messages must wait for the disk. If a server sent its vote and lost power before the fsync, it would
 * restart without a record of that vote, and could elect a second leader in the same term.
 *
 * The outbox rules this out. Votes, acknowledgements and terms go through
 * {@linkcode Outbox.sendAfterPersist}, which holds them until `{kind: "persisted"}` covers every earlier
 * state change. The caller never sees them sooner, so it cannot send them early (bugs 1 and 5 of the original
 * systems, which replied before writing).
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
  IgnoreCode,
  NodeId,
  Outgoing,
  PeerMessage,
  Persist,
  RaftEvent,
  Ready,
  Rejected,
  Transferred,
} from "./types.ts";

/**
 * The maximum number of messages that may wait for the disk. Further ones are dropped, like any lost message,
 * so that a hung disk costs bounded memory.
 */
const MAX_DEFERRED = 32_768;

interface DeferredMessage {
  readonly outgoing: Outgoing;
  /** The sequence number of the `Persist` that must be durable before the message is sent. */
  readonly sequence: number;
}

/** An in-flight write that will make the log durable up to `upTo`. */
interface PendingWrite {
  readonly sequence: number;
  readonly upTo: number;
}

export class Outbox {
  #messages: Outgoing[] = [];
  #deferred: DeferredMessage[] = [];
  #hardState: HardState | undefined;
  #entries: Entry[] = [];
  /** The commit index on disk once all issued writes complete. */
  #recordedCommit: number;
  #accepted: Accepted[] = [];
  #reads: number[] = [];
  #rejected: Rejected[] = [];
  #transferred: Transferred[] = [];
  #chunksToSend: ChunkToSend[] = [];
  #chunksToStore: ChunkToStore[] = [];
  #events: RaftEvent[] = [];
  #writing: PendingWrite[] = [];
  #issuedSequence = 0;
  /** The sequence number of the last issued `Persist` that included a hard state. */
  #hardStateSequence = 0;
  #durableSequence = 0;

  /** @param recordedCommit the commit index recovered from disk */
  constructor(recordedCommit: number) {
    this.#recordedCommit = recordedCommit;
  }

  get recordedCommit(): number {
    return this.#recordedCommit;
  }

  /** Whether a term, a vote or any message other than an AppendEntries response is waiting for the disk. */
  get isWriteUrgent(): boolean {
    return this.#hardStateSequence > this.#durableSequence ||
      this.#deferred.some(({ outgoing }) => outgoing.message.type !== "AppendEntriesResponse");
  }

  get isHardStateDurable(): boolean {
    return this.#hardState === undefined && this.#hardStateSequence <= this.#durableSequence;
  }

  /**
   * Drops the messages that are waiting for the disk. Called when the server starts to rejoin, because they
   * could otherwise be sent later in the name of its new incarnation.
   */
  dropDeferred(): void {
    this.#deferred = [];
  }

  /** Sends a message that does not depend on durable state. */
  send(outgoing: Outgoing): void {
    this.#messages.push(outgoing);
  }

  /** Sends a message once all state changes so far are durable. */
  sendAfterPersist(outgoing: Outgoing): void {
    this.#sendWhenDurable(outgoing, this.#hasUnwritten() ? this.#issuedSequence + 1 : this.#issuedSequence);
  }

  /**
   * Sends a message once the term and vote are durable. It may refer only to entries that are already
   * durable. This lets a follower with a slow or full disk keep responding to heartbeats.
   */
  sendAfterHardState(outgoing: Outgoing): void {
    this.#sendWhenDurable(
      outgoing,
      this.#hardState === undefined ? this.#hardStateSequence : this.#issuedSequence + 1,
    );
  }

  #sendWhenDurable(outgoing: Outgoing, sequence: number): void {
    if (sequence <= this.#durableSequence) {
      this.#messages.push(outgoing);
      return;
    }
    // Drop the previous deferred response if this one makes it redundant. Otherwise a server whose disk is
    // too full to persist a new term would accumulate a response for every heartbeat.
    const last = this.#deferred.at(-1);
    if (last?.sequence === sequence && supersedes(outgoing, last.outgoing)) this.#deferred.pop();
    if (this.#deferred.length < MAX_DEFERRED) this.#deferred.push({ outgoing, sequence });
  }

  persistHardState(hardState: HardState): void {
    this.#hardState = hardState;
  }

  persistEntry(entry: Entry): void {
    this.#entries.push(entry);
  }

  /**
   * Handles a truncation of the log after index `after`. Queued entries beyond it are dropped, and writes in
   * flight no longer advance the durable index beyond it. Comparing terms when a write completes would not be
   * enough, because a later leader can append the same entries again.
   */
  truncateAfter(after: number): void {
    this.#entries = this.#entries.filter((waiting) => waiting.index <= after);
    this.#writing = this.#writing.map(({ sequence, upTo }) => ({ sequence, upTo: Math.min(upTo, after) }));
  }

  /** Disregards all pending entry writes, because a snapshot has replaced the log. */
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

  releaseRead(token: number): void {
    this.#reads.push(token);
  }

  reject(rejected: Rejected): void {
    this.#rejected.push(rejected);
  }

  transferred(transferred: Transferred): void {
    this.#transferred.push(transferred);
  }

  emitIgnored(from: NodeId, type: PeerMessage["type"], code: IgnoreCode, reason: string): void {
    this.emit({ kind: "ignored", from, type, code, reason });
  }

  emit(event: RaftEvent): void {
    this.#events.push(event);
  }

  /**
   * Marks the persists up to `sequence` as durable. Returns the unblocked messages in order, and the new
   * durable index (0 if these persists had no entries).
   */
  release(sequence: number): { messages: Outgoing[]; durableIndex: number } {
    // Clamp, so that a sequence that was never issued cannot release messages early.
    this.#durableSequence = Math.max(this.#durableSequence, Math.min(sequence, this.#issuedSequence));
    const messages: Outgoing[] = [];
    const waiting: DeferredMessage[] = [];
    for (const deferred of this.#deferred) {
      if (deferred.sequence > this.#durableSequence) waiting.push(deferred);
      else if (supersedes(deferred.outgoing, messages.at(-1))) {
        // Send only the later of the two responses. They waited for different writes, but one fsync has
        // completed both.
        messages[messages.length - 1] = deferred.outgoing;
      } else messages.push(deferred.outgoing);
    }
    this.#deferred = waiting;
    let durableIndex = 0;
    const writing: PendingWrite[] = [];
    for (const write of this.#writing) {
      if (write.sequence <= this.#durableSequence) durableIndex = write.upTo;
      else writing.push(write);
    }
    this.#writing = writing;
    return { messages, durableIndex };
  }

  /**
   * Drains the outbox. The commit index is piggybacked on other writes, or written alone if `isCommitDue`.
   */
  take(committed: readonly Entry[], commitIndex: number, isCommitDue: boolean): Ready {
    const ready: Ready = {
      messages: orNone(this.#messages),
      persist: this.#takePersist(commitIndex, isCommitDue),
      committed,
      accepted: orNone(this.#accepted),
      reads: orNone(this.#reads),
      rejected: orNone(this.#rejected),
      transferred: orNone(this.#transferred),
      chunksToSend: orNone(this.#chunksToSend),
      chunksToStore: orNone(this.#chunksToStore),
      events: orNone(this.#events),
    };
    if (this.#messages.length > 0) this.#messages = [];
    if (this.#accepted.length > 0) this.#accepted = [];
    if (this.#reads.length > 0) this.#reads = [];
    if (this.#rejected.length > 0) this.#rejected = [];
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
    // Persist a commit index below this batch's first entry. The commit index is written first, so after a
    // power failure it could otherwise cover old, conflicting entries that this batch was about to replace.
    const committed = Math.min(commitIndex, (this.#entries[0]?.index ?? Infinity) - 1);
    const isNew = committed > this.#recordedCommit;
    if (!this.#hasUnwritten() && !(isNew && isCommitDue)) return undefined;
    const sequence = ++this.#issuedSequence;
    const hardState = this.#hardState;
    const entries = this.#entries;
    const persist = isNew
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
 * Whether an outgoing AppendEntries response makes `previous` redundant, so that only the newer one needs to
 * be sent. Thousands of responses can accumulate behind a slow or full disk.
 */
function supersedes({ to, message }: Outgoing, previous: Outgoing | undefined): boolean {
  if (message.type !== "AppendEntriesResponse" || previous?.message.type !== message.type) return false;
  const { success, requestTerm, matchIndex, prevLogIndex, readRound } = previous.message;
  if (to !== previous.to || message.requestTerm !== requestTerm || message.success !== success) return false;
  if (message.readRound < readRound) return false;
  return success ? message.matchIndex >= matchIndex : message.prevLogIndex === prevLogIndex;
}

/**
 * A shared empty list, since most lists in a Ready are empty. Not frozen, because iterating a frozen array is
 * several times slower.
 */
const NONE: never[] = [];

function orNone<T>(list: T[]): T[] {
  return list.length === 0 ? NONE : list;
}
