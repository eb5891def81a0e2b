/**
 * Checks Log Matching over every entry that was ever durable: entries with the same index and term must be
 * identical and have the same predecessor.
 *
 * @module
 */
import type { Entry } from "../../packraft/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { Violation } from "./violation.ts";

export class SeenEntries {
  /** Every entry seen so far, with the term of its predecessor, keyed by term and then by index. */
  readonly #terms = new Map<number, Map<number, { readonly entry: Entry; readonly prevTerm: number }>>();

  /** Throws if `log[offset]` conflicts with another node's entry. */
  check(node: NodeId, log: readonly Entry[], offset: number): void {
    const entry = log[offset];
    if (entry === undefined) return;
    const prevTerm = log[offset - 1]?.term ?? 0;
    let entries = this.#terms.get(entry.term);
    if (entries === undefined) this.#terms.set(entry.term, entries = new Map());
    const known = entries.get(entry.index);
    if (known === undefined) {
      entries.set(entry.index, { entry, prevTerm });
    } else if (known.prevTerm !== prevTerm || !isSameEntry(known.entry, entry)) {
      throw new Violation(
        "log-matching",
        `entry ${entry.index} of term ${entry.term} on node ${node} differs from another node's in content or predecessor`,
      );
    }
  }
}

export function isSameEntry(a: Entry, b: Entry | undefined): boolean {
  if (a === b) return true;
  if (b === undefined || a.index !== b.index || a.term !== b.term || a.kind !== b.kind) return false;
  return isSameBytes(a.headers ?? NO_HEADERS, b.headers ?? NO_HEADERS) && isSameBytes(a.data, b.data);
}

const NO_HEADERS = new Uint8Array();

export function isSameBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}
