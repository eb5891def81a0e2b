/**
 * `drafty check DIR` checks whether every byte of a node's data directory is as it was written, and what a start would
 * do with it. It changes nothing and takes no lock.
 *
 * @module
 */
import { counted } from "../../../diagnostics/explain/phrases.ts";
import { describeDamage, inspectDirectory, type Inspection } from "../../../storage/mod.ts";
import { onDirectory } from "./data_directory_argument.ts";
import { extentOf } from "./directory_summary.ts";
import { EXIT_CODES } from "../../errors.ts";
import { jsonFrom, jsonLine } from "../../formats/json.ts";
import { sizeOf } from "../../formats/render.ts";
import { showReading } from "./read_progress.ts";

/** A problem, and the exit code for its kind. */
interface Problem {
  readonly text: string;
  readonly exitCode: number;
}

export const runCheck = onDirectory("check", (path, given, io) => {
  const inspection = showReading(io, (files) => inspectDirectory(files, path));
  const problems = problemsOf(inspection);
  const exitCode = problems[0]?.exitCode ?? 0;
  if (given.flags.has("json")) io.out(jsonLine(jsonFrom(jsonOfInspection(inspection, problems))));
  else io.out(textOf(inspection, problems).map((line) => line + "\n").join(""));
  return Promise.resolve(exitCode);
});

/** Damage comes first, because the first problem decides the exit code. */
function problemsOf(inspection: Inspection): Problem[] {
  const { damage, missingSegment, lockProblem, modeProblem, unknown, path } = inspection;
  const problems: Problem[] = damage.map((one) => ({
    text: describeDamage(one),
    exitCode: EXIT_CODES.corruption,
  }));
  if (missingSegment !== undefined) {
    problems.push({
      text:
        `${path}/${missingSegment}: the last segment is missing: put it back, with any other that was taken away`,
      exitCode: EXIT_CODES.corruption,
    });
  }
  if (lockProblem !== undefined) problems.push({ text: lockProblem, exitCode: EXIT_CODES.corruption });
  for (const name of unknown) {
    problems.push({
      text: `${path}/${name}: not a file of drafty's: a start refuses it`,
      exitCode: EXIT_CODES.dataDirectory,
    });
  }
  if (modeProblem !== undefined) {
    problems.push({ text: `${modeProblem}, or a start refuses it`, exitCode: EXIT_CODES.dataDirectory });
  }
  return problems;
}

function textOf(inspection: Inspection, problems: readonly Problem[]): string[] {
  const { path, owner, segments, snapshots, tear, copied, missingSegment, superfluous, recall } = inspection;
  const uid = inspection.clusterUid;
  const whose = owner === undefined
    ? ""
    : `, node ${owner.node} of cluster "${owner.clusterId}"${uid && ` (uid ${uid})`}`;
  const bytes = [...segments, ...snapshots].reduce((sum, file) => sum + file.bytes, 0);
  const lines = [
    `${path}${whose}: ${counted(segments.length, "segment")}, ${counted(snapshots.length, "snapshot")}, ` +
    sizeOf(bytes),
    extentOf(inspection),
  ];
  if (tear !== undefined) {
    lines.push(
      `a torn tail of ${tear.bytes} B at byte ${tear.offset} of ${tear.path}: power was lost; a start cuts it`,
    );
  }
  if (copied !== undefined && missingSegment === undefined) lines.push(`copied or put back: ${copied}`);
  if (superfluous.length > 0) lines.push(`${counted(superfluous.length, "file")} that a start removes`);
  for (const { text } of problems) lines.push(text);
  if (problems.length > 0) {
    const isRefused = problems.some(({ exitCode }) => exitCode === EXIT_CODES.dataDirectory);
    const next = recall === "lost" && !isRefused ? `; ${NEXT_AFTER_LOSS}` : "";
    lines.push(`${counted(problems.length, "problem")}${next}`);
  } else lines.push(segments.length === 0 ? NO_LOG : VERDICTS[recall]);
  return lines;
}

const NEXT_AFTER_LOSS = "started again, the node fetches what it lacks from the others";

/** If the lock file was emptied or removed too, nothing tells these two cases apart. */
const NO_LOG = "there is no log: either no node has run here yet, or its files were removed";

const VERDICTS = {
  whole: "every byte is what was written",
  new: "every byte is what was written: the node has promised nothing yet",
  lost: "the directory is whole, and does not hold all that the node promised",
  copied:
    "every byte is what was written; a start asks the other nodes whether the node has promised more since",
} as const;

function jsonOfInspection(inspection: Inspection, problems: readonly Problem[]): unknown {
  const { path, owner, segments, snapshots, damage, tear, superfluous, unknown, copied, lastIndex, recall } =
    inspection;
  return {
    ok: problems.length === 0,
    path,
    cluster: owner?.clusterId ?? null,
    clusterUid: inspection.clusterUid || null,
    node: owner?.node ?? null,
    recall,
    lastIndex,
    lastTerm: inspection.lastTerm,
    commitIndex: inspection.commitIndex,
    segments: segments.length,
    snapshots: snapshots.length,
    bytes: [...segments, ...snapshots].reduce((sum, file) => sum + file.bytes, 0),
    damage,
    tear: tear ?? null,
    superfluous,
    unknown,
    copied: copied ?? null,
    problems: problems.map(({ text }) => text),
  };
}
