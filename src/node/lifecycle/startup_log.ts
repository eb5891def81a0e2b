/**
 * What a starting node logs about its data directory and its configuration.
 *
 * @module
 */
import type { ClusterConfig } from "../../config/mod.ts";
import { lastIndexAfter } from "../../raft/mod.ts";
import { type Log, namedEvent } from "../../runtime/mod.ts";
import type { ReplicatedState } from "../../state_machine/mod.ts";
import { type DataDirectory, describeDamage } from "../../storage/mod.ts";
import type { AddressMismatchNotice, NodeOptions } from "../node_options.ts";
import { formatAddressMismatch } from "./node_addresses.ts";

const DIGEST_MISMATCH_MESSAGE = "state machine digest mismatch after restoring a snapshot: " +
  "unless this build changed how the digest is computed, snapshot() omits part of the state";
const NO_BIRTH_TIMES_MESSAGE =
  "has its data on a file system without birth times, and may not notice a backup " +
  "that is written over its files; see docs/internals/data-directory.md#undetectable-rollbacks";

export function logRecovery(log: Log, directory: DataDirectory, store: ReplicatedState): void {
  for (const [event, text] of Object.entries(formatRecoveryMessages(directory))) log(text, namedEvent(event));
  if (!directory.report.hasBirthTimes) log(NO_BIRTH_TIMES_MESSAGE, namedEvent("no_birth_times", "warn"));
  if (store.hasDigestMismatch) log(DIGEST_MISMATCH_MESSAGE, namedEvent("digest_mismatch", "warn"));
}

interface ConfigurationFacts {
  /**
   * The storage quota and its log message. Undefined if the node has no quota, as with a custom state
   * machine.
   */
  readonly quota: { readonly bytes: number; readonly message: string } | undefined;
  readonly hasClusterUid: boolean;
  readonly addressMismatch: AddressMismatchNotice | undefined;
}

export function logConfiguration(log: Log, { config, advise }: NodeOptions, facts: ConfigurationFacts): void {
  const { quota, hasClusterUid, addressMismatch } = facts;
  if (quota !== undefined) {
    log(quota.message, { level: "info", fields: { event: "storage_quota", quota_bytes: quota.bytes } });
  }
  // A node with expected_uid never bootstraps. It exits with an error once every voter has reported an empty
  // disk. But if one is down or has exited first, the node waits, and only this notice tells the operator
  // why.
  if (config.expectedUid !== undefined && !hasClusterUid) {
    log(formatExpectedUidNotice(config), namedEvent("cluster_pinned"));
  }
  if (addressMismatch !== undefined) {
    log(formatAddressMismatch(addressMismatch, advise), namedEvent("address_mismatch"));
  }
}

function formatExpectedUidNotice({ expectedUid, source }: ClusterConfig): string {
  return `has no cluster yet and will only join uid ${expectedUid} (expected_uid in ${source}); ` +
    "a new cluster gets a random uid, so bootstrapping one requires unsetting expected_uid";
}

/** Returns the messages to log, by event name. */
function formatRecoveryMessages({ recovered, report }: DataDirectory): Record<string, string> {
  const { hardState, base, entries, snapshot, diskState } = recovered;
  const { truncatedBytes, tornTail, damage, copied, missingSegment } = report;
  const lastIndex = lastIndexAfter(base, entries);
  const from = snapshot.index === 0 ? "" : ` and a snapshot up to entry ${snapshot.index}`;
  const log = entries.length === 0 ? "an empty log" : `log entries ${base.index + 1} to ${lastIndex}`;
  const messages: Record<string, string> = {
    log_loaded: `loaded ${log}${from}, term ${hardState.currentTerm}`,
  };
  if (truncatedBytes > 0) {
    messages.torn_tail_truncated =
      `truncated a torn tail of ${truncatedBytes} B after entry ${lastIndex}: ${tornTail}`;
  }
  if (damage !== undefined) {
    messages.disk_damaged = `detected disk corruption: ${describeDamage(damage)}; ` +
      "will not vote until it has rejoined the cluster";
  } else if (missingSegment !== undefined) {
    messages.segment_missing = `is missing its last segment, ${missingSegment}; rejoining the cluster`;
  } else if (hardState.suspicion?.kind === "rolledBack") {
    messages.disk_rolled_back = "disk rollback was reported by a leader; rejoining the cluster";
  } else if (diskState === "damaged") {
    messages.disk_untrusted = "disk was marked as untrusted; rejoining the cluster";
  }
  if (copied !== undefined && diskState === "restored") {
    messages.files_restored =
      `detected copied or restored files: ${copied}; checking with peers whether they are stale`;
  }
  return messages;
}
