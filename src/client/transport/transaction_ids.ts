/**
 * The numbers of requests as the text that stands in their envelopes: in base 36. `toString` and `parseInt` give the same,
 * but for this base each leaves the compiled code for a call into the engine.
 *
 * @module
 */

const DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz";
const RADIX = DIGITS.length;
const [ZERO, NINE, A] = ["0".charCodeAt(0), "9".charCodeAt(0), "a".charCodeAt(0)];

/** Gives ids to numbers that count up: all digits but the last are mostly those of the one before. */
export class TransactionIds {
  #upper = 0;
  #upperDigits = "";

  idOf(number: number): string {
    const upper = Math.floor(number / RADIX);
    if (upper !== this.#upper) {
      this.#upper = upper;
      this.#upperDigits = upper.toString(RADIX);
    }
    return this.#upperDigits + DIGITS.charAt(number % RADIX);
  }
}

/** The number of an id. Of other text it may be any: compare the id of what it leads to. */
export function numberOfId(id: string): number {
  let number = 0;
  for (let i = 0; i < id.length; i++) {
    const unit = id.charCodeAt(i);
    number = number * RADIX + (unit <= NINE ? unit - ZERO : unit - A + 10);
  }
  return number;
}
