/**
 * Deletes some of a stopped node's files, as an operator might to free disk space, or destroys the end of its log.
 *
 * @module
 */
import type { SimDisk } from "../platform/mod.ts";
import {
  decodeLockText,
  FILE_HEADER_BYTES,
  LOCK_FILE_NAME,
  readEvidence,
  recoverLog,
  scanDirectory,
} from "../../src/storage/mod.ts";
import type { Fault, LostFiles } from "./actions.ts";
import { DATA_PATH } from "../host.ts";
import { type DirectoriesWorld, recordSilentRollback } from "./directories.ts";

const LOCK_PATH = `${DATA_PATH}/${LOCK_FILE_NAME}`;
const MAX_LOST_RECORDED_BYTES = 2_048;

type FileLoss = Extract<Fault, { readonly kind: "fileLoss" }>;

export function canLose(world: DirectoriesWorld, { node, files }: FileLoss): boolean {
  return pathsToLose(world.host(node).disk, files).length > 0;
}

/**
 * The paths of the files that the fault `files` would delete or damage. Empty if the disk has no such files.
 */
function pathsToLose(disk: SimDisk, files: LostFiles): string[] {
  if (disk.kindOf(LOCK_PATH) !== "file") return [];
  const survey = scanDirectory(disk, DATA_PATH);
  if (files === "snapshot") return survey.snapshots.map(({ path }) => path);
  const segments = survey.segments.map(({ path }) => path);
  const inner = segments.slice(1, -1);
  const withLostEnd = findLossOffset(disk) === undefined ? [] : segments.slice(-1);
  return {
    zeroedEnd: withLostEnd,
    truncatedEnd: withLostEnd,
    firstSegment: segments.slice(0, 1),
    middleSegment: inner.slice(inner.length >>> 1).slice(0, 1),
    lastSegment: segments.slice(-1),
    allSegments: segments,
  }[files];
}

/**
 * Chooses the offset from which the end of the last log segment is destroyed, or returns undefined if there
 * is none. The offset precedes the position that the node has recorded as durable, because a loss after that
 * position is outside drafty's guarantees.
 */
function findLossOffset(disk: SimDisk): number | undefined {
  const { recorded } = readEvidence(disk, DATA_PATH, decodeLockText(disk.read(LOCK_PATH))?.position);
  const lastSequence = scanDirectory(disk, DATA_PATH).segments.at(-1)?.sequence;
  if (recorded === undefined || recorded.segment !== lastSequence || recorded.offset === FILE_HEADER_BYTES) {
    return undefined;
  }
  // The checksum serves as a random number. A record's last 8 bytes start with a marker that is not zero.
  return Math.max(FILE_HEADER_BYTES, recorded.offset - 8 - recorded.crc % MAX_LOST_RECORDED_BYTES);
}

/**
 * Whether the log on this disk reaches the last entry of the newest snapshot. After a snapshot is installed,
 * it may not until the log is reset. Until then, it looks like a complete older log with no sign of the
 * snapshot.
 */
function reachesSnapshot(disk: SimDisk): boolean {
  const { segments, snapshots } = scanDirectory(disk, DATA_PATH);
  const position = snapshots.at(-1)?.header?.position;
  return position !== undefined && recoverLog(disk, DATA_PATH, segments, position, true).end !== undefined;
}

/** Kills a node and durably deletes the files. */
export function loseFiles(world: DirectoriesWorld, { node, files }: FileLoss): void {
  const host = world.host(node);
  const { disk } = host;
  host.kill();
  world.diskIntegrity.markDamaged(node);
  if (files === "snapshot") {
    if (reachesSnapshot(disk)) world.checker.onSnapshotLost(node);
    else recordSilentRollback(world, node);
  }
  disk.withoutFaults(() => {
    for (const path of pathsToLose(disk, files)) {
      if (files === "zeroedEnd") disk.replaceFile(path, disk.read(path).fill(0, findLossOffset(disk)));
      else if (files === "truncatedEnd") {
        disk.replaceFile(path, disk.read(path).subarray(0, findLossOffset(disk)));
      } else disk.remove(path);
    }
    disk.replaceFile(LOCK_PATH, disk.read(LOCK_PATH)); // the node may have been killed before its fsync
    disk.syncDirectory(DATA_PATH);
  });
}
