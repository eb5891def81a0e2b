/**
 * Limits the frames of watches that have not left (docs/internals/design/http.md).
 *
 * Deno takes 64 KiB of each watch whether its client reads or not, and does not tell which watch has stalled. But for a
 * whole connection we know what its watches have handed over, and what has left. The difference counts.
 *
 * Nobody knows how long a frame is before it is made, so until then it counts as a long one. When the room is full, each
 * connection makes one frame at a time, after the one before has left. So a client that reads all its watches goes on.
 *
 * But one watch that is not read then stops the others on its connection. So if a watch waits in vain, the stalled
 * connections that hold most are closed. Their clients begin their watches anew when they read on.
 *
 * A client also has a limit, the window of its connection. Frames leave a reserve of it free. Else a loop that writes
 * between two frames would wait for ever: its answer would stand behind frames that it reads only afterwards.
 *
 * @module
 */
import type { ClientLine, Outflow } from "../exchange.ts";
import type { Clock } from "../kv_connect/clock.ts";

/** Deno takes this much of a stream at once in any case. Longer frames also count among the long answers. */
export const SHORT_FRAME_BYTES = 64 * 1024;

/** Closing frees this part of the room, so that all who wait get a turn. */
const FREED_PART = 1 / 4;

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
  readonly line: ClientLine;
  readonly outflow: Outflow;
  readonly making: Set<Watch>;
  readonly waiting: Set<Watch>;
  handedBytes: number;
  countedBytes: number;
  /** Whether it could make a frame since the last sweep. */
  hasMoved: boolean;
  /** What had not left at the last sweep, and what was handed over since. */
  dueBytes: number;
}

export interface FrameRoomOptions {
  readonly limitBytes: number;
  readonly clock: Pick<Clock, "after">;
  /** For how long a connection makes no frame, and takes none, before it counts as stalled. */
  readonly frameTimeoutMs: number;
  /** False for a connection whose client may still wait for the answer to a write. */
  readonly mayClose: (line: ClientLine) => boolean;
}

export class FrameRoom {
  readonly limitBytes: number;
  readonly #options: FrameRoomOptions;
  readonly #accounts = new WeakMap<ClientLine, Account>();
  /** The accounts that count, and those in which a watch waits for room, in the order of their turns. */
  readonly #holding = new Set<Account>();
  readonly #waiting = new Set<Account>();
  #bytes = 0;
  #cancelSweep: (() => void) | undefined;

  constructor(options: FrameRoomOptions) {
    this.limitBytes = options.limitBytes;
    this.#options = options;
  }

  /** What counts now. */
  get bytes(): number {
    return this.#bytes;
  }

  outletOn(line: ClientLine, wake: () => void): Outlet {
    if (line.outflow === undefined) return FREE_OUTLET;
    const account = this.#accountOf(line, line.outflow);
    const watch = { wake, handedBytes: 0 };
    const handOver = (byteCount: number) => {
      watch.handedBytes += byteCount;
      account.handedBytes += byteCount;
      account.dueBytes += Math.max(0, byteCount);
      account.making.delete(watch);
      this.#changed(account);
    };
    return {
      mayMake: () => {
        if (account.making.has(watch)) return true;
        account.waiting.add(watch);
        this.#changed(account);
        return account.making.has(watch);
      },
      handOver,
      close() {
        account.waiting.delete(watch);
        handOver(-watch.handedBytes);
      },
    };
  }

  close(): void {
    this.#cancelSweep?.();
  }

  get #isFull(): boolean {
    return this.#bytes + SHORT_FRAME_BYTES > this.limitBytes;
  }

  #accountOf(line: ClientLine, outflow: Outflow): Account {
    const known = this.#accounts.get(line);
    if (known !== undefined) return known;
    const [making, waiting] = [new Set<Watch>(), new Set<Watch>()];
    const account = {
      line,
      outflow,
      making,
      waiting,
      handedBytes: 0,
      countedBytes: 0,
      hasMoved: true,
      dueBytes: 0,
    };
    this.#accounts.set(line, account);
    outflow.onTaken = () => this.#changed(account);
    return account;
  }

  #changed(account: Account): void {
    this.#count(account);
    this.#lineUp(account);
    if (this.#waiting.has(account) && account.countedBytes < SHORT_FRAME_BYTES) this.#letOneIn(account);
    // One of each connection in turn. Else one that never reads would take all room that becomes free.
    for (const next of this.#waiting) {
      if (this.#isFull) return this.#sweepLater();
      this.#letOneIn(next);
    }
  }

  /** One that waits for its own client does not wait for room, and nobody is closed for it. */
  #lineUp(account: Account): void {
    if (account.waiting.size > 0 && account.countedBytes < account.outflow.spareBytes) {
      this.#waiting.add(account);
    } else this.#waiting.delete(account);
  }

  #count(account: Account): void {
    const bytes = unsentBytesOf(account) + account.making.size * SHORT_FRAME_BYTES;
    this.#bytes += bytes - account.countedBytes;
    account.countedBytes = bytes;
    if (bytes > 0) this.#holding.add(account);
    else this.#holding.delete(account);
  }

  #letOneIn(account: Account): void {
    const [watch] = account.waiting;
    if (watch === undefined) return;
    account.waiting.delete(watch);
    account.making.add(watch);
    account.hasMoved = true;
    this.#count(account);
    this.#waiting.delete(account);
    this.#lineUp(account);
    watch.wake();
  }

  #sweepLater(): void {
    this.#cancelSweep ??= this.#options.clock.after(this.#options.frameTimeoutMs, () => {
      this.#cancelSweep = undefined;
      if (this.#waiting.values().some(({ hasMoved }) => !hasMoved)) this.#closeStalled();
      for (const account of this.#holding) {
        account.hasMoved = false;
        account.dueBytes = unsentBytesOf(account);
      }
      if (this.#waiting.size > 0) this.#sweepLater();
    });
  }

  #closeStalled(): void {
    const { frameTimeoutMs, mayClose } = this.#options;
    const stalled = [...this.#holding]
      .filter((one) => isStalled(one) && mayClose(one.line))
      .sort((one, other) => other.countedBytes - one.countedBytes);
    // Their bytes stop counting a moment later, when Deno has let go of their watches.
    let wantedBytes = this.limitBytes * FREED_PART;
    for (const { line, countedBytes } of stalled) {
      if (wantedBytes <= 0) return;
      wantedBytes -= countedBytes;
      line.closeAsStalled(
        `has left ${countedBytes} B of its watches unread while a watch waited for ${
          frameTimeoutMs / 1_000
        } s (limits.frame_timeout_ms)`,
      );
    }
  }
}

/** A slow client may get no turn while it reads what it has. Less than a frame may be the pings beside a paused watch. */
function isStalled(account: Account): boolean {
  const unsentBytes = unsentBytesOf(account);
  const leftBytes = account.dueBytes - unsentBytes;
  return !account.hasMoved && unsentBytes >= SHORT_FRAME_BYTES && leftBytes < SHORT_FRAME_BYTES;
}

/** Other answers of the connection may have left in part. They have limits of their own. */
function unsentBytesOf({ handedBytes, outflow }: Account): number {
  return Math.max(0, handedBytes - outflow.takenBytes);
}
