/**
 * Checks that a client's writes take effect in the order of its calls.
 *
 * A workload puts a label with the call's number into a key or value, so the check relies on none of the
 * session fields that it tests.
 *
 * @module
 */
import { Violation } from "./violation.ts";

const LABEL = /call (\d+) of client ([\d.]+);/;
/** Longer commands are not searched for a label. */
const MAX_COMMAND_BYTES = 256;
const decoder = new TextDecoder();

/** Returns the label of a client's write. `call` must grow with each write. */
export function labelCall(client: string, call: number): string {
  return `call ${call} of client ${client};`;
}

export class OrderChecker {
  /** The number of labelled writes that have taken effect. */
  checkedCount = 0;
  /** Each client's last write that took effect. */
  readonly #last = new Map<string, { readonly call: number; readonly index: number }>();

  /** Called once for each command that is executed, in log order. */
  executed(index: number, command: Uint8Array): void {
    const [, number, client] = command.length > MAX_COMMAND_BYTES
      ? []
      : LABEL.exec(decoder.decode(command)) ?? [];
    if (client === undefined) return;
    const call = Number(number);
    const last = this.#last.get(client);
    if (last !== undefined && last.call >= call) {
      throw new Violation(
        "call-order",
        `call ${call} of client ${client} took effect at entry ${index}, after its call ${last.call} at entry ${last.index}`,
      );
    }
    this.#last.set(client, { call, index });
    this.checkedCount++;
  }
}
