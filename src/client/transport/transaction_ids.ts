/**
 * A connection numbers its requests, and sends each number in base 36 as the transaction id, which the
 * response repeats.
 *
 * @module
 */

const DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz";
const RADIX = DIGITS.length;
const ZERO = "0".charCodeAt(0);
const NINE = "9".charCodeAt(0);
const A = "a".charCodeAt(0);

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

/**
 * Converts a base-36 transaction id back to its request number. Does not validate the id, so a caller that
 * looks up a request by that number must compare the request's id too.
 */
export function parseTransactionId(id: string): number {
  let number = 0;
  for (let i = 0; i < id.length; i++) {
    const unit = id.charCodeAt(i);
    number = number * RADIX + (unit <= NINE ? unit - ZERO : unit - A + 10);
  }
  return number;
}
