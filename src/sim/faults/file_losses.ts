/**
 * Damage to the files of a simulated node: somebody who makes room removes some of them while it is stopped.
 *
 * @module
 */
import type { SimDisk } from "../../platform/virtual/mod.ts";
import { LOCK_FILE_NAME, recoverLog, surveyDirectory } from "../../storage/mod.ts";
import type { Fault, LostFiles } from "./actions.ts";
import { DATA_PATH } from "../host.ts";
import { type DirectoriesWorld, setBackUnseen } from "./directories.ts";

const LOCK_PATH = `${DATA_PATH}/${LOCK_FILE_NAME}`;

type FileLoss = Extract<Fault, { readonly kind: "fileLoss" }>;

export function canLose(world: DirectoriesWorld, { node, files }: FileLoss): boolean {
  return pathsToLose(world.machine(node).disk, files).length > 0;
}

/** The paths of these files. None if the disk has no such file. */
function pathsToLose(disk: SimDisk, files: LostFiles): string[] {
  if (disk.kindOf(LOCK_PATH) !== "file") return [];
  const survey = surveyDirectory(disk, DATA_PATH);
  if (files === "snapshot") return survey.snapshots.map(({ path }) => path);
  const segments = survey.segments.map(({ path }) => path);
  const inner = segments.slice(1, -1);
  return {
    firstSegment: segments.slice(0, 1),
    middleSegment: inner.slice(inner.length >>> 1).slice(0, 1),
    lastSegment: segments.slice(-1),
    allSegments: segments,
  }[files];
}

/** Until the log begins anew after a snapshot, it is the whole log of an earlier day, and tells of no snapshot. */
function reachesSnapshot(disk: SimDisk): boolean {
  const { segments, snapshots } = surveyDirectory(disk, DATA_PATH);
  const position = snapshots.at(-1)?.header?.position;
  return position !== undefined && recoverLog(disk, DATA_PATH, segments, position, true).end !== undefined;
}

/** Ends a node and removes these files, durably. */
export function loseFiles(world: DirectoriesWorld, { node, files }: FileLoss): void {
  const machine = world.machine(node);
  const { disk } = machine;
  machine.kill();
  world.soundness.forgets(node);
  if (files === "snapshot") {
    if (reachesSnapshot(disk)) world.checker.onSnapshotLost(node);
    else setBackUnseen(world, node);
  }
  // What people do is not disturbed by what is wrong with the disk of a node.
  const { beforeOperation } = disk;
  disk.beforeOperation = undefined;
  for (const path of pathsToLose(disk, files)) disk.remove(path);
  disk.syncDirectory(DATA_PATH);
  disk.beforeOperation = beforeOperation;
}
