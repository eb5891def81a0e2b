/**
 * The entry point of the browser's worker, which keeps the simulation off the page's thread.
 *
 * @module
 */
import "./no_code_generation.ts";
import { traceViolation } from "./causes.ts";
import { record } from "./record.ts";

const page = self as unknown as MessagePort;

page.onmessage = async ({ data: { id, fragment, untilMs, violation } }) => {
  try {
    const result = violation ? traceViolation(fragment, violation) : await record(fragment, untilMs);
    page.postMessage({ id, result });
  } catch (error) {
    page.postMessage({ id, error: error instanceof Error ? error.message : String(error) });
  }
};
