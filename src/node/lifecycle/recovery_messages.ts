/**
 * Describes the data directory of a node in the log when the node starts.
 *
 * @module
 */
import type { ClusterConfig } from "../../config/mod.ts";
import { lastIndexAfter } from "../../raft/mod.ts";
import type { DataDirectory } from "../../storage/data_directory.ts";
import { describeDamage } from "../../storage/errors.ts";

export const OTHER_DIGEST =
  "has restored its snapshot, and its state machine has another digest than it had then: " +
  "unless this build computes the digest in a new way, capture() has left out a part of the state";

/** For a directory that belongs to no cluster yet. */
export function pinSentence({ idPin, source }: ClusterConfig): string {
  return `belongs to no cluster yet, and serves only the one with uid ${idPin} (expected_uid of ${source}); ` +
    "a new cluster draws another uid, so it can begin only without expected_uid";
}

/** Returns the messages to log, by event name. */
export function recoverySentences({ recovered, report }: DataDirectory): Record<string, string> {
  const { hardState, base, entries, snapshot, recall } = recovered;
  const { cutBytes, tear, damage, copied, missingSegment } = report;
  const lastIndex = lastIndexAfter(base, entries);
  const from = snapshot.index === 0 ? "" : ` and a snapshot up to entry ${snapshot.index}`;
  const log = entries.length === 0 ? "an empty log" : `a log of entries ${base.index + 1} to ${lastIndex}`;
  const sentences: Record<string, string> = {
    log_loaded: `has ${log}${from}, is in term ${hardState.currentTerm}`,
  };
  if (cutBytes > 0) {
    sentences.torn_tail_truncated = `has cut a torn tail of ${cutBytes} B after entry ${lastIndex}: ${tear}`;
  }
  if (damage !== undefined) {
    sentences.disk_damaged = `finds its disk damaged: ${describeDamage(damage)}; ` +
      "it takes no part until it has found out from the others what it may have promised";
  } else if (missingSegment !== undefined) {
    sentences.segment_missing =
      `lacks its last segment, ${missingSegment}: it asks the others what it may have promised`;
  } else if (hardState.doubt?.kind === "putBack") {
    sentences.disk_rolled_back =
      "was put back, as a leader has told it: it asks the others what it may have promised";
  } else if (recall === "lost") {
    sentences.disk_untrusted =
      "does not trust its disk, as it was told: it asks the others what it may have promised";
  }
  if (copied !== undefined && recall === "copied") {
    sentences.files_restored =
      `finds its files copied or put back: ${copied}; it asks the others whether it has promised more since`;
  }
  return sentences;
}
