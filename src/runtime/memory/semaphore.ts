/**
 * A weighted semaphore. The unit of weight is the caller's choice: bytes, entries or requests.
 *
 * @module
 */

interface Waiter {
  readonly getWeight: () => number;
  readonly wake: () => void;
}

export class Semaphore {
  readonly capacity: number;
  readonly #urgentWaiters = new Set<Waiter>();
  readonly #waiters = new Set<Waiter>();
  #used = 0;

  constructor(capacity: number) {
    this.capacity = Math.floor(capacity);
  }

  get used(): number {
    return this.#used;
  }

  /** The unused capacity. Negative if `adjust` has acquired more than the capacity. */
  get available(): number {
    return this.capacity - this.#used;
  }

  get hasCapacity(): boolean {
    return this.fits(1);
  }

  /**
   * Whether usage exceeds the limit by more than half of the capacity. Backpressure takes time to reach a
   * client, so work is rejected only beyond that point.
   */
  get isOverdrawn(): boolean {
    return this.available < -this.capacity / 2;
  }

  get hasWaiters(): boolean {
    return this.#urgentWaiters.size + this.#waiters.size > 0;
  }

  /** Whether `whenAvailable` would not wait. */
  canStart(weight: number, urgent = false): boolean {
    return (urgent ? this.#urgentWaiters.size === 0 : !this.hasWaiters) && this.fits(weight);
  }

  /**
   * Holds `weight` while `task` runs.
   *
   * @param weight at most the capacity; a task of weight 0 never waits
   */
  run<Result>(weight: number, task: () => Promise<Result>, urgent = false): Promise<Result> {
    return new Promise((resolve) => {
      const start = () => {
        this.adjust(weight);
        resolve(Promise.try(task).finally(() => this.adjust(-weight)));
      };
      this.whenAvailable(start, weight, urgent);
    });
  }

  /**
   * Acquires (positive) or releases (negative) unconditionally, to account for memory that is already
   * allocated.
   */
  adjust(delta: number): void {
    this.#used += delta;
    if (delta < 0) this.wakeWaiters();
  }

  /**
   * Calls `wake` when `weight` fits, without acquiring it, in FIFO order with urgent waiters first. `wake`
   * runs inside the releasing call, so it should only acquire and schedule. Returns a function that cancels
   * the wait.
   */
  whenAvailable(wake: () => void, weight: number | (() => number) = 1, urgent = false): () => void {
    const getWeight = typeof weight === "number" ? () => weight : weight;
    const waiter = { getWeight, wake };
    const queue = urgent ? this.#urgentWaiters : this.#waiters;
    if (weight === 0 || this.canStart(getWeight(), urgent)) wake();
    else queue.add(waiter);
    return () => {
      if (queue.delete(waiter)) this.wakeWaiters();
    };
  }

  protected fits(weight: number): boolean {
    return weight <= this.available;
  }

  /** Call this if a waiter may fit now for another reason than a release, such as a higher limit. */
  wakeWaiters(): void {
    while (this.hasWaiters) {
      const queue = this.#urgentWaiters.size > 0 ? this.#urgentWaiters : this.#waiters;
      const first = queue.values().next().value!;
      if (!this.fits(first.getWeight())) return;
      queue.delete(first);
      first.wake();
    }
  }
}
