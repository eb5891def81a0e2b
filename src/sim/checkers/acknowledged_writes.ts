/**
 * When writes were answered: what a read has to have seen, if it says how old it is. The simulator uses its own time
 * for this, and the tests on real processes use that of the clients.
 *
 * @module
 */
import type { ClientResponse } from "../../../packraft/mod.ts";

export interface AnsweredWrite {
  /** The entry of the write. */
  readonly index: number;
  readonly atMs: number;
}

export class AnsweredWrites {
  /** Each has a later entry and a later answer than the one before. */
  readonly #newest: AnsweredWrite[] = [];

  /** The write at `index` was answered at `atMs`. */
  note(index: number, atMs: number): void {
    const newest = this.#newest;
    const place = newest.findLastIndex((other) => other.atMs <= atMs) + 1;
    if ((newest[place - 1]?.index ?? 0) >= index) return;
    const next = newest.findIndex((other, at) => at >= place && other.index > index);
    newest.splice(place, (next < 0 ? newest.length : next) - place, { index, atMs });
  }

  /** The write of the highest entry that was answered before `beforeMs`, if it is missing after `appliedIndex`. */
  missing(appliedIndex: number, beforeMs: number): AnsweredWrite | undefined {
    const last = this.#newest.findLast(({ atMs }) => atMs < beforeMs);
    return last !== undefined && last.index > appliedIndex ? last : undefined;
  }
}

/** The indexes at which an answer says that puts or a delete were done; 0 for one that was not. */
export function writtenAt(response: ClientResponse): readonly number[] {
  if (response.type === "PutManyResponse") return response.indexes;
  return response.type === "PutResponse" || response.type === "DeleteResponse" ? [response.index] : [];
}
