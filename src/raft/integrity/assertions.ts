/**
 * Assertions of Raft's cheap invariants. They stay enabled in production, because a cluster tolerates a
 * stopped node but not one that keeps voting and replicating from corrupt state.
 *
 * They inspect only local state. Handlers must reject invalid input first, or one message could stop every
 * node.
 *
 * @module
 */

export type Invariant = "termMonotonic" | "commitMonotonic" | "committedRetained" | "appliedCommitted";

/** The part of the server's state that the assertions read. */
interface CheckedState {
  readonly role: { readonly name: string };
  readonly currentTerm: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly applyingIndex: number;
  readonly log: { readonly lastIndex: number };
}

/** A bug or a memory fault has corrupted the Raft state. The server must not be used again. */
export class InvariantError extends Error {
  override readonly name = "InvariantError";
  readonly invariant: Invariant;

  constructor(invariant: Invariant, problem: string, state: CheckedState) {
    super(
      `Raft invariant violated: ${problem} (${state.role.name}, term ${state.currentTerm}, ` +
        `last log index ${state.log.lastIndex}, commit index ${state.commitIndex}, applied index ${state.lastApplied})`,
    );
    this.invariant = invariant;
  }
}

/**
 * Asserts Raft's invariants on the server's state. It compares the term and commit index with their values at
 * the previous check, which covers every assignment without instrumenting each one.
 */
export class InvariantChecker {
  readonly #state: CheckedState;
  #term: number;
  #commitIndex: number;

  constructor(state: CheckedState) {
    this.#state = state;
    this.#term = state.currentTerm;
    this.#commitIndex = state.commitIndex;
  }

  /**
   * Throws {@linkcode InvariantError} if an invariant is violated.
   *
   * @param after the operation that just ran, for the error message
   */
  check(after: string): void {
    const { currentTerm, commitIndex, lastApplied, applyingIndex, log } = this.#state;
    if (currentTerm < this.#term) this.#fail("termMonotonic", `term decreased from ${this.#term}`, after);
    if (commitIndex < this.#commitIndex) {
      this.#fail("commitMonotonic", `commit index decreased from ${this.#commitIndex}`, after);
    }
    if (log.lastIndex < commitIndex) this.#fail("committedRetained", "log lacks committed entries", after);
    const applied = Math.max(lastApplied, applyingIndex);
    if (applied > commitIndex) this.#fail("appliedCommitted", `applying uncommitted entry ${applied}`, after);
    this.#term = currentTerm;
    this.#commitIndex = commitIndex;
  }

  #fail(invariant: Invariant, problem: string, after: string): never {
    throw new InvariantError(invariant, `${problem} after step "${after}"`, this.#state);
  }
}

/**
 * Throws {@linkcode InvariantError} if removing the entries after index `after` would remove a committed one.
 * Call it before truncating, because a later check would miss the loss once replacements are appended.
 */
export function assertMayTruncate(state: CheckedState, after: number): void {
  if (after >= state.commitIndex) return;
  throw new InvariantError("committedRetained", `truncating committed entry ${after + 1}`, state);
}
