/**
 * A read-only scan of a data directory's file names and headers.
 *
 * @module
 */
import { decodeMembership, KEY_VALUE_NAME } from "../../packraft/mod.ts";
import type { Entry } from "../raft/mod.ts";
import { DataDirectoryError, IdentityError } from "./errors.ts";
import { type DecodedHeader, FILE_HEADER_BYTES, type FileOwner, FORMAT_VERSION } from "./file_header.ts";
import type { FileSystem } from "./file_system.ts";
import { LOCK_FILE_NAME } from "./lock_file.ts";
import {
  decodeSegmentHeader,
  type SegmentHeader,
  segmentSequence,
  validateSegmentHeader,
} from "./wal/segment_format.ts";
import { decodeSnapshotHeader, type SnapshotHeader, snapshotIndex } from "./snapshot/snapshot_format.ts";

export const CHECKPOINT_FILE_NAME = "checkpoint";
const OTHER_KNOWN_NAMES = [LOCK_FILE_NAME, CHECKPOINT_FILE_NAME, "lost+found"];
const TEMPORARY_NAME = /^(checkpoint|log-\d{16}\.pack|snapshot-\d{16}\.pack(\.received|\.verified)?)\.tmp$/;

/**
 * Ends the error message for a snapshot that belongs to a different data directory than the log. The
 * directory may be intact without that snapshot, and restoring a backup, the usual advice for damage, would
 * lose writes.
 */
const FOREIGN_SNAPSHOT_HINT =
  " than the log; if it was copied here, first move it elsewhere and restart the node";

/** A file with its header, or the reason why the header is invalid. */
interface ScannedFile<Header> {
  readonly path: string;
  readonly sizeBytes: number;
  readonly header: Header | undefined;
  readonly problem: string | undefined;
  /** The file's format version, if this build does not support it. */
  readonly otherVersion: number | undefined;
}

export interface SegmentFile extends ScannedFile<SegmentHeader> {
  readonly sequence: number;
}

export interface SnapshotFile extends ScannedFile<SnapshotHeader> {
  readonly index: number;
}

export interface DirectoryScan {
  /** Sorted by sequence. */
  readonly segments: readonly SegmentFile[];
  /** Sorted by index. */
  readonly snapshots: readonly SnapshotFile[];
  /** Paths of temporary files. */
  readonly temporary: readonly string[];
  /** Unrecognized file names. */
  readonly unknown: readonly string[];
  /**
   * The cluster, node and directory that the files belong to, according to the newest segment with a valid
   * header, or else the newest such snapshot.
   */
  readonly owner: FileOwner | undefined;
}

export function scanDirectory(fileSystem: FileSystem, path: string): DirectoryScan {
  const names = fileSystem.list(path);
  const segments: SegmentFile[] = [];
  const snapshots: SnapshotFile[] = [];
  const temporary: string[] = [];
  const unknown: string[] = [];
  for (const name of names) {
    const sequence = segmentSequence(name);
    const index = snapshotIndex(name);
    if (sequence !== undefined) {
      const file = readHeader(fileSystem, `${path}/${name}`, decodeSegmentHeader);
      segments.push({
        sequence,
        ...withProblem(file, file.header && validateSegmentHeader(file.header, sequence)),
      });
    } else if (index !== undefined) {
      const file = readHeader(fileSystem, `${path}/${name}`, decodeSnapshotHeader);
      snapshots.push({ index, ...withProblem(file, file.header && checkSnapshotName(file.header, index)) });
    } else if (TEMPORARY_NAME.test(name)) temporary.push(`${path}/${name}`);
    else if (!OTHER_KNOWN_NAMES.includes(name)) unknown.push(name);
  }
  const owner = (segments.findLast(({ header }) => header !== undefined) ??
    snapshots.findLast(({ header }) => header !== undefined))?.header?.owner;
  return {
    segments: segments.map((file) => withProblem(file, checkDirectoryId(owner, file.header))),
    snapshots: snapshots.map((file) =>
      withProblem(file, checkDirectoryId(owner, file.header, FOREIGN_SNAPSHOT_HINT))
    ),
    temporary,
    unknown,
    owner,
  };
}

/**
 * Rejects unsupported formats, and files that belong to another cluster, node or state machine.
 *
 * @param machineName undefined if the caller does not interpret the entries
 * @throws DataDirectoryError, IdentityError
 */
export function checkOwner(
  scan: DirectoryScan,
  clusterId: string,
  node: number,
  machineName: string | undefined,
): void {
  const files = [...scan.segments, ...scan.snapshots];
  const other = files.find(({ otherVersion }) => otherVersion !== undefined);
  if (other !== undefined) {
    throw new DataDirectoryError(
      other.path,
      `${other.path}: unsupported format version ${other.otherVersion} (expected ${FORMAT_VERSION}); ` +
        "use the build that wrote it",
    );
  }
  rejectMixedOwners(files);
  for (const { path, header } of files) {
    if (header === undefined) continue;
    if (header.owner.clusterId !== clusterId) {
      throw new IdentityError(
        `${path}: belongs to cluster "${header.owner.clusterId}", but this node is configured for "${clusterId}"; ` +
          "use that cluster's configuration or another data directory",
      );
    }
    if (header.owner.node !== node) {
      throw new IdentityError(
        `${path}: belongs to node ${header.owner.node}, but this is node ${node}; ` +
          `start it as node ${header.owner.node} or use another data directory`,
      );
    }
    const storedName = header.owner.machineName;
    if (machineName !== undefined && storedName !== "" && storedName !== machineName) {
      throw new IdentityError(
        `${path}: belongs to the state machine "${storedName}", but this program runs "${machineName}"; ` +
          "use the matching program or another data directory",
      );
    }
  }
}

/**
 * Throws if the files belong to more than one node or cluster. This case needs its own advice: no node can
 * use this directory, and switching to another directory would lose the data in it.
 */
function rejectMixedOwners(files: readonly (SegmentFile | SnapshotFile)[]): void {
  const [first, ...others] = files.flatMap(({ path, header }) =>
    header === undefined
      ? []
      : { path, ownerName: `node ${header.owner.node} of cluster "${header.owner.clusterId}"` }
  );
  const other = others.find(({ ownerName }) => ownerName !== first?.ownerName);
  if (first === undefined || other === undefined) return;
  throw new IdentityError(
    `${other.path}: belongs to ${other.ownerName}, but ${first.path} belongs to ${first.ownerName}; ` +
      "a node can only use its own files, so move the copied files elsewhere and keep the rest",
  );
}

/**
 * Returns the committed cluster uid, or "". An uncommitted entry does not count, because a later leader may
 * overwrite it with another uid. Headers only ever contain a committed uid.
 */
export function findCommittedUid(
  { segments, snapshots }: Pick<DirectoryScan, "segments" | "snapshots">,
  entries: readonly Entry[],
  commitIndex: number,
): string {
  const entry = entries.findLast(({ kind, index }) => kind === "configuration" && index <= commitIndex);
  if (entry !== undefined) return decodeMembership(entry.data).clusterUid;
  const files = [...segments, ...snapshots];
  return files.findLast(({ header }) => header?.owner.clusterUid)?.header?.owner.clusterUid ?? "";
}

function readHeader<Header>(
  fileSystem: FileSystem,
  path: string,
  decode: (bytes: Uint8Array) => DecodedHeader<Header>,
): ScannedFile<Header> {
  const kind = fileSystem.kindOf(path);
  if (kind !== "file") {
    throw new DataDirectoryError(
      path,
      `${path}: expected a regular file, found ${KINDS[kind]}; move it elsewhere`,
    );
  }
  const file = fileSystem.openRead(path);
  try {
    const { sizeBytes } = file;
    const bytes = new Uint8Array(FILE_HEADER_BYTES);
    const decoded = decode(bytes.subarray(0, file.read(0, bytes)));
    return {
      path,
      sizeBytes,
      header: decoded.kind === "valid" ? decoded.header : undefined,
      problem: decoded.kind === "invalid" ? decoded.problem : undefined,
      otherVersion: decoded.kind === "otherVersion" ? decoded.version : undefined,
    };
  } finally {
    file.close();
  }
}

const KINDS = {
  directory: "a directory",
  other: "a symbolic link or a special file",
  nothing: "nothing",
} as const;

function withProblem<File extends ScannedFile<unknown>>(file: File, problem: string | undefined): File {
  return problem === undefined ? file : { ...file, header: undefined, problem };
}

function checkSnapshotName({ position }: SnapshotHeader, index: number): string | undefined {
  if (position.index === index) return undefined;
  return `snapshot index mismatch: ${index} in the file name, ${position.index} in the header`;
}

/** Detects a file copied from another data directory of the same node. */
function checkDirectoryId(
  owner: FileOwner | undefined,
  header: { readonly owner: FileOwner } | undefined,
  suffix = "",
): string | undefined {
  if (owner === undefined || header === undefined) return undefined;
  if (
    header.owner.clusterId !== owner.clusterId || header.owner.node !== owner.node ||
    header.owner.directoryId.every((byte, at) => byte === owner.directoryId[at])
  ) return undefined;
  return `the file belongs to a different data directory${suffix}`;
}

/** The directory's state machine name; undefined if it is the key-value store or is not recorded. */
export function findCustomMachineName(fileSystem: FileSystem, path: string): string | undefined {
  const owner = fileSystem.kindOf(path) === "directory" ? scanDirectory(fileSystem, path).owner : undefined;
  const { machineName = "" } = owner ?? {};
  return machineName === "" || machineName === KEY_VALUE_NAME ? undefined : machineName;
}
