/**
 * Matches responses to requests. A connection numbers its requests, and sends each number in base 36 as the
 * transaction id, which the response repeats.
 *
 * @module
 */

const DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz";
const RADIX = DIGITS.length;
const ZERO = "0".charCodeAt(0);
const NINE = "9".charCodeAt(0);
const A = "a".charCodeAt(0);

const INITIAL_SLOTS = 16;
const MAX_SLOTS = 1_024;

interface Numbered {
  readonly number: number;
}

/**
 * Pending requests by number. Numbers are sequential and responses arrive roughly in order, so a ring buffer
 * works, and its lookups are ten times faster than a `Map`'s.
 */
export class RequestTable<Request extends Numbered> {
  #ring: (Request | undefined)[] = new Array(INITIAL_SLOTS).fill(undefined);
  /** Long-lived requests, such as watches, whose slot has been reused. */
  readonly #overflow = new Map<number, Request>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Request numbers must increase. */
  add(request: Request): void {
    let slot = request.number % this.#ring.length;
    if (this.#ring[slot] !== undefined && this.#ring.length < MAX_SLOTS) {
      this.#grow();
      slot = request.number % this.#ring.length;
    }
    const earlier = this.#ring[slot];
    if (earlier !== undefined) this.#overflow.set(earlier.number, earlier);
    this.#ring[slot] = request;
    this.#size++;
  }

  get(number: number): Request | undefined {
    const request = this.#ring[number % this.#ring.length];
    return request?.number === number ? request : this.#overflow.get(number);
  }

  delete({ number }: Request): void {
    const slot = number % this.#ring.length;
    if (this.#ring[slot]?.number === number) this.#ring[slot] = undefined;
    else if (!this.#overflow.delete(number)) return;
    this.#size--;
  }

  clear(): void {
    this.#ring.fill(undefined);
    this.#overflow.clear();
    this.#size = 0;
  }

  /** Oldest first. */
  all(): Request[] {
    const inRing = this.#ring.filter((request) => request !== undefined);
    return [...this.#overflow.values(), ...inRing].sort((a, b) => a.number - b.number);
  }

  #grow(): void {
    const requests = this.#ring;
    this.#ring = new Array(4 * requests.length).fill(undefined);
    for (const request of requests) {
      if (request !== undefined) this.#ring[request.number % this.#ring.length] = request;
    }
  }
}

/**
 * Formats sequential request numbers in base 36, caching all digits but the last. `toString(36)` and
 * `parseInt` are slower because they call into the V8 runtime.
 */
export class TransactionIds {
  #upper = 0;
  #upperDigits = "";

  format(number: number): string {
    const upper = Math.floor(number / RADIX);
    if (upper !== this.#upper) {
      this.#upper = upper;
      this.#upperDigits = upper.toString(RADIX);
    }
    return this.#upperDigits + DIGITS.charAt(number % RADIX);
  }
}

/** Does not validate: callers must compare the id of the request that they find. */
export function parseTransactionId(id: string): number {
  let number = 0;
  for (let i = 0; i < id.length; i++) {
    const unit = id.charCodeAt(i);
    number = number * RADIX + (unit <= NINE ? unit - ZERO : unit - A + 10);
  }
  return number;
}
