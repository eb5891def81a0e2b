/**
 * Node startup: the initial membership, the state machine and the data directory.
 *
 * @module
 */
import {
  type Configuration,
  MAX_LEVELS,
  MAX_MACHINE_NAME_BYTES,
  MAX_VERSION_BYTES,
} from "../../../packraft/mod.ts";
import { ConfigError } from "../../config/mod.ts";
import { Store } from "../../kv/mod.ts";
import { ReplicatedState, Sessions } from "../../state_machine/mod.ts";
import { isReplacing } from "../../replica/mod.ts";
import {
  DataDirectory,
  DataDirectoryError,
  type FileSystem,
  findCommittedUid,
  NO_POSITION,
  recoverLog,
  type RestorableState,
  scanDirectory,
} from "../../storage/mod.ts";
import { joinMismatchError } from "./fatal_errors.ts";
import type { NodeOptions } from "../node_options.ts";
import type { MemoryBudget, Platform } from "../../runtime/mod.ts";

/**
 * The membership fetched from a running cluster if there is one, otherwise that of the configuration file.
 */
export function createInitialConfiguration({ config, members }: NodeOptions): Configuration {
  if (members !== undefined) return members;
  const voters = config.nodes.map(({ id, host, peerPort, clientPort, httpPort }) => (
    {
      ...{ id, host, peerPort, clientPort, role: "voter", incarnation: 0, admission: 0 } as const,
      ...(httpPort === undefined ? {} : { endpoints: [{ name: "http", port: httpPort }] }),
    }
  ));
  return {
    index: 0,
    term: 0,
    clusterUid: "",
    hasAddresses: false,
    members: voters.sort((a, b) => a.id - b.id),
  };
}

/** Whether the directory contains any log segment or snapshot. */
export function hasExistingData(files: FileSystem, dataDirectory: string): boolean {
  if (files.kindOf(dataDirectory) !== "directory") return false;
  const { segments, snapshots } = scanDirectory(files, dataDirectory);
  return segments.length + snapshots.length > 0;
}

/** Reads the cluster UID from a non-empty data directory that is not open. Scans the whole log. */
export function readClusterUid(files: FileSystem, dataDirectory: string): string {
  const scan = scanDirectory(files, dataDirectory);
  const snapshot = scan.snapshots.at(-1)?.header?.position ?? NO_POSITION;
  const { partlyLoaded, entries, mark } = recoverLog(files, dataDirectory, scan.segments, snapshot, false, 0);
  return findCommittedUid(
    scan,
    partlyLoaded?.configurations ?? entries,
    Math.max(snapshot.index, mark.commitIndex),
  );
}

/**
 * Throws if `options.members` comes from a different cluster than the data directory. The node would
 * otherwise adopt that cluster's UID, and either log could then overwrite the other.
 */
export function requireSameCluster(options: NodeOptions, ownUid: string): void {
  const theirs = options.members?.clusterUid ?? "";
  if (ownUid !== "" && theirs !== "" && theirs !== ownUid) throw joinMismatchError(options, ownUid, theirs);
}

/** Creates the initial replicated state, with no entries applied. */
export function createReplicatedState(
  { machine, config, levels: configuredLevels }: Partial<NodeOptions>,
  platform: Pick<Platform, "random">,
  budget?: MemoryBudget,
): ReplicatedState {
  const store = machine === undefined
    ? new Store(new Sessions(), Math.floor(platform.random() * 2 ** 32), config?.watchBufferBytes, budget)
    : new ReplicatedState(machine);
  const levels = configuredLevels ?? store.levels;
  requireName("machine.name", store.machineName, MAX_MACHINE_NAME_BYTES);
  for (const [index, version] of levels.entries()) {
    requireName(`levels[${index}]`, version, MAX_VERSION_BYTES);
  }
  if (levels.length > MAX_LEVELS) {
    const problem =
      `levels has ${levels.length} versions, limit is ${MAX_LEVELS}; list only versions that added commands`;
    throw new ConfigError("startNode", problem, { field: "levels" });
  }
  store.levels = levels;
  return store;
}

/**
 * Throws unless a state machine name or feature level name is a string of 1 to `maxBytes` bytes. These names
 * are persisted, so an oversized one would otherwise crash the node much later.
 */
function requireName(field: string, name: string, maxBytes: number): void {
  const bytes = typeof name === "string" && name.isWellFormed() ? new TextEncoder().encode(name).length : 0;
  if (bytes >= 1 && bytes <= maxBytes) return;
  const problem = `${field} must be a string of 1 to ${maxBytes} B, got ${JSON.stringify(name)}`;
  throw new ConfigError("startNode", problem, { field });
}

export function openDirectory(
  options: NodeOptions,
  platform: Pick<Platform, "files" | "randomBytes">,
  store: RestorableState,
  loadedLogBytes = Infinity,
): DataDirectory {
  const { config: { clusterId, segmentBytes }, node, rejoin = false } = options;
  requireNoInterruptedRecovery(platform.files, options.dataDirectory);
  const generateId = () => platform.randomBytes(16);
  return DataDirectory.open(
    platform.files,
    options.dataDirectory,
    { clusterId, node },
    { generateId, segmentBytes, loadedLogBytes, isRejoining: rejoin },
    store,
  );
}

/**
 * Throws if a recovery was interrupted before its final rename. Creating an empty directory at that point
 * would look like total data loss.
 */
function requireNoInterruptedRecovery(files: FileSystem, dataDirectory: string): void {
  if (!isReplacing(files, dataDirectory)) return;
  throw new DataDirectoryError(
    dataDirectory,
    `data directory ${dataDirectory} is missing because a recovery was interrupted; run the recovery again`,
    "unfinishedRecovery",
  );
}
