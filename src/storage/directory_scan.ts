/**
 * What is in a data directory, by name and by header: read once, never changed.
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
  contradictionOf,
  decodeSegmentHeader,
  type SegmentHeader,
  segmentSequence,
} from "./wal/segment_format.ts";
import { decodeSnapshotHeader, type SnapshotHeader, snapshotIndex } from "./snapshot/snapshot_format.ts";

/** The names that files have until they are whole: a segment, a snapshot, one that is received. */
const UNFINISHED_NAME = /^(log-\d{16}\.pack|snapshot-\d{16}\.pack(\.received)?)\.tmp$/;

/** The directory may be whole without it. A backup, which is the advice for other damage, would then lose writes. */
const STRANGE_SNAPSHOT = " than the log: if it was copied here, move it away first, and start the node again";

/** A file by its name, and its header or what is wrong with it. */
interface SurveyedFile<Header> {
  readonly path: string;
  readonly sizeBytes: number;
  readonly header: Header | undefined;
  readonly problem: string | undefined;
  /** The version of a format that this build does not read. */
  readonly otherVersion: number | undefined;
}

export interface SegmentFile extends SurveyedFile<SegmentHeader> {
  readonly sequence: number;
}

export interface SnapshotFile extends SurveyedFile<SnapshotHeader> {
  readonly index: number;
}

export interface Survey {
  /** By sequence, the lowest first. */
  readonly segments: readonly SegmentFile[];
  /** By index, the lowest first. */
  readonly snapshots: readonly SnapshotFile[];
  /** The paths of files that were being made. */
  readonly unfinished: readonly string[];
  /** Names that this build does not know. */
  readonly unknown: readonly string[];
  /** Whose directory it is, according to its newest readable file. */
  readonly owner: FileOwner | undefined;
}

export function surveyDirectory(fileSystem: FileSystem, path: string): Survey {
  const names = fileSystem.list(path);
  const segments: SegmentFile[] = [];
  const snapshots: SnapshotFile[] = [];
  const unfinished: string[] = [];
  const unknown: string[] = [];
  for (const name of names) {
    const [sequence, index] = [segmentSequence(name), snapshotIndex(name)];
    if (sequence !== undefined) {
      const file = readHeader(fileSystem, `${path}/${name}`, decodeSegmentHeader);
      segments.push({
        sequence,
        ...withProblem(file, file.header && contradictionOf(file.header, sequence)),
      });
    } else if (index !== undefined) {
      const file = readHeader(fileSystem, `${path}/${name}`, decodeSnapshotHeader);
      snapshots.push({ index, ...withProblem(file, file.header && misnamed(file.header, index)) });
    } else if (UNFINISHED_NAME.test(name)) unfinished.push(`${path}/${name}`);
    else if (name !== LOCK_FILE_NAME) unknown.push(name);
  }
  const owner = (segments.findLast(({ header }) => header !== undefined) ??
    snapshots.findLast(({ header }) => header !== undefined))?.header?.owner;
  return {
    segments: segments.map((file) => withProblem(file, strangeTo(owner, file.header))),
    snapshots: snapshots.map((file) => withProblem(file, strangeTo(owner, file.header, STRANGE_SNAPSHOT))),
    unfinished,
    unknown,
    owner,
  };
}

/**
 * Refuses files of another format, and a directory of another cluster, node or state machine.
 *
 * @param machineName undefined for a caller that does not look at what the entries say
 * @throws DataDirectoryError, IdentityError
 */
export function checkOwner(
  survey: Survey,
  clusterId: string,
  node: number,
  machineName: string | undefined,
): void {
  const files = [...survey.segments, ...survey.snapshots];
  const other = files.find(({ otherVersion }) => otherVersion !== undefined);
  if (other !== undefined) {
    throw new DataDirectoryError(
      other.path,
      `${other.path}: format ${other.otherVersion}, this build reads ${FORMAT_VERSION}..${FORMAT_VERSION}: ` +
        "use the build that wrote it",
    );
  }
  refuseMixedFiles(files);
  for (const { path, header } of files) {
    if (header === undefined) continue;
    if (header.owner.clusterId !== clusterId) {
      throw new IdentityError(
        `${path}: belongs to cluster "${header.owner.clusterId}", this node is of cluster "${clusterId}": ` +
          "use that cluster's configuration or another data directory",
      );
    }
    if (header.owner.node !== node) {
      throw new IdentityError(
        `${path}: belongs to node ${header.owner.node}, this is node ${node}: ` +
          `start node ${header.owner.node} with it or use another data directory`,
      );
    }
    const theirs = header.owner.machineName;
    if (machineName !== undefined && theirs !== "" && theirs !== machineName) {
      throw new IdentityError(
        `${path}: belongs to the state machine "${theirs}", and this program runs "${machineName}": ` +
          "use the program that runs that one, or another data directory",
      );
    }
  }
}

/** No node starts with such a directory. And with another one in its place, the node would lack what this one holds. */
function refuseMixedFiles(files: readonly (SegmentFile | SnapshotFile)[]): void {
  const [first, ...others] = files.flatMap(({ path, header }) =>
    header === undefined
      ? []
      : { path, whose: `node ${header.owner.node} of cluster "${header.owner.clusterId}"` }
  );
  const other = others.find(({ whose }) => whose !== first?.whose);
  if (first === undefined || other === undefined) return;
  throw new IdentityError(
    `${other.path}: belongs to ${other.whose}, and ${first.path} to ${first.whose}: ` +
      "move away the files that were copied here, and keep the others; a node uses only files that it wrote itself",
  );
}

/**
 * The uid of the cluster that a directory surely belongs to, else "". An entry counts only if it is committed: a later
 * leader may replace it, and draw another uid. A header gets the uid only after that.
 */
export function committedUidOf(
  { segments, snapshots }: Pick<Survey, "segments" | "snapshots">,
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
): SurveyedFile<Header> {
  const kind = fileSystem.kindOf(path);
  if (kind !== "file") {
    throw new DataDirectoryError(path, `${path} is not a file but ${KINDS[kind]}: move it elsewhere`);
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

function withProblem<File extends SurveyedFile<unknown>>(file: File, problem: string | undefined): File {
  return problem === undefined ? file : { ...file, header: undefined, problem };
}

function misnamed({ position }: SnapshotHeader, index: number): string | undefined {
  if (position.index === index) return undefined;
  return `the file is named as the snapshot of entry ${index}, and its header is that of entry ${position.index}`;
}

/** A file that was copied here from another directory of the same node is not a part of this one. */
function strangeTo(
  owner: FileOwner | undefined,
  header: { readonly owner: FileOwner } | undefined,
  more = "",
): string | undefined {
  if (owner === undefined || header === undefined) return undefined;
  if (
    header.owner.clusterId !== owner.clusterId || header.owner.node !== owner.node ||
    header.owner.directoryId.every((byte, at) => byte === owner.directoryId[at])
  ) return undefined;
  return `the file is from another data directory${more}`;
}

/** The name of the state machine of a directory, unless that is the key-value store, or no file says it. */
export function otherMachineIn(fileSystem: FileSystem, path: string): string | undefined {
  const owner = fileSystem.kindOf(path) === "directory" ? surveyDirectory(fileSystem, path).owner : undefined;
  const { machineName = "" } = owner ?? {};
  return machineName === "" || machineName === KEY_VALUE_NAME ? undefined : machineName;
}
