/**
 * The session of one client id. It numbers the writes, and limits how many are under way: the cluster must still hold
 * the result of each write that may be sent again.
 *
 * The cluster keeps the last 1,024 results of a client. It forgets the result of a write when it applies one that is
 * 1,024 later, and the client does not begin that one before the first is over. So the limit is 1,024: one more would
 * be too many.
 *
 * @module
 */
import { type LineClock, type WaitingWrite, WriteLine } from "./write_queue.ts";

/** How far the newest write may be ahead of the last one that is over together with all before it. */
const MAX_SPAN = 1_024;
/** Only urgent writes begin while so much is under way. Behind a thousand long values, a renewal would come too late. */
const MAX_BYTES = 16 * 1024 * 1024;

/** The fields with which a write takes effect once, however often it is sent. */
export interface WriteSession {
  readonly clientId: Uint8Array;
  readonly sequence: number;
  readonly answeredUpTo: number;
}

/** A write as its session sees it. `begin` is called once, even after `expire`. */
export interface SessionWrite extends WaitingWrite {
  readonly sizeBytes: number;
  begin(session: WriteSession): void;
}

export class WriteWindow {
  readonly #clientId: Uint8Array;
  readonly #maxSpan: number;
  readonly #line: WriteLine<SessionWrite>;
  readonly #endedOutOfOrder = new Set<number>();
  #nextSequence = 1;
  #bytesUnderWay = 0;
  #isStarting = false;
  #endedUpTo = 0;
  #isKnownToCluster = false;

  /** @param maxSpan how many results of one client the cluster keeps */
  constructor(clientId: Uint8Array, clock: LineClock, maxSpan = MAX_SPAN) {
    this.#line = new WriteLine(clock);
    this.#clientId = clientId;
    this.#maxSpan = maxSpan;
  }

  /** Begins a write at once, or when there is room. The order of the calls is kept, but urgent writes go first. */
  add(write: SessionWrite): void {
    if (this.#line.isEmpty && this.#hasRoomFor(write)) return write.begin(this.#take(write));
    this.#line.push(write);
    this.#beginWaiting();
  }

  /**
   * Says that a write is over: its caller will not send it again.
   *
   * @param isAcknowledged whether the cluster answered that the write was done
   * @param sizeBytes what it had when it began
   */
  end(sequence: number, isAcknowledged: boolean, sizeBytes = 0): void {
    this.#bytesUnderWay -= sizeBytes;
    this.#isKnownToCluster ||= isAcknowledged;
    if (sequence === this.#endedUpTo + 1) this.#endedUpTo = sequence;
    else this.#endedOutOfOrder.add(sequence);
    while (this.#endedOutOfOrder.size > 0 && this.#endedOutOfOrder.delete(this.#endedUpTo + 1)) {
      this.#endedUpTo++;
    }
    this.#beginWaiting();
  }

  #beginWaiting(): void {
    // A write that ends as soon as it begins calls this again. The loop that began it then goes on: a deeper call for
    // each of many such writes would overflow the stack.
    if (this.#isStarting) return;
    this.#isStarting = true;
    for (let next = this.#line.first; next && this.#hasRoomFor(next); next = this.#line.first) {
      this.#line.shift();
      next.begin(this.#take(next));
    }
    this.#isStarting = false;
  }

  #hasRoomFor(write: SessionWrite): boolean {
    return this.#nextSequence - this.#endedUpTo <= this.#maxSpan &&
      (this.#bytesUnderWay < MAX_BYTES || write.urgent);
  }

  #take({ sizeBytes }: SessionWrite): WriteSession {
    this.#bytesUnderWay += sizeBytes;
    return {
      clientId: this.#clientId,
      sequence: this.#nextSequence++,
      // A client that claims to hold answers, and that the cluster does not know, counts as forgotten. So the client
      // claims nothing before its first write is done, even if it gave up earlier ones.
      answeredUpTo: this.#isKnownToCluster ? this.#endedUpTo : 0,
    };
  }
}
