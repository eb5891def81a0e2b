/**
 * Errors that stop a node. Their advice must never risk destroying the last copy of the data.
 *
 * @module
 */
import { DraftyError } from "../../../packraft/mod.ts";
import type { RaftEvent } from "../../raft/mod.ts";
import { type Cluster, formatClusterName } from "../../replica/mod.ts";
import {
  CorruptLogError,
  DataDirectoryError,
  IdentityError,
  type RecoveryReport,
} from "../../storage/mod.ts";
import { InternalError } from "../errors.ts";
import type { NodeExit, NodeOptions } from "../node_options.ts";

export function toNodeExit(cause: unknown): NodeExit {
  const error = cause instanceof DraftyError ? cause : new InternalError(cause);
  return { reason: error.message, error };
}

export function cannotRejoinError(
  { node, dataDirectory }: NodeOptions,
  { damage, missingSegment }: RecoveryReport,
  { without: unusableVoters, isSuperseded }: Extract<RaftEvent, { kind: "rejoinImpossible" }>,
): Error {
  if (damage !== undefined) return new CorruptLogError(damage, dataDirectory, node);
  if (isSuperseded && missingSegment === undefined) {
    return new DataDirectoryError(
      dataDirectory,
      `node ${node} has been readmitted on another data directory since it last ran on ${dataDirectory}, and ` +
        "too few nodes are intact to go on without it; check the data path and the mounts, and look for that " +
        "directory, which may hold the only copy of a write",
      "supersededDirectory",
    );
  }
  if (missingSegment !== undefined && unusableVoters.length === 0) {
    return new DataDirectoryError(
      dataDirectory,
      `data directory ${dataDirectory} is missing its last segment, ${missingSegment}, and node ${node} ` +
        "knows no other voter with the acknowledged writes it held; restore all missing segments",
      "missingSegment",
    );
  }
  const missing = missingSegment === undefined
    ? ""
    : ` (restore its missing last segment, ${missingSegment})`;
  return new DataDirectoryError(
    dataDirectory,
    `data directory ${dataDirectory} has lost state that node ${node} acknowledged${missing}, ` +
      "and too few nodes are intact to recover it; nothing was modified, " +
      "and any data directory may hold the only copy of a write",
    "lostDurableState",
  );
}

/** Every voter is empty, but `expected_uid` or an earlier message from a peer shows that a cluster exists. */
export function bootstrapRefusedError(
  { config, dataDirectory, advise }: NodeOptions,
  clusterUid: string,
): Error {
  const [evidence, remedy] = config.expectedUid === undefined
    ? [`a peer has shown cluster uid ${clusterUid} since this node started`, "start the node again"]
    : [`expected_uid in ${config.source} is ${clusterUid}`, "remove expected_uid"];
  const join = advise?.({ code: "bootstrapRefused" }) ?? "start this node with the join option";
  return new IdentityError(
    `refusing to bootstrap a new cluster: data directory ${dataDirectory} is empty and no known voter has data, ` +
      `but ${evidence}; check the path and the mounts on every node; if the cluster runs elsewhere, ` +
      `${join}; to create a new cluster on purpose, ${remedy}`,
    "foreignCluster",
  );
}

export function duplicateNodeIdError({ node, dataDirectory }: NodeOptions): IdentityError {
  return new IdentityError(
    `duplicate node id: node ${node} is also running with a data directory other than ${dataDirectory}`,
    "duplicateNodeId",
  );
}

/**
 * The error for when the nodes at the members' addresses belong to a different cluster than the data
 * directory.
 */
export function foreignClusterError(
  { config, dataDirectory }: NodeOptions,
  own: Cluster,
  theirs: Cluster,
): Error {
  return new IdentityError(
    `data directory ${dataDirectory} belongs to ${formatClusterName(own)}, ` +
      `but the nodes in ${config.source} belong to ${formatClusterName(theirs)}; ` +
      "check the data path and the mounts on those nodes, which may have formed a new cluster on empty " +
      "directories, and then the configuration; keep every directory, since each may hold the only copy of a write",
    "foreignCluster",
  );
}

/** The nodes at the members' addresses do not match `expected_uid`, and the data directory has no UID yet. */
export function peerUidMismatchError({ config }: NodeOptions, theirs: Cluster): Error {
  return new IdentityError(
    `expected_uid in ${config.source} is ${config.expectedUid}, ` +
      `but the listed nodes belong to ${formatClusterName(theirs)}; fix their addresses or expected_uid`,
    "foreignCluster",
  );
}

/** The data directory belongs to a different cluster than the join target. */
export function joinMismatchError(
  { config, dataDirectory }: NodeOptions,
  ownUid: string,
  theirUid: string,
): Error {
  const own = formatClusterName({ clusterId: config.clusterId, clusterUid: ownUid });
  return new IdentityError(
    `data directory ${dataDirectory} belongs to ${own}, but the join target has cluster uid ${theirUid}; ` +
      "join the matching cluster, or use another data directory and keep this one (it may be the only copy)",
    "foreignCluster",
  );
}

/** A majority of the voters run a different state machine. */
export function stateMachineMismatchError(
  { node, dataDirectory }: NodeOptions,
  { own, theirs, hasEntries }: {
    readonly own: string;
    readonly theirs: string;
    readonly hasEntries: boolean;
  },
): Error {
  const advice = hasEntries
    ? "keep it, since it may be the only copy"
    : "it has no entries, so move it aside first";
  return new IdentityError(
    `node ${node} runs state machine "${own}", but a majority of voters run ${JSON.stringify(theirs)}; ` +
      `start all nodes with the cluster's program. ${dataDirectory} is tied to "${own}": ${advice}`,
    "foreignCluster",
  );
}

/** The data directory does not match `expected_uid`. */
export function directoryUidMismatchError({ config, dataDirectory }: NodeOptions, own: Cluster): Error {
  return new IdentityError(
    `data directory ${dataDirectory} belongs to ${formatClusterName(own)}, ` +
      `but expected_uid in ${config.source} is ${config.expectedUid}; use that cluster's directory or fix expected_uid`,
    "foreignCluster",
  );
}
