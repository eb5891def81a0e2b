/**
 * The simulated network between nodes and clients. It drops, duplicates, delays and reorders messages. A link
 * can be cut in either direction or temporarily clogged.
 *
 * @module
 */
import type { EventQueue } from "./event_queue.ts";
import type { Random } from "./random.ts";

/** Per-message delays and fault probabilities (0 to 1). */
export interface NetworkConditions {
  readonly minDelayMs: number;
  readonly meanDelayMs: number;
  readonly loss: number;
  /** Probability of a second delivery. */
  readonly duplicate: number;
  /** Maximum extra delay of a duplicate. */
  readonly replayUpToMs: number;
  /** Probability of an extra delay of up to `straggleUpToMs`, which causes reordering. */
  readonly straggle: number;
  readonly straggleUpToMs: number;
}

export const HEALTHY_NETWORK: NetworkConditions = {
  minDelayMs: 0.2,
  meanDelayMs: 0.5,
  loss: 0,
  duplicate: 0,
  replayUpToMs: 0,
  straggle: 0,
  straggleUpToMs: 0,
};

export interface NetworkCounts {
  sent: number;
  delivered: number;
  lost: number;
  duplicated: number;
  straggled: number;
  cut: number;
  clogged: number;
}

/** A node id, or 0 for all clients. */
export type HostId = number;

/** One copy of a message on its way. It is dropped on arrival if the link is cut by then. */
export interface Transit {
  readonly from: HostId;
  readonly to: HostId;
  readonly bytes: Uint8Array;
  readonly arriveMs: number;
  /** Prevents the delivery of this copy of the message. */
  readonly drop: () => void;
}

export class Network {
  conditions: NetworkConditions;
  /**
   * Called for each copy of a message that starts on its way, if the sender passed the message's bytes to
   * `send`.
   */
  onTransit: ((transit: Transit) => void) | undefined;
  readonly counts: NetworkCounts = {
    sent: 0,
    delivered: 0,
    lost: 0,
    duplicated: 0,
    straggled: 0,
    cut: 0,
    clogged: 0,
  };
  readonly #queue: EventQueue;
  readonly #random: Random;
  readonly #cuts = new Set<number>();
  readonly #clogs = new Map<number, number>();
  readonly #extraDelaysMs = new Map<number, number>();
  readonly #throttles = new Map<number, { readonly bytesPerMs: number; busyUntilMs: number }>();

  constructor(queue: EventQueue, random: Random, conditions: NetworkConditions) {
    this.#queue = queue;
    this.#random = random;
    this.conditions = conditions;
  }

  /** Drops all traffic in one direction. */
  cut(from: HostId, to: HostId): void {
    this.#cuts.add(linkKey(from, to));
  }

  restore(from: HostId, to: HostId): void {
    this.#cuts.delete(linkKey(from, to));
  }

  /** Partitions the hosts so that two can communicate only if they share a group. */
  partition(hosts: readonly HostId[], groups: readonly (readonly HostId[])[]): void {
    for (const from of hosts) {
      for (const to of hosts) {
        if (from === to) continue;
        if (groups.some((group) => group.includes(from) && group.includes(to))) this.restore(from, to);
        else this.cut(from, to);
      }
    }
  }

  get hasCuts(): boolean {
    return this.#cuts.size > 0;
  }

  isCut(from: HostId, to: HostId): boolean {
    return this.#cuts.has(linkKey(from, to));
  }

  /** Delays all traffic in one direction until `untilMs`. */
  clog(from: HostId, to: HostId, untilMs: number): void {
    this.#clogs.set(linkKey(from, to), untilMs);
  }

  /** Adds latency in one direction; 0 removes it. */
  slow(from: HostId, to: HostId, byMs: number): void {
    this.#extraDelaysMs.set(linkKey(from, to), byMs);
  }

  /** Limits the bandwidth in one direction. Messages whose bytes are passed to `send` queue behind each other. */
  throttle(from: HostId, to: HostId, bytesPerMs: number): void {
    this.#throttles.set(linkKey(from, to), { bytesPerMs, busyUntilMs: 0 });
  }

  /** Whether the link is slowed or clogged. */
  isSlow(from: HostId, to: HostId): boolean {
    const key = linkKey(from, to);
    return (this.#extraDelaysMs.get(key) ?? 0) > 0 || (this.#clogs.get(key) ?? 0) > this.#queue.nowMs;
  }

  /** Repairs every link. */
  heal(): void {
    this.#cuts.clear();
    this.#clogs.clear();
    this.#throttles.clear();
    this.#extraDelaysMs.clear();
  }

  /**
   * Sends a message at `departMs`. `deliver` runs zero, one or two times, and `onLost` once per lost copy.
   */
  send(
    from: HostId,
    to: HostId,
    departMs: number,
    deliver: () => void,
    onLost?: (reason: "lost" | "cut") => void,
    bytes?: Uint8Array,
  ): void {
    const { conditions, counts } = this;
    counts.sent++;
    const throttle = this.#throttles.get(linkKey(from, to));
    if (throttle !== undefined && bytes !== undefined) {
      departMs = Math.max(departMs, throttle.busyUntilMs) + bytes.length / throttle.bytesPerMs;
      throttle.busyUntilMs = departMs;
    }
    if (this.#random.chance(conditions.loss)) {
      counts.lost++;
      onLost?.("lost");
    } else {
      this.#deliverAt(from, to, departMs + this.#delayMs(), deliver, onLost, bytes);
    }
    if (this.#random.chance(conditions.duplicate)) {
      counts.duplicated++;
      const late = this.#random.next() * conditions.replayUpToMs;
      this.#deliverAt(from, to, departMs + this.#delayMs() + late, deliver, onLost, bytes);
    }
  }

  #deliverAt(
    from: HostId,
    to: HostId,
    atMs: number,
    deliver: () => void,
    onLost: ((reason: "lost" | "cut") => void) | undefined,
    bytes: Uint8Array | undefined,
  ): void {
    atMs += this.#extraDelaysMs.get(linkKey(from, to)) ?? 0;
    const clogUntilMs = this.#clogs.size === 0 ? undefined : this.#clogs.get(linkKey(from, to));
    if (clogUntilMs !== undefined && clogUntilMs > atMs) {
      this.counts.clogged++;
      atMs = clogUntilMs + this.#delayMs();
    }
    let isDropped = false;
    if (bytes !== undefined) {
      this.onTransit?.({
        from,
        to,
        bytes,
        arriveMs: atMs,
        drop: () => isDropped = true,
      });
    }
    this.#queue.at(atMs, () => {
      if (isDropped) return;
      if (this.isCut(from, to)) {
        this.counts.cut++;
        onLost?.("cut");
      } else {
        this.counts.delivered++;
        deliver();
      }
    });
  }

  #delayMs(): number {
    const { minDelayMs, meanDelayMs, straggle, straggleUpToMs } = this.conditions;
    const delayMs = minDelayMs - Math.log(1 - this.#random.next()) * meanDelayMs;
    if (!this.#random.chance(straggle)) return delayMs;
    this.counts.straggled++;
    return delayMs + this.#random.next() * straggleUpToMs;
  }
}

function linkKey(from: HostId, to: HostId): number {
  return from * 1024 + to;
}
