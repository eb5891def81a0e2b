/**
 * Lets tasks run at once as long as their weights stay within a limit. The others wait in their order.
 *
 * @module
 */
export class TaskQueue {
  #free: number;
  readonly #waiting: { readonly weight: number; readonly begin: () => void }[] = [];

  constructor(maxWeight: number) {
    this.#free = maxWeight;
  }

  /** @param weight at most the limit. A task without weight never waits */
  async run<Result>(weight: number, task: () => Promise<Result>): Promise<Result> {
    if (weight === 0 || (weight <= this.#free && this.#waiting.length === 0)) this.#free -= weight;
    else await new Promise<void>((begin) => this.#waiting.push({ weight, begin }));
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
