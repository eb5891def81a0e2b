/**
 * Reads and verifies a backup file for `drafty check`, `restore` and `revert`.
 *
 * @module
 */
import { PackraftError, registerNativeCrc32 } from "../../../../packraft/mod.ts";
import { decodeHeaderPage, SnapshotMismatchError } from "../../../state_machine/mod.ts";
import { readBackupHeader, readPages, type RestorableState, SnapshotDamage } from "../../../storage/mod.ts";
import { CommandError, UsageError } from "../../errors.ts";
import { checkFileKind } from "../../formats/file_kinds.ts";
import { type CliIo, IoError } from "../../terminal/io.ts";
import { withReadProgress } from "./read_progress.ts";
import { formatSize } from "../../../text/mod.ts";

export interface BackupSummary {
  readonly path: string;
  readonly bytes: number;
  readonly cluster: string;
  readonly clusterUid: string;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The Unix time of the last log entry. */
  readonly writtenMs: number;
}

/** Verifies every checksum and loads the backup into `state`. Without `state`, it needs constant memory. */
export function readBackup(path: string, io: CliIo, state?: RestorableState): BackupSummary {
  requireFile(path);
  checkFileKind(path, ["backup"]);
  registerNativeCrc32(process.getBuiltinModule("node:zlib").crc32);
  return withReadProgress(io, (files) => {
    const file = files.openRead(path);
    try {
      const { owner: { clusterId: cluster, clusterUid }, position } = readBackupHeader(file);
      const [firstPage = new Uint8Array()] = readPages(file);
      const { lastApplied: lastIndex, time: { timeMs: writtenMs } } = decodeHeaderPage(firstPage);
      if (state === undefined) readPages(file).forEach(() => {});
      else state.restore(readPages(file));
      return {
        path,
        bytes: file.sizeBytes,
        cluster,
        clusterUid,
        lastIndex,
        lastTerm: position.term,
        writtenMs,
      };
    } catch (error) {
      if (error instanceof SnapshotMismatchError) {
        throw new CommandError(
          "badBackup",
          `${path}: ${error.message}; use the build that wrote it or another backup, or restore this one as ` +
            "it is with drafty restore --accept-mismatch",
        );
      }
      if (error instanceof PackraftError) {
        throw new CommandError(
          "badBackup",
          `cannot decode ${path} (${error.message}); use the build that wrote it`,
        );
      }
      if (!(error instanceof SnapshotDamage)) throw error;
      const fix = error.offset === 0
        ? "specify a file from drafty backup"
        : "use another copy or an earlier backup";
      throw new CommandError(
        "badBackup",
        `invalid backup ${path} at offset ${error.offset}: ${error.message}; ${fix}`,
      );
    } finally {
      file.close();
    }
  });
}

function requireFile(path: string): void {
  if (path === "-" || path === "/dev/stdin" || path.startsWith("/dev/fd/")) {
    throw new UsageError(
      "a backup is read more than once, so it cannot come from a pipe; save it to a file first",
    );
  }
  try {
    if (!Deno.statSync(path).isFile) throw new Error("not a regular file");
    Deno.openSync(path).close();
  } catch (error) {
    throw new IoError(`cannot read ${path}`, error, "check the path and its permissions");
  }
}

export function formatBackup(
  { path, bytes, cluster, clusterUid, lastIndex, writtenMs }: BackupSummary,
): string {
  return `${path}: backup of cluster "${cluster}" (uid ${clusterUid}), ${formatSize(bytes)}
last index ${lastIndex}, written at ${new Date(writtenMs).toISOString()}
no corruption found
`;
}
