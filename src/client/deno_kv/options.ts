/**
 * Option validation for the Deno KV interface.
 *
 * @module
 */
import { printable } from "../../../packraft/mod.ts";
import { describeType, suggestOption } from "../../calls/mod.ts";

/**
 * Rejects options that look like a misspelling, an expiry or a condition. Other unknown options are ignored,
 * as Deno does, because libraries built on `Deno.Kv` pass their own option objects through.
 */
export function validateKvOptions(call: string, options: unknown, known: readonly string[]): void {
  if (options === undefined || options === null) return;
  if (Object.prototype.toString.call(options) !== "[object Object]") {
    throw new TypeError(`${call}: options must be an object, got ${describeType(options)}`);
  }
  for (const name of Object.keys(options)) {
    const fix = known.includes(name) ? undefined : suggestOption(name, known);
    if (fix !== undefined) {
      throw new TypeError(`${call}: unknown option ${printable(JSON.stringify(name))}; ${fix}`);
    }
  }
}
