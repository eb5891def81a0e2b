/**
 * Records when writes were acknowledged, to verify the staleness bound that a stale read reports. The
 * simulator uses simulated time; tests on real processes use the clients' clock.
 *
 * @module
 */
import type { ClientResponse } from "../../packraft/mod.ts";

export interface AcknowledgedWrite {
  /** Log index of the write. */
  readonly index: number;
  readonly atMs: number;
}

export class AcknowledgedWrites {
  /** The writes that raised the highest acknowledged index, ascending in both index and time. */
  readonly #newest: AcknowledgedWrite[] = [];

  record(index: number, atMs: number): void {
    const newest = this.#newest;
    const offset = newest.findLastIndex((other) => other.atMs <= atMs) + 1;
    if ((newest[offset - 1]?.index ?? 0) >= index) return;
    const next = newest.findIndex((other, at) => at >= offset && other.index > index);
    newest.splice(offset, (next < 0 ? newest.length : next) - offset, { index, atMs });
  }

  /** The highest write acknowledged before `beforeMs`, if its index is above `appliedIndex`. */
  missing(appliedIndex: number, beforeMs: number): AcknowledgedWrite | undefined {
    const last = this.#newest.findLast(({ atMs }) => atMs < beforeMs);
    return last !== undefined && last.index > appliedIndex ? last : undefined;
  }
}

/** Log indexes of the writes that a response acknowledges; 0 for a write that was not applied. */
export function writtenAt(response: ClientResponse): readonly number[] {
  if (response.type === "PutManyResponse") return response.indexes;
  return response.type === "PutResponse" || response.type === "DeleteResponse" ? [response.index] : [];
}
