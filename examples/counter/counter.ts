// A state machine that counts. A command is a whole number to add, as text; its result is the sum, and so is the answer
// to any question. The leader refuses what is no such number. Still, `apply` must not throw for any bytes.
import type { StateMachine } from "@drafty/drafty";

const textOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const bytesOf = (sum: number) => new TextEncoder().encode(`${sum}`);

export class Counter implements StateMachine {
  readonly name = "counter";
  readonly sizeBytes = 8;
  #sum = 0;

  get digest(): number {
    // A digest has 32 bits, and the sum has more: without its upper half, 1 and 2 ** 32 + 1 would look alike.
    return this.#sum ^ Math.imul(Math.floor(this.#sum / 2 ** 32), 0x9e3779b1);
  }

  levelOf(command: Uint8Array): number {
    return /^-?\d+$/.test(textOf(command)) ? 0 : Infinity;
  }

  apply(command: Uint8Array): Uint8Array {
    const sum = this.#sum + Number(textOf(command));
    if (this.levelOf(command) === 0 && Number.isSafeInteger(sum)) this.#sum = sum;
    return bytesOf(this.#sum);
  }

  query(): Uint8Array[] {
    return [bytesOf(this.#sum)];
  }

  capture(): Uint8Array[] {
    return [bytesOf(this.#sum)];
  }

  restore([page]: Iterable<Uint8Array>): void {
    this.#sum = page === undefined ? 0 : Number(textOf(page));
  }
}
