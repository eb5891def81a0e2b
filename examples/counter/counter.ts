// A replicated counter. A command is a decimal integer to add; commands and queries both return the sum.
// The leader rejects malformed commands through `requiredLevel`, but `apply` must still never throw.
import type { StateMachine } from "@drafty/drafty";

const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const encode = (sum: number) => new TextEncoder().encode(`${sum}`);

export class Counter implements StateMachine {
  readonly name = "counter";
  readonly sizeBytes = 8;
  #sum = 0;

  get digest(): number {
    // Mix in the high bits, or 1 and 2 ** 32 + 1 would have the same 32-bit digest.
    return this.#sum ^ Math.imul(Math.floor(this.#sum / 2 ** 32), 0x9e3779b1);
  }

  requiredLevel(command: Uint8Array): number {
    return /^-?\d+$/.test(decode(command)) ? 0 : Infinity;
  }

  apply(command: Uint8Array): Uint8Array {
    const sum = this.#sum + Number(decode(command));
    if (this.requiredLevel(command) === 0 && Number.isSafeInteger(sum)) this.#sum = sum;
    return encode(this.#sum);
  }

  query(): Uint8Array[] {
    return [encode(this.#sum)];
  }

  snapshot(): Uint8Array[] {
    return [encode(this.#sum)];
  }

  restore([page]: Iterable<Uint8Array>): void {
    this.#sum = page === undefined ? 0 : Number(decode(page));
  }
}
