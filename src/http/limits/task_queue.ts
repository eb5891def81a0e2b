/**
 * Lets tasks run at once as long as their weights stay within a limit. The others wait in their order.
 *
 * @module
 */

interface Waiting {
  readonly weight: number;
  readonly isUrgent: boolean;
  readonly begin: () => void;
}

export class TaskQueue {
  #free: number;
  readonly #waiting: Waiting[] = [];

  constructor(maxWeight: number) {
    this.#free = maxWeight;
  }

  /**
   * @param weight at most the limit. A task without weight never waits
   * @param isUrgent whether it goes before those that are not
   */
  async run<Result>(weight: number, task: () => Promise<Result>, isUrgent = false): Promise<Result> {
    const place = isUrgent ? this.#waiting.findLastIndex((one) => one.isUrgent) + 1 : this.#waiting.length;
    if (weight === 0 || (weight <= this.#free && place === 0)) this.#free -= weight;
    else await new Promise<void>((begin) => this.#waiting.splice(place, 0, { weight, isUrgent, begin }));
    try {
      return await task();
    } finally {
      this.#free += weight;
      this.#beginNext();
    }
  }

  #beginNext(): void {
    for (
      let next = this.#waiting[0];
      next !== undefined && next.weight <= this.#free;
      next = this.#waiting[0]
    ) {
      this.#waiting.shift();
      this.#free -= next.weight;
      next.begin();
    }
  }
}
