/**
 * Limits the frames of watches that have not left (decision 0064).
 *
 * Deno takes 64 KiB of each watch whether its client reads or not, and does not tell which watch has stalled. But for a
 * whole connection we know what its watches have handed over, and what has left. The difference counts.
 *
 * Nobody knows how long a frame is before it is made, so until then it counts as a long one. When the room is full, each
 * connection makes one frame at a time, after the one before has left. So a client that reads all its watches is never
 * stopped, and nobody has to be closed.
 *
 * @module
 */
import type { Outflow } from "../http/mod.ts";

/** Deno takes this much of a stream at once in any case. Longer frames also count among the long answers. */
export const SHORT_FRAME_BYTES = 64 * 1024;

/** The way out for the frames of one watch. */
export interface Outlet {
  /** Whether the next frame may be made. If not, the watch is woken when it may. */
  mayMake(): boolean;
  /** Says that so many bytes go to Deno, or none. That ends the leave to make a frame. */
  handOver(byteCount: number): void;
  /** Deno has let go of the watch. */
  close(): void;
}

/** HTTP/1.1 has one watch on a connection, so the number of connections is the limit. */
const FREE_OUTLET: Outlet = { mayMake: () => true, handOver() {}, close() {} };

interface Watch {
  readonly wake: () => void;
  handedBytes: number;
}

/** The watches of one connection. */
interface Account {
  readonly outflow: Outflow;
  readonly making: Set<Watch>;
  readonly waiting: Set<Watch>;
  handedBytes: number;
  countedBytes: number;
}

export class FrameRoom {
  readonly limitBytes: number;
  readonly #accounts = new WeakMap<Outflow, Account>();
  /** The accounts in which a watch waits. */
  readonly #waiting = new Set<Account>();
  #bytes = 0;

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
  }

  /** What counts now. */
  get bytes(): number {
    return this.#bytes;
  }

  outletOn(outflow: Outflow | undefined, wake: () => void): Outlet {
    if (outflow === undefined) return FREE_OUTLET;
    const account = this.#accountOf(outflow);
    const watch = { wake, handedBytes: 0 };
    const handOver = (byteCount: number) => {
      watch.handedBytes += byteCount;
      account.handedBytes += byteCount;
      account.making.delete(watch);
      this.#changed(account);
    };
    return {
      mayMake: () => {
        if (account.making.has(watch)) return true;
        account.waiting.add(watch);
        this.#letIn(account);
        return account.making.has(watch);
      },
      handOver,
      close() {
        account.waiting.delete(watch);
        handOver(-watch.handedBytes);
      },
    };
  }

  get #isFull(): boolean {
    return this.#bytes + SHORT_FRAME_BYTES > this.limitBytes;
  }

  #accountOf(outflow: Outflow): Account {
    const known = this.#accounts.get(outflow);
    if (known !== undefined) return known;
    const account: Account = {
      outflow,
      making: new Set(),
      waiting: new Set(),
      handedBytes: 0,
      countedBytes: 0,
    };
    this.#accounts.set(outflow, account);
    outflow.onTaken = () => this.#changed(account);
    return account;
  }

  #changed(account: Account): void {
    this.#count(account);
    this.#letIn(account);
    for (const other of this.#waiting) {
      if (this.#isFull) return;
      this.#letIn(other);
    }
  }

  #count(account: Account): void {
    // Other answers of the connection may have left in part. They have limits of their own.
    const unsentBytes = Math.max(0, account.handedBytes - account.outflow.takenBytes);
    const bytes = unsentBytes + account.making.size * SHORT_FRAME_BYTES;
    this.#bytes += bytes - account.countedBytes;
    account.countedBytes = bytes;
  }

  #letIn(account: Account): void {
    for (const watch of account.waiting) {
      if (this.#isFull && account.countedBytes >= SHORT_FRAME_BYTES) return void this.#waiting.add(account);
      account.waiting.delete(watch);
      account.making.add(watch);
      this.#count(account);
      watch.wake();
    }
    this.#waiting.delete(account);
  }
}
