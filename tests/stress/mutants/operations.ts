/** Faults in upgrades, restores, TLS files and monitoring. */
import type { SourceMutant } from "./main.ts";

export default [{
  name: "mismatch-hidden-during-search",
  file: "src/replica/requests/status.ts",
  find: "comparison.differsAt > 0 || ",
  replace: "",
  test: "tests/replica/requests/status_test.ts",
}, {
  name: "match-before-the-term-counts",
  file: "src/raft/integrity/divergence.ts",
  find: "Math.max(compared.highestIndex, leader.termStartIndex)",
  replace: "compared.highestIndex",
  test: "tests/raft/integrity/divergence_test.ts",
}, {
  name: "reload-does-not-await-the-trial",
  file: "src/platform/fs/private_files.ts",
  find: "await reload(read);",
  replace: "Promise.resolve(reload(read)).catch((error) => onError(errorMessage(error)));",
  test: "tests/platform/fs/private_files_test.ts",
}, {
  name: "renewal-metric-is-the-expiry",
  file: "src/node/deno/reports.ts",
  find: "certificate.renewalDueMs",
  replace: "certificate.expiresAtMs",
  test: "tests/platform/tls/tls_transport_slow_test.ts",
}, {
  name: "restore-refuses-for-any-leader",
  file: "src/cli/commands/data_dir/running_cluster_check.ts",
  find: "leaders.find(({ clusterUid }) => clusterUid === uid)",
  replace: "leaders[0]",
  test: "tests/cli/commands/data_dir/restore_command_slow_test.ts",
}, {
  name: "http-write-counts-twice",
  file: "src/service/requests/request_dispatcher.ts",
  find: "isTimedByService: true",
  replace: "isTimedByService: false",
  test: "tests/end_to_end/monitoring_test.ts",
}, {
  name: "failed-requests-count-as-throughput",
  file: "src/observability/metrics/node_metrics.ts",
  find: 'first?.type === "ErrorResponse"',
  replace: "false",
  test: "tests/observability/metrics/node_metrics_test.ts",
}, {
  name: "snapshot-cost-ignores-jobs",
  file: "src/replica/snapshots/snapshot_builder.ts",
  find: ' + readEstimate(machine, "internalItemCount")',
  replace: "",
  test: "tests/replica/snapshots/snapshot_builder_test.ts",
}, {
  name: "read-only-mount-blamed-on-permissions",
  file: "src/platform/fs/deno_file_system.ts",
  find: 'EROFS: "readOnly"',
  replace: 'EROFS: "denied"',
  test: "tests/platform/fs/deno_file_system_test.ts",
}, {
  name: "session-results-cost-more",
  file: "src/state_machine/sessions.ts",
  find: "RESULT_OVERHEAD_BYTES = 128",
  replace: "RESULT_OVERHEAD_BYTES = 129",
  test: "tests/fixtures/recorded_log_test.ts",
}] satisfies SourceMutant[];
