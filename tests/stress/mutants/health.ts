/**
 * Bugs that make a failure look like success: in the upgrade check, snapshot verification, clocks and metrics.
 *
 * @module
 */
import type { SourceMutant } from "./main.ts";

export default [{
  name: "chain-not-recorded",
  file: "src/raft/server.ts",
  find: "state.hashChain.record(index, hash);",
  replace: "",
  test: "tests/raft/integrity/hash_chain_test.ts",
}, {
  name: "difference-drops-out-of-chain",
  file: "src/raft/integrity/hash_chain.ts",
  find: "if (index === this.#agreedStart.index) return this.#agreedStart.sum;",
  replace: "",
  test: "tests/raft/integrity/hash_chain_test.ts",
}, {
  name: "one-corrupt-chain-hash-raises-alarm",
  file: "src/raft/integrity/hash_chain.ts",
  find: "||= readRound !== this.#mismatchRound",
  replace: "= true",
  test: "tests/raft/integrity/hash_chain_test.ts",
}, {
  name: "later-match-votes-for-leader",
  file: "src/raft/integrity/divergence.ts",
  find: "chain.hasMismatch ? lastMatchedIndex === index : agreesUpTo >= index",
  replace: "agreesUpTo >= index",
  test: "tests/raft/integrity/hash_chain_test.ts",
}, {
  name: "witness-never-asked-for-disputed-entry",
  file: "src/raft/integrity/divergence.ts",
  find: "disputedAfter(leader, 0) || leader.hashIndex",
  replace: "leader.hashIndex",
  test: "tests/raft/integrity/hash_chain_test.ts",
}, {
  name: "loaded-sessions-trusted",
  file: "src/state_machine/replicated_state.ts",
  find: "checksumPages(sessions) !== sessionsChecksum",
  replace: "false",
  test: "tests/kv/snapshot_verification_test.ts",
}, {
  name: "loaded-header-trusted",
  file: "src/state_machine/replicated_state.ts",
  find: "crc32(this.#encodeHeader(digest)) !== headerChecksum",
  replace: "false",
  test: "tests/kv/snapshot_verification_test.ts",
}, {
  name: "loaded-leases-trusted",
  file: "src/kv/engine/state_pages.ts",
  find: "checksumPages(encodeSnapshot(state, true)) === pages.checksum",
  replace: "true",
  test: "tests/kv/snapshot_verification_test.ts",
}, {
  name: "loaded-store-trusted",
  file: "src/kv/store.ts",
  find: "return this.machine.snapshotMismatches;",
  replace: "return [];",
  test: "tests/kv/snapshot_verification_test.ts",
}, {
  name: "page-ends-compared",
  file: "src/state_machine/page_source.ts",
  find: "page.subarray(4)",
  replace: "page",
  test: "tests/kv/snapshot_verification_test.ts",
}, {
  name: "slow-link-is-a-slow-clock",
  file: "src/raft/time/clock_offsets.ts",
  find: "readingMs - sentMs",
  replace: "readingMs - receivedMs",
  test: "tests/replica/requests/clock_offsets_test.ts",
}, {
  name: "one-clock-sample-trusted",
  file: "src/raft/time/clock_offsets.ts",
  find: "Math.abs(previousMs) < Math.abs(latestMs)",
  replace: "false",
  test: "tests/replica/requests/clock_offsets_test.ts",
}, {
  name: "http-failures-uncounted",
  file: "src/api/http/admin/metrics.ts",
  find: "code === undefined || RESULT_CODES.includes(code)",
  replace: "true",
  test: "tests/end_to_end/monitoring_test.ts",
}, {
  name: "client-port-rejections-uncounted",
  file: "src/node/node.ts",
  find: "this.#deps.metrics?.recordFailure(code, 0)",
  replace: "void code",
  test: "tests/end_to_end/monitoring_test.ts",
}, {
  name: "bare-token-on-every-api",
  file: "src/api/http/authenticator.ts",
  find: "ETCD_GRPC_PATH.test(path) ? authorization : undefined",
  replace: "authorization",
  test: "tests/api/etcd/gateway_test.ts",
}, {
  name: "stale-read-falls-back",
  file: "src/cli/commands/client/connection.ts",
  find: "selected !== undefined && options.staysOnNode",
  replace: "false",
  test: "tests/cli/commands/client/selected_node_test.ts",
}, {
  name: "selected-node-not-first",
  file: "src/client/routing/server_order.ts",
  find: "this.#prefersFirst || ",
  replace: "",
  test: "tests/cli/commands/client/selected_node_test.ts",
}] satisfies SourceMutant[];
