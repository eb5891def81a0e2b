/**
 * Finds the segments that make up the log by following each header's back pointer, from the newest segment to
 * the one that contains the first entry after the snapshot.
 *
 * Segments outside the chain are obsolete. Repairs and log resets leave them behind, and a crash can
 * resurrect any file whose removal was not durable.
 *
 * If a required segment is missing or has an invalid header, all later ones are lost. The search then
 * restarts before the break, which yields an earlier state of the log.
 *
 * @module
 */
import type { SegmentFile } from "../directory_scan.ts";
import { segmentName } from "./segment_format.ts";

/**
 * The earliest segment that the log needs and that is missing or has an invalid header. All headers before it
 * are valid.
 */
export interface Break {
  readonly path: string;
  readonly problem: string;
}

export interface SegmentChain {
  /** Oldest first. Empty if no segment is readable. */
  readonly segments: readonly ChainedSegment[];
  readonly break: Break | undefined;
}

export interface ChainedSegment extends SegmentFile {
  readonly header: NonNullable<SegmentFile["header"]>;
}

/** @param files all segments in the directory, sorted by sequence */
export function findChain(
  directory: string,
  files: readonly SegmentFile[],
  snapshotIndex: number,
): SegmentChain {
  let segments: ChainedSegment[] = [];
  let lowestBreak: Break | undefined;
  let file = files.at(-1);
  while (file !== undefined) {
    const { header, sequence } = file;
    if (header === undefined) {
      lowestBreak = { path: file.path, problem: file.problem ?? "unreadable header" };
      segments = [];
      file = files.findLast((lower) => lower.sequence < sequence);
      continue;
    }
    segments.unshift({ ...file, header });
    const { previousSequence } = header;
    if (previousSequence === 0 || header.firstIndex <= snapshotIndex + 1) break;
    const previous = files.find((lower) => lower.sequence === previousSequence);
    if (previous === undefined) {
      const path = `${directory}/${segmentName(previousSequence)}`;
      segments = [];
      file = files.findLast((lower) => lower.sequence < previousSequence);
      // If no older segment exists either, compaction may have removed them all. The file that was really
      // lost is then the snapshot, so mention that too.
      const orSnapshot = file === undefined
        ? ` (or a snapshot at entry ${header.firstIndex - 1} or later)`
        : "";
      lowestBreak = { path, problem: `segment ${previousSequence} is missing${orSnapshot}` };
    } else file = previous;
  }
  return { segments, break: lowestBreak };
}
