/**
 * The Raft consensus core: a deterministic state machine that performs no I/O.
 *
 * ```ts
 * import { decodeMembership, encodeMembership } from "../../packraft/mod.ts";
 * import { ADDRESS_BOOK } from "../config/addresses/mod.ts";
 * import { NOTHING_RECOVERED, RaftServer } from "./mod.ts";
 *
 * const address = { host: "127.0.0.1", peerPort: 8001, clientPort: 9001 };
 * const self = { id: 1, ...address, role: "voter", incarnation: 0, admission: 0 } as const;
 * const server = new RaftServer(
 *   {
 *     id: 1,
 *     configuration: { index: 0, term: 0, clusterUid: "", hasAddresses: false, members: [self] },
 *     codec: { encode: encodeMembership, decode: decodeMembership },
 *     addresses: ADDRESS_BOOK,
 *     heartbeatMs: 30,
 *     electionTimeoutMs: { min: 180, max: 360 },
 *     maxAppendBytes: 1 << 20,
 *     keptLogBytes: 1 << 23,
 *     maxInflightAppends: 16,
 *     maxInflightBytes: 1 << 24,
 *     clockOrigin: 1,
 *     random: () => 0.5,
 *   },
 *   NOTHING_RECOVERED,
 *   0,
 * );
 * server.step({ kind: "time", nowMs: 1000 });
 * const { persist } = server.ready(); // its own vote, which must be persisted
 * if (persist === undefined) throw new Error("unreachable");
 * server.step({ kind: "persisted", sequence: persist.sequence });
 * if (server.view().role !== "leader") throw new Error("unreachable");
 * ```
 *
 * @module
 */
export * from "./types.ts";
export { findMember, isNewer, withAddresses } from "./membership/configurations.ts";
export { entryBytes } from "./log/entry_list.ts";
export { lastIndexAfter, lastIndexOf } from "./log/entry_span.ts";
export { hasConflictingLevels } from "./membership/feature_levels.ts";
export type { RaftOptions } from "./options.ts";
export { isSlowNetwork, MAX_OPEN_BATCHES, nextBatchMs, type OpenBatch } from "./pacing.ts";
export { RAFT_RULES, type ReadRequestFacts, type Rules, SKIPPED_TERMS } from "./extension_rules.ts";
export { MAX_COMMITTED, RaftServer } from "./server.ts";
export { FOREIGN_NODE_NOTICE } from "./rejoin/incarnations.ts";
export { preferKeptUp } from "./transfer.ts";
export type { RaftView } from "./view.ts";
export { createRoleReason, type RoleReason } from "./role_reasons.ts";
export { RaftLog } from "./log/log.ts";
export { ackLatencyMs } from "./replication/progress.ts";
