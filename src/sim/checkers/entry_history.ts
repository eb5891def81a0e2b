/**
 * All entries that were ever durable anywhere: two of the same term at the same index must be the same, and follow the
 * same entry (log matching).
 *
 * @module
 */
import type { Entry } from "../../../packraft/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { Violation } from "./violation.ts";

export class EntryBook {
  /** By term, then by index: the entry, and the term of the one before it. */
  readonly #terms = new Map<number, Map<number, { readonly entry: Entry; readonly prevTerm: number }>>();

  /** Throws if the entry at `place` of a node's log contradicts another node's. */
  check(node: NodeId, log: readonly Entry[], place: number): void {
    const entry = log[place];
    if (entry === undefined) return;
    const prevTerm = log[place - 1]?.term ?? 0;
    let entries = this.#terms.get(entry.term);
    if (entries === undefined) this.#terms.set(entry.term, entries = new Map());
    const known = entries.get(entry.index);
    if (known === undefined) {
      entries.set(entry.index, { entry, prevTerm });
    } else if (known.prevTerm !== prevTerm || !isSameEntry(known.entry, entry)) {
      throw new Violation(
        "log-matching",
        `node ${node} has an entry ${entry.index} of term ${entry.term} that differs from another node's, or follows another`,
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
