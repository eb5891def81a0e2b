/**
 * Makes a new cluster out of one data directory on this machine. `src/replica/force_new_cluster.ts` has the theory.
 *
 * @module
 */
import { hasPast, type NodeOptions, requireOptions, storeOf } from "../node/mod.ts";
import {
  finishReplacing,
  prepareNewPath,
  readSurvivor,
  replaceDirectory,
  requireEntries,
  type Survivor,
  writeNewBeginning,
} from "../replica/mod.ts";
import {
  CorruptLogError,
  DataDirectoryError,
  directoryErrorOf,
  type FileSystem,
  FileSystemError,
  IdentityError,
  refuseLinkAsLock,
} from "../storage/mod.ts";
import { DenoFileSystem } from "../platform/deno/mod.ts";

/** What {@linkcode recoverDirectory} needs. `machine` and `levels` are as for `startNode`; give a new machine. */
export interface RecoveryOptions extends Pick<NodeOptions, "dataDirectory" | "machine" | "levels"> {
  /**
   * The uid of the cluster that is lost, as `drafty check` shows it. The new cluster gets another one. So a call that
   * stays in your program by mistake cannot split that cluster again.
   */
  readonly lostClusterUid: string;
  /** Whether a damaged directory will do. All entries from the first damage on are then lost. By default it is refused. */
  readonly acceptsDamage?: boolean;
}

/** The cluster that a recovery has made. */
export interface Recovery {
  /** Its uid: 32 hex digits. */
  readonly clusterUid: string;
  /** It goes on after this entry, which is far above all that the lost cluster can have written. */
  readonly index: number;
  /** The path under which the old directory is kept. */
  readonly keptAs: string;
}

/**
 * Does what `drafty recover` does, for any state machine and without asking: the node of this directory becomes a
 * cluster of its own. **What only the other nodes have is lost.** So call this only when a majority of them is gone for
 * good (`docs/machines.md`).
 *
 * ```ts ignore
 * const recovery = recoverDirectory({ dataDirectory: "data/1", machine, levels, lostClusterUid });
 * ```
 *
 * @returns undefined if an earlier call was stopped before its last step, and this one has only done that step
 * @throws {DraftyError} with the code `foreignDirectory` for another cluster or machine, `directoryInUse` while the
 * node runs, `corruptLog` for damage, `outdatedProgram` if `levels` lacks one that the cluster has reached,
 * `otherLevels` if it has other names, and `badDirectory` if there is no entry to be read. The directory is then as it
 * was. After an error of the disk, call it again.
 */
export function recoverDirectory(options: RecoveryOptions): Recovery | undefined {
  requireOptions("recoverDirectory", options, ["dataDirectory", "levels"]);
  const path = nameOfDirectory(options.dataDirectory);
  try {
    return recoverAt(path, options);
  } catch (error) {
    throw directoryErrorOf(error, path);
  }
}

function recoverAt(path: string, options: RecoveryOptions): Recovery | undefined {
  const { lostClusterUid } = options;
  const files = new DenoFileSystem();
  if (finishReplacing(files, path)) return undefined;
  using _lock = lockForRecovery(files, path);
  const survivor = readSurvivor(files, path, storeOf(options, Math));
  const [damage] = survivor.inspection.damage;
  if (damage !== undefined && options.acceptsDamage !== true) {
    throw new CorruptLogError(damage, path, survivor.node);
  }
  requireEntries(survivor);
  const uid = survivor.inspection.clusterUid;
  if (uid !== lostClusterUid) {
    throw new IdentityError(
      `data directory ${path} belongs to the cluster with the uid "${uid}", and lostClusterUid is "${lostClusterUid}"; ` +
        "if it was recovered before, start the node",
    );
  }
  const keptAs = freeNameBeside(files, path);
  const made = writeBeside(files, path, survivor);
  replaceDirectory(files, path, keptAs);
  return { ...made, keptAs };
}

/** A directory by its name, and never as `.`: the names of new directories beside it begin with that name. */
export function nameOfDirectory(path: string): string {
  const plain = path.replace(/(?<=.)\/+$/, "");
  try {
    return /(^|\/)\.\.?$/.test(plain) ? Deno.realPathSync(plain) : plain;
  } catch {
    return plain; // whoever opens it says what is wrong
  }
}

/** Keeps nodes away from a directory. One that no node has used gets no lock file: `readSurvivor` refuses it. */
export function lockForRecovery(files: FileSystem, path: string): Disposable | undefined {
  if (!hasPast(files, path)) return undefined;
  refuseLinkAsLock(files, path);
  try {
    const lock = files.lock(path);
    return { [Symbol.dispose]: () => lock.close() };
  } catch (error) {
    if (!(error instanceof FileSystemError) || error.code !== "locked") throw error;
    throw new DataDirectoryError(
      path,
      `data directory ${path} is in use (${error.detail}): stop the node first`,
      "directoryInUse",
    );
  }
}

/** A free name, under which the old directory is kept. */
export function freeNameBeside(files: FileSystem, path: string): string {
  const name = `${path}.before-recovery-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}`;
  for (let count = 1;; count++) {
    const numbered = count === 1 ? name : `${name}-${count}`;
    if (files.kindOf(numbered) === "nothing") return numbered;
  }
}

/** Writes the directory of the new cluster beside the old one. If that fails, it removes what it has written. */
export function writeBeside(
  files: FileSystem,
  path: string,
  survivor: Survivor,
  onPage: (writtenBytes: number) => void = () => {},
): Omit<Recovery, "keptAs"> {
  const drawId = () => crypto.getRandomValues(new Uint8Array(16));
  const clusterUid = drawId().toHex();
  try {
    const index = writeNewBeginning(files, prepareNewPath(files, path), survivor, {
      clusterUid,
      drawId,
      onPage,
    });
    return { clusterUid, index };
  } catch (error) {
    try {
      prepareNewPath(files, path); // a full disk is not to stay full because of this
    } catch {
      // The same problem may have stopped this step too. It is reported.
    }
    throw error;
  }
}
