/**
 * What a node starts with: its members, its state machine and its directory.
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
  committedUidOf,
  DataDirectory,
  DataDirectoryError,
  type FileSystem,
  inspectDirectory,
  surveyDirectory,
} from "../../storage/mod.ts";
import { joinsAnother } from "./fatal_errors.ts";
import type { NodeOptions } from "../node_options.ts";
import type { Platform } from "../platform.ts";

/** The first members: those that a running cluster has told, else those of the configuration file. */
export function beginningOf({ config, members }: NodeOptions): Configuration {
  if (members !== undefined) return members;
  const beginning = config.nodes.map(({ id, host, peerPort, clientPort, httpPort }) => (
    {
      ...{ id, host, peerPort, clientPort, role: "voter", life: 0, admission: 0 } as const,
      ...(httpPort === undefined ? {} : { endpoints: [{ name: "http", port: httpPort }] }),
    }
  ));
  return {
    index: 0,
    term: 0,
    clusterUid: "",
    hasAddresses: false,
    members: beginning.sort((a, b) => a.id - b.id),
  };
}

/** Whether a node has written anything into this data directory. False for a new directory and for an empty disk. */
export function hasPast(files: FileSystem, dataDirectory: string): boolean {
  if (files.kindOf(dataDirectory) !== "directory") return false;
  const { segments, snapshots } = surveyDirectory(files, dataDirectory);
  return segments.length + snapshots.length > 0;
}

/** The uid that `requireOwnMembers` needs, for a directory with a past that is not open. This reads all its files. */
export function uidOfDirectory(files: FileSystem, dataDirectory: string): string {
  const { entries, commitIndex } = inspectDirectory(files, dataDirectory);
  return committedUidOf(surveyDirectory(files, dataDirectory), entries, commitIndex);
}

/**
 * Throws if the members that a node was told are not those of the cluster of its directory. The node would take their
 * uid. Then nobody could tell its log from theirs: either could overwrite the other.
 */
export function requireOwnMembers(options: NodeOptions, ownUid: string): void {
  const theirs = options.members?.clusterUid ?? "";
  if (ownUid !== "" && theirs !== "" && theirs !== ownUid) throw joinsAnother(options, ownUid, theirs);
}

/** The replicated state machine before the log has changed it. */
export function storeOf(
  { machine, config, levels: given }: Partial<NodeOptions>,
  platform: Pick<Platform, "random">,
): ReplicatedState {
  const store = machine === undefined
    ? new Store(new Sessions(), Math.floor(platform.random() * 2 ** 32), config?.watchHistoryBytes)
    : new ReplicatedState(machine);
  const levels = given ?? store.levels;
  requireName("machine.name", store.machineName, MAX_MACHINE_NAME_BYTES);
  for (const [at, version] of levels.entries()) requireName(`levels[${at}]`, version, MAX_VERSION_BYTES);
  if (levels.length > MAX_LEVELS) {
    const problem =
      `levels has ${levels.length} versions, and ${MAX_LEVELS} are allowed; name only those that brought commands`;
    throw new ConfigError("startNode", problem, { field: "levels" });
  }
  store.levels = levels;
  return store;
}

/** These names go into files and into the log. One that does not fit there would end the node much later. */
function requireName(field: string, name: string, maxBytes: number): void {
  const bytes = typeof name === "string" && name.isWellFormed() ? new TextEncoder().encode(name).length : 0;
  if (bytes >= 1 && bytes <= maxBytes) return;
  const problem = `${field} is ${JSON.stringify(name)}; give a text of 1 to ${maxBytes} B`;
  throw new ConfigError("startNode", problem, { field });
}

export function openDirectory(
  options: NodeOptions,
  platform: Pick<Platform, "files" | "randomBytes">,
  store: ReplicatedState,
): DataDirectory {
  const { config: { clusterId, segmentBytes }, node, isRejoining = false } = options;
  requireWhole(platform.files, options.dataDirectory);
  const drawId = () => platform.randomBytes(16);
  return DataDirectory.open(
    platform.files,
    options.dataDirectory,
    { clusterId, node },
    { drawId, segmentBytes, isRejoining },
    store,
  );
}

/**
 * Throws if a recovery was stopped before it had put the directory in place. With a new, empty one the node would look
 * as if it had lost everything.
 */
function requireWhole(files: FileSystem, dataDirectory: string): void {
  if (!isReplacing(files, dataDirectory)) return;
  throw new DataDirectoryError(
    dataDirectory,
    `data directory ${dataDirectory} is not there: its recovery was stopped before the last step; finish that`,
    "unfinishedRecovery",
  );
}
