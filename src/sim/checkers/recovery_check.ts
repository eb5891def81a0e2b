/**
 * Whether a node has found on its disk what it had made durable.
 *
 * @module
 */
import type { Entry } from "../../../packraft/mod.ts";
import type { NodeId, Recovered } from "../../raft/mod.ts";
import { isSameEntry } from "./entry_history.ts";
import type { DiskRecord } from "./durability_checker.ts";
import { Violation } from "./violation.ts";

/**
 * Throws if a node has not found all that it had made durable. Returns the entries that others have replaced: a batch
 * that was written and not synced may have survived.
 */
export function replacedSince(node: NodeId, record: DiskRecord, recovered: Recovered): Entry[] {
  const { currentTerm, votedFor } = recovered.hardState;
  const { hardState, durable } = record;
  if (
    currentTerm < hardState.currentTerm ||
    (currentTerm === hardState.currentTerm && hardState.votedFor !== 0 && votedFor !== hardState.votedFor)
  ) {
    throw new Violation(
      "recovery-is-exact",
      `node ${node} recovered term ${currentTerm}, vote for ${votedFor}; it had made durable term ` +
        `${hardState.currentTerm}, vote for ${hardState.votedFor}`,
    );
  }
  if (recovered.snapshot.index < record.snapshotIndex) {
    throw new Violation(
      "recovery-is-exact",
      `node ${node} recovered a snapshot up to ${recovered.snapshot.index}, and had one up to ${record.snapshotIndex}`,
    );
  }
  // A batch that was written but not synced may have survived: then the log is longer, or ends differently.
  // Only what was replaced by such a batch may be missing, and that was never committed.
  const left = durable.slice(recovered.snapshot.index);
  const found = (entry: Entry) => recovered.entries[entry.index - 1 - recovered.base.index];
  const lost = left.find((entry) => !isSameEntry(entry, found(entry)));
  // Entries that contradict an installed snapshot go with the whole log, which then ends with the snapshot.
  const isSuperseded = recovered.snapshot.index > record.snapshotIndex && recovered.entries.length === 0;
  if (lost !== undefined && found(lost) === undefined && !isSuperseded) {
    throw new Violation(
      "recovery-is-exact",
      `node ${node} recovered entries up to ${
        recovered.base.index + recovered.entries.length
      }, and had made ` +
        `entry ${lost.index} durable`,
    );
  }
  return left.filter((entry) => found(entry)?.term !== entry.term);
}
