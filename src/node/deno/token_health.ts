/**
 * Warnings and metrics for token files that differ between nodes or cannot be reloaded.
 *
 * @module
 */
import { type Family, gauge } from "../../observability/metrics/mod.ts";
import { nodeList } from "../../replica/mod.ts";

interface TokenHealth {
  readonly mismatchedPeers: readonly number[];
  readonly hasReloadFailed: boolean;
}

export function formatTokenWarnings({ mismatchedPeers, hasReloadFailed }: TokenHealth): string[] {
  const warnings = [];
  // Only the log has the reason, because it quotes the file and any token may read the status.
  if (hasReloadFailed) {
    warnings.push(
      "the changed token file could not be loaded, so the previous tokens still apply; see the node's log",
    );
  }
  if (mismatchedPeers.length > 0) {
    warnings.push(
      `token file differs from that of ${nodeList(mismatchedPeers)}; copy the current file to every node`,
    );
  }
  return warnings;
}

export function collectTokenMetrics({ mismatchedPeers, hasReloadFailed }: TokenHealth): Family[] {
  return [
    gauge(
      "drafty_token_file_mismatched_peers",
      "Peers in contact with this node that have loaded different tokens.",
      mismatchedPeers.length,
    ),
    gauge(
      "drafty_token_file_reload_failed",
      "1 while the changed token file cannot be loaded.",
      Number(hasReloadFailed),
    ),
  ];
}
