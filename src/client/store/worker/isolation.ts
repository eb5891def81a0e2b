/**
 * When a worker takes a suspect, which is a job whose claims have repeatedly lapsed, so that it may be
 * crashing its workers. A process runs one suspect at a time, beside its ordinary jobs. A suspect that one
 * more lapse would fail runs alone, so that it is not blamed for another job's crash.
 *
 * @module
 */
import { DRAIN_MS, ISOLATION_MS, isOnLastLapse, RECLAIM_MS } from "../../../../packraft/mod.ts";
import type { ClientPlatform } from "../../transport/platform.ts";
import type { Delivery } from "./delivery.ts";

/**
 * The one worker in each process, if any, that is claiming, running or settling a suspect. There is only one
 * because a crash affects all queues.
 */
const owners = new WeakMap<ClientPlatform, Isolation>();

/** One worker's part in isolating suspects. */
export class Isolation {
  readonly #platform: ClientPlatform;
  /** Whether the queue had a suspect to claim, as of the last command. */
  hasSuspects = false;
  /**
   * Until when the worker takes its next suspect to be the one that it has returned. It does not forget
   * sooner if the queue has no suspect, because another worker may only be returning the same job.
   */
  #drainUntilMs = -Infinity;

  constructor(platform: ClientPlatform) {
    this.#platform = platform.base ?? platform;
  }

  /**
   * Whether the worker must poll. Nothing wakes it when the time of an isolation is up, or when another
   * worker in this process finishes its own suspect.
   */
  get needsPolling(): boolean {
    return this.hasSuspects || owners.get(this.#platform) === this;
  }

  setOwnership(isOwner: boolean): void {
    if (isOwner) owners.set(this.#platform, this);
    else if (owners.get(this.#platform) === this) owners.delete(this.#platform);
  }

  /**
   * Decides what a worker with these deliveries may claim next. A `retained` one, whose handler was aborted,
   * delays no ordinary job.
   */
  plan<T>(
    held: readonly Delivery<T>[],
    retained: readonly Delivery<T>[],
  ): "nothing" | "suspect" | "ordinary" {
    const nowMs = this.#platform.now();
    const suspect = held.find(({ isSuspect }) => isSuspect);
    if (suspect && mustRunAlone(suspect) && nowMs - suspect.receivedMs < ISOLATION_MS) return "nothing";
    // A crash that a second suspect causes would count against the first.
    if (suspect || retained.some(({ isSuspect }) => isSuspect)) return "ordinary";
    if (!this.hasSuspects || (owners.get(this.#platform) ?? this) !== this) return "ordinary";
    return nowMs < this.#drainUntilMs && this.#hasRecent(held) ? "nothing" : "suspect";
  }

  /**
   * Decides whether a suspect that has just arrived may start beside the `held` deliveries. If not, the
   * worker must return it, and then drains: it claims nothing until they have ended. It could not do that
   * before, since it learns of a job's lapses only by claiming it.
   */
  admit<T>(suspect: Delivery<T>, held: readonly Delivery<T>[]): boolean {
    const mayStart = !mustRunAlone(suspect) || !this.#hasRecent(held.filter((other) => other !== suspect));
    this.#drainUntilMs = mayStart ? -Infinity : this.#platform.now() + RECLAIM_MS;
    // Its claim may have reported no further suspect, and the command that returns it must claim nothing.
    this.hasSuspects ||= !mayStart;
    return mayStart;
  }

  #hasRecent<T>(deliveries: readonly Delivery<T>[]): boolean {
    const nowMs = this.#platform.now();
    return deliveries.some(({ receivedMs }) => nowMs - receivedMs < DRAIN_MS);
  }
}

function mustRunAlone<T>({ record }: Delivery<T>): boolean {
  return isOnLastLapse(record.deliveries);
}
