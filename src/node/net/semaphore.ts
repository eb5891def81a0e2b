/**
 * A weighted semaphore. The unit of weight is the caller's choice: bytes, entries or requests.
 *
 * @module
 */

export interface SemaphoreOptions {
  /** Weight that each holder may acquire outside the shared capacity, so that one holder cannot starve the rest. */
  readonly reservePerHolder?: number;
  /** A larger budget that is also charged for the shared capacity in use. */
  readonly parent?: Semaphore;
}

interface Waiter {
  readonly weight: number;
  readonly urgent: boolean;
  readonly wake: () => void;
}

export class Semaphore {
  readonly capacity: number;
  readonly #reservePerHolder: number;
  readonly #parent: Semaphore | undefined;
  readonly #reserveUsedByHolder = new WeakMap<object, number>();
  readonly #waiters: Waiter[] = [];
  #sharedUsed = 0;
  #reserveUsed = 0;

  constructor(capacity: number, { reservePerHolder = 0, parent }: SemaphoreOptions = {}) {
    this.capacity = Math.floor(capacity);
    this.#reservePerHolder = reservePerHolder;
    this.#parent = parent;
  }

  /** Total weight held, including the holders' reserves. */
  get used(): number {
    return this.#sharedUsed + this.#reserveUsed;
  }

  /** Remaining shared capacity. Negative if `adjust` has overdrawn it. */
  get available(): number {
    return this.capacity - this.#sharedUsed;
  }

  get hasCapacity(): boolean {
    return this.available >= 1;
  }

  get hasWaiters(): boolean {
    return this.#waiters.length > 0;
  }

  /** Acquires without queueing. Returns a release function to call once, or undefined if the weight does not fit. */
  tryAcquire(weight: number, holder?: object): (() => void) | undefined {
    if (holder && (this.#reserveUsedByHolder.get(holder) ?? 0) + weight <= this.#reservePerHolder) {
      this.#adjustReserve(holder, weight);
      return () => this.#adjustReserve(holder, -weight);
    }
    if (weight > this.available) return undefined;
    this.adjust(weight);
    return () => this.adjust(-weight);
  }

  /**
   * Holds `weight` while `task` runs. Tasks start in FIFO order, urgent ones first.
   *
   * @param weight at most the capacity; a task of weight 0 never waits
   */
  run<Result>(weight: number, task: () => Promise<Result>, urgent = false): Promise<Result> {
    return new Promise((resolve) => {
      this.#enqueue({
        weight,
        urgent,
        wake: () => {
          this.adjust(weight);
          resolve(Promise.try(task).finally(() => this.adjust(-weight)));
        },
      });
    });
  }

  /** Acquires (positive) or releases (negative) unconditionally, to account for memory that is already allocated. */
  adjust(delta: number): void {
    this.#sharedUsed += delta;
    this.#parent?.adjust(delta);
    if (delta >= 0) return;
    while (this.#waiters[0] !== undefined && this.#waiters[0].weight <= this.available) {
      this.#waiters.shift()?.wake();
    }
  }

  /**
   * Calls `wake` when there is capacity, without acquiring any. It runs inside the releasing call, so it should only
   * schedule work, and that work must check the capacity again.
   */
  whenAvailable(wake: () => void): void {
    this.#enqueue({ weight: 1, urgent: false, wake });
  }

  #enqueue(waiter: Waiter): void {
    const position = waiter.urgent
      ? this.#waiters.findLastIndex(({ urgent }) => urgent) + 1
      : this.#waiters.length;
    if (waiter.weight === 0 || (position === 0 && waiter.weight <= this.available)) waiter.wake();
    else this.#waiters.splice(position, 0, waiter);
  }

  #adjustReserve(holder: object, delta: number): void {
    this.#reserveUsed += delta;
    this.#reserveUsedByHolder.set(holder, (this.#reserveUsedByHolder.get(holder) ?? 0) + delta);
  }
}
