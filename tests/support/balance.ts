/**
 * The check that a node's memory accounts balance.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import type { Capacity } from "../../src/runtime/mod.ts";
import { eventually, WAIT_TIMEOUT_MS } from "./waiting.ts";

/** Call once all connections are closed. A cancelled request stays charged until its handler returns, so it waits. */
export async function assertBalanced(capacity: Capacity): Promise<void> {
  try {
    await eventually("empty pools", WAIT_TIMEOUT_MS, () => capacity.findImbalances().length === 0);
  } catch {
    assertEquals(capacity.findImbalances(), []);
  }
}
