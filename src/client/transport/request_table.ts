/**
 * The requests of a connection that wait for answers, by their numbers. The numbers count up, and answers come in about
 * the same order. So a request has a place in a ring: to find it there takes a tenth of the time of a look-up in a map.
 *
 * @module
 */

interface Numbered {
  readonly number: number;
}

const FIRST_PLACES = 16;
const MAX_PLACES = 1_024;

export class RequestTable<Request extends Numbered> {
  #ring: (Request | undefined)[] = new Array(FIRST_PLACES).fill(undefined);
  /** Those that still waited when another request needed their place, such as watches. */
  readonly #late = new Map<number, Request>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Adds a request with a number that is greater than all before. */
  add(request: Request): void {
    let place = request.number % this.#ring.length;
    if (this.#ring[place] !== undefined && this.#ring.length < MAX_PLACES) {
      this.#grow();
      place = request.number % this.#ring.length;
    }
    const earlier = this.#ring[place];
    if (earlier !== undefined) this.#late.set(earlier.number, earlier);
    this.#ring[place] = request;
    this.#size++;
  }

  get(number: number): Request | undefined {
    const request = this.#ring[number % this.#ring.length];
    return request?.number === number ? request : this.#late.get(number);
  }

  delete({ number }: Request): void {
    const place = number % this.#ring.length;
    if (this.#ring[place]?.number === number) this.#ring[place] = undefined;
    else if (!this.#late.delete(number)) return;
    this.#size--;
  }

  clear(): void {
    this.#ring.fill(undefined);
    this.#late.clear();
    this.#size = 0;
  }

  /** Whether this holds for all that wait. */
  every(holds: (request: Request) => boolean): boolean {
    return this.#ring.every((request) => request === undefined || holds(request)) &&
      [...this.#late.values()].every(holds);
  }

  /** All that wait now, the oldest first. */
  all(): Request[] {
    const inRing = this.#ring.filter((request) => request !== undefined);
    return [...this.#late.values(), ...inRing].sort((a, b) => a.number - b.number);
  }

  #grow(): void {
    const requests = this.#ring;
    this.#ring = new Array(4 * requests.length).fill(undefined);
    for (const request of requests) {
      if (request !== undefined) this.#ring[request.number % this.#ring.length] = request;
    }
  }
}
