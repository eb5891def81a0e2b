/**
 * What a simulated node is told: the settings of the run in the place of a configuration file, and of limits that a short
 * run would never meet.
 *
 * @module
 */
import { defaultClusterConfig } from "../config/mod.ts";
import type { NodeOptions } from "../node/node_options.ts";
import type { Proof } from "../node/platform.ts";
import { type Configuration, type NodeId, RAFT_RULES } from "../raft/mod.ts";
import type { ReplicaOptions } from "../replica/mod.ts";
import type { MachineWorld } from "./host_world.ts";
import type { Mutant } from "./mutant.ts";
import type { Settings } from "./settings.ts";

const DEFAULTS = defaultClusterConfig();
const MAX_PENDING_REQUESTS = 1_000;
/** Longer than any run: the clocks of two lives never show the same time. */
const CLOCKS_APART_MS = 2 ** 40;

const CLUSTER = "sim";

/** What the certificate of a node proves to the nodes of the cluster; undefined without TLS. */
export function proofOf(
  node: NodeId,
  { settings, isForeign = false }: Pick<MachineWorld, "settings" | "isForeign">,
): Proof | undefined {
  if (!settings.hasTls) return undefined;
  return isForeign
    ? { name: undefined, problem: "its certificate is not from an authority that is trusted here" }
    : { name: { cluster: CLUSTER, node }, problem: "" };
}

export function nodeOptions(
  node: NodeId,
  { heartbeatMs, electionTimeoutMs, lingerMs, segmentBytes, snapshotAfterBytes, hasTls }: Settings,
  members: Configuration,
  flags: Pick<NodeOptions, "isNewCluster" | "isRejoining">,
): NodeOptions {
  return {
    config: {
      ...DEFAULTS,
      clusterId: CLUSTER,
      // Optional, because simulated clients have no TLS. Nodes always use it then.
      tls: hasTls ? { ca: "", optional: true } : undefined,
      heartbeatMs,
      electionTimeoutMs,
      lingerMs,
      hasConsole: true,
      segmentBytes,
      snapshotAfterBytes,
    },
    node,
    dataDirectory: "/data",
    members,
    ...flags,
  };
}

/**
 * The options of a real node, except that some sizes are small, so that runs meet their edges. `life` counts the
 * processes.
 */
export function replicaOptions(
  options: ReplicaOptions,
  settings: Settings,
  mutant: Mutant | undefined,
  life: number,
): ReplicaOptions {
  return {
    ...options,
    raft: {
      ...options.raft,
      maxAppendBytes: settings.maxAppendBytes,
      keptLogBytes: settings.keptLogBytes,
      loadedLogBytes: settings.loadedLogBytes,
      maxInflightAppends: settings.maxInflightAppends,
      maxInflightBytes: settings.maxAppendBytes * 4,
      clockOrigin: mutant?.clocksBeginAlike ? 1 : life * CLOCKS_APART_MS,
      ...(mutant?.rules === undefined ? {} : { rules: { ...RAFT_RULES, ...mutant.rules } }),
    },
    maxPendingRequests: MAX_PENDING_REQUESTS,
    maxCommandsAtOnce: settings.maxCommandsAtOnce,
    snapshotChunkBytes: settings.snapshotChunkBytes,
  };
}
