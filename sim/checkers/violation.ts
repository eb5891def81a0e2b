/**
 * An invariant violation. Thrown by the checkers and caught by the runner.
 *
 * @module
 */
import type { NodeId } from "../../src/raft/mod.ts";
import type { InvariantName } from "./invariants.ts";

export class Violation extends Error {
  override readonly name = "Violation";
  readonly invariant: InvariantName;

  constructor(invariant: InvariantName, detail: string) {
    super(detail);
    this.invariant = invariant;
  }
}

/** Wraps an unexpected (non-storage) error thrown by a node. */
export function crashViolation(node: NodeId, error: unknown): Violation {
  const detail = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
  return new Violation("no-crash", `node ${node} failed with ${detail}`);
}
