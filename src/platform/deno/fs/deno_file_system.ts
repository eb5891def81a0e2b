/**
 * The file system of storage, over `Deno`: synchronous calls, real syncs, and one class of errors.
 *
 * @module
 */
import { crc32 } from "../../../../packraft/mod.ts";
import {
  type AppendFile,
  decodeLockText,
  type DirectoryLock,
  type FileSystem,
  FileSystemError,
  type FileSystemErrorCode,
  LOCK_FILE_NAME,
  LockNotes,
  type ReadFile,
  type Removal,
} from "../../../storage/mod.ts";
import { GarbageFiles } from "./garbage_files.ts";

const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;

/** The code of storage for each code of POSIX. All others become `io`. */
const CODES: Readonly<Record<string, FileSystemErrorCode>> = {
  ENOENT: "notFound",
  EEXIST: "exists",
  EACCES: "denied",
  EPERM: "denied",
  EROFS: "denied",
  ENOTDIR: "denied",
  EISDIR: "denied",
  ELOOP: "badPath",
  ENAMETOOLONG: "badPath",
  EBUSY: "badPath",
  ENOSPC: "noSpace",
  EDQUOT: "noSpace",
  EMFILE: "noDescriptor",
  ENFILE: "noDescriptor",
};
/**
 * Deno gives this error no `code`, only its number in the message: EFBIG on Linux and macOS, the limit for a file's
 * size.
 */
const FILE_TOO_LARGE = / \(os error 27\)/;
/** Deno's advice to give all permissions would not help: a node gives up those that it does not need. */
const SYSTEM_PATH = /^Requires all access/;

export class DenoFileSystem implements FileSystem {
  readonly #garbage = new GarbageFiles();
  readonly #renamed = new RenamedFile();

  makeDirectory(path: string): void {
    attempt("makeDirectory", path, () => {
      const missing = missingFrom(path);
      if (missing.length === 0) return syncParentIfAllowed(path);
      Deno.mkdirSync(path, { recursive: true, mode: DIRECTORY_MODE });
      for (const made of missing) syncDirectory(parentOf(made));
    });
  }

  kindOf(path: string): "file" | "directory" | "other" | "nothing" {
    return attempt("stat", path, () => {
      const info = statOrUndefined(path);
      if (info === undefined) return "nothing";
      if (info.isSymlink) return "other";
      return info.isFile ? "file" : info.isDirectory ? "directory" : "other";
    });
  }

  modeOf(path: string): number | undefined {
    return attempt("stat", path, () => {
      const mode = Deno.lstatSync(path).mode;
      return mode === null ? undefined : mode & 0o7777;
    });
  }

  makePrivate(path: string): void {
    attempt("chmod", path, () => Deno.chmodSync(path, FILE_MODE));
  }

  list(path: string): string[] {
    return attempt("list", path, () => [...Deno.readDirSync(path)].map((entry) => entry.name).sort());
  }

  read(path: string): Uint8Array {
    return attempt("read", path, () => Deno.readFileSync(path));
  }

  openRead(path: string): ReadFile {
    return attempt(
      "open",
      path,
      () => new DenoReadFile(path, this.#renamed.take(path) ?? Deno.openSync(path), this.#garbage),
    );
  }

  identityOf(path: string): number | undefined {
    return attempt("stat", path, () => {
      const { ino, birthtime } = Deno.lstatSync(path);
      if (ino === null || ino === 0) return undefined;
      // The inode alone is not enough: where a directory is removed and restored, the new file gets the old number.
      // The device's number is left out: it may be another after the machine has started again.
      const born = new TextEncoder().encode(`${ino} ${birthtime?.getTime() ?? 0}`);
      return (ino % 2 ** 20) * 2 ** 32 + crc32(born) + 1;
    });
  }

  changedMsOf(path: string): number | undefined {
    return attempt("stat", path, () => Deno.lstatSync(path).ctime?.getTime());
  }

  nowMs(): number {
    return Date.now();
  }

  openAppend(path: string, options: { create: boolean }): AppendFile {
    return attempt("open", path, () => {
      const held = options.create ? undefined : this.#renamed.take(path);
      const file = held ?? Deno.openSync(path, { append: true, createNew: options.create, mode: FILE_MODE });
      return new DenoAppendFile(path, file);
    });
  }

  rename(from: string, to: string): void {
    attempt("rename", from, () => {
      if (Deno.lstatSync(from).isFile) return this.#renamed.rename(from, to, parentOf(to));
      this.#renamed.release();
      Deno.renameSync(from, to);
    });
  }

  remove(path: string, { isGarbage, isUnfinished }: Removal = {}): void {
    this.#renamed.take(path)?.close();
    attempt("remove", path, () => {
      if (isGarbage) this.#garbage.remove(path);
      else if (isUnfinished) this.#garbage.removeUnfinished(path);
      else Deno.removeSync(path);
    });
  }

  /** Resolves when no file is open for its removal any more. */
  whenRemoved(): Promise<void> {
    return this.#garbage.emptied;
  }

  syncDirectory(path: string): void {
    attempt("syncDirectory", path, () => syncDirectory(path, this.#renamed.take(path)));
  }

  lock(path: string): DirectoryLock {
    const lockPath = `${path}/${LOCK_FILE_NAME}`;
    return attempt("lock", lockPath, () => {
      const options = { read: true, write: true, create: true, mode: FILE_MODE };
      const file = Deno.openSync(lockPath, options);
      try {
        if (!file.tryLockSync(true)) {
          throw new FileSystemError("locked", "lock", lockPath, describeHolder(lockPath));
        }
        // The text only tells the next process something. The lock itself is the kernel's and ends with this process.
        const notes = new LockNotes(
          Deno.readFileSync(lockPath),
          Deno.pid,
          Date.now,
          {
            write: (text, resize) =>
              attempt("note", lockPath, () => {
                // Over the old text: notes are made when the disk is full, and a block that is freed is gone.
                file.seekSync(0, Deno.SeekMode.Start);
                writeAll(file, text);
                if (resize) file.truncateSync(text.length);
              }),
            sync: () => attempt("note", lockPath, () => file.syncDataSync()),
          },
        );
        const { ino } = Deno.lstatSync(lockPath);
        return Object.assign(notes, {
          isReplaced: () => {
            const found = attempt("stat", lockPath, () => statOrUndefined(lockPath));
            return found !== undefined && found.ino !== ino;
          },
          close: () => {
            this.#garbage.finish(); // files must not vanish under whoever has the lock next
            notes.leave();
            file.close();
          },
        });
      } catch (error) {
        file.close();
        throw error;
      }
    });
  }
}

class DenoAppendFile implements AppendFile {
  readonly path: string;
  readonly #file: Deno.FsFile;
  /** No other file can get this number while this one is open. */
  readonly #inode: number | null;
  #sizeBytes: number;

  constructor(path: string, file: Deno.FsFile) {
    this.path = path;
    this.#file = file;
    const { ino, size } = statOrClose(file);
    this.#inode = ino;
    this.#sizeBytes = size;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  append(bytes: Uint8Array): number {
    return attempt("append", this.path, () => {
      const count = this.#file.writeSync(bytes);
      this.#sizeBytes += count;
      return count;
    });
  }

  sync(): void {
    attempt("sync", this.path, () => this.#file.syncDataSync());
  }

  truncate(sizeBytes: number): void {
    attempt("truncate", this.path, () => {
      this.#file.truncateSync(sizeBytes);
      this.#sizeBytes = sizeBytes;
    });
  }

  isInPlace(): boolean {
    const found = attempt("stat", this.path, () => statOrUndefined(this.path));
    return found?.ino === this.#inode && found.size === this.#sizeBytes;
  }

  close(): void {
    this.#file.close();
  }
}

class DenoReadFile implements ReadFile {
  readonly path: string;
  readonly sizeBytes: number;
  readonly #file: Deno.FsFile;
  readonly #garbage: GarbageFiles;
  /** The position of the next read without a seek. */
  #position = 0;

  constructor(path: string, file: Deno.FsFile, garbage: GarbageFiles) {
    this.path = path;
    this.#file = file;
    this.#garbage = garbage;
    this.sizeBytes = statOrClose(file).size;
    garbage.noteOpened(path);
  }

  read(offset: number, into: Uint8Array): number {
    return attempt("read", this.path, () => {
      if (offset !== this.#position) this.#file.seekSync(offset, Deno.SeekMode.Start);
      let done = 0;
      while (done < into.length) {
        const count = this.#file.readSync(into.subarray(done));
        if (count === null) break;
        done += count;
      }
      this.#position = offset + done;
      return done;
    });
  }

  close(): void {
    this.#file.close();
    this.#garbage.noteClosed(this.path);
  }
}

/** For constructors: if they throw, nobody has the file to close it. */
function statOrClose(file: Deno.FsFile): Deno.FileInfo {
  try {
    return file.statSync();
  } catch (error) {
    file.close();
    throw error;
  }
}

function writeAll(file: Deno.FsFile, bytes: Uint8Array): void {
  for (let done = 0; done < bytes.length;) done += file.writeSync(bytes.subarray(done));
}

function syncDirectory(path: string, directory = Deno.openSync(path)): void {
  try {
    directory.syncSync();
  } finally {
    directory.close();
  }
}

/**
 * Syncs the parent of an existing directory: the process that made the directory may have been killed before it did so.
 * If this process may not open the parent, another user made the directory for the node.
 */
function syncParentIfAllowed(path: string): void {
  try {
    syncDirectory(parentOf(path));
  } catch (error) {
    if (!isDenied(error)) throw error;
  }
}

/** The missing directories on the way to `path`, the outermost first. */
function missingFrom(path: string): string[] {
  const missing: string[] = [];
  for (let at = path; statOrUndefined(at) === undefined; at = parentOf(at)) {
    missing.unshift(at);
    if (parentOf(at) === at) break;
  }
  return missing;
}

function parentOf(path: string): string {
  const trimmed = path.replace(/\/+$/, "");
  const slash = trimmed.lastIndexOf("/");
  if (slash < 0) return ".";
  return slash === 0 ? "/" : trimmed.slice(0, slash);
}

function statOrUndefined(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.lstatSync(path);
  } catch (error) {
    // Nothing is below a file.
    if (error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory) return undefined;
    throw error;
  }
}

/** The process that has locked this directory; undefined if none has. This takes no lock and writes nothing. */
export function holderOf(path: string): string | undefined {
  const lockPath = `${path}/${LOCK_FILE_NAME}`;
  try {
    using file = Deno.openSync(lockPath);
    return file.tryLockSync(false) ? undefined : describeHolder(lockPath);
  } catch {
    return undefined; // it is not there, or not for us to read
  }
}

function describeHolder(lockPath: string): string {
  const { pid } = decodeLockText(Deno.readFileSync(lockPath)) ?? { pid: 0 };
  return pid > 0 ? `by process ${pid}` : "by another process";
}

function attempt<T>(operation: string, path: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    if (error instanceof FileSystemError) throw error;
    const { code, message } = error instanceof Error
      ? error as Error & { readonly code?: string }
      : { code: undefined, message: String(error) };
    if (SYSTEM_PATH.test(message)) {
      throw new FileSystemError("badPath", operation, path, "Deno keeps drafty out of /dev, /proc and /sys");
    }
    const ourCode = isDenied(error)
      ? "denied"
      : FILE_TOO_LARGE.test(message)
      ? "fileTooLarge"
      : CODES[code ?? ""] ?? "io";
    // Deno adds the call and the path to the words of the system, and FileSystemError has both already.
    throw new FileSystemError(ourCode, operation, path, message.replace(/ \(os error \d+\).*$/s, ""));
  }
}

function isDenied(error: unknown): boolean {
  return error instanceof Deno.errors.NotCapable || error instanceof Deno.errors.PermissionDenied;
}

/**
 * Keeps a file and its directory open across a rename, until the present task ends.
 *
 * Storage gives a file its final name, syncs the directory, and opens the file again. After the rename it cannot go back,
 * so a lack of descriptors would end the node. And the thread of the HTTP port can take the last one at any moment. So
 * both are opened before the rename, where a lack only makes the write wait.
 */
class RenamedFile {
  readonly #held = new Map<string, Deno.FsFile>();

  /** @param directory the one that `to` is in */
  rename(from: string, to: string, directory: string): void {
    this.release();
    try {
      this.#held.set(directory, Deno.openSync(directory));
      this.#held.set(to, Deno.openSync(from, { read: true, append: true }));
      Deno.renameSync(from, to);
    } catch (error) {
      this.release();
      throw error;
    }
    queueMicrotask(() => this.release());
  }

  /** Hands over the file or the directory at this path, if it is held. The caller closes it. */
  take(path: string): Deno.FsFile | undefined {
    const file = this.#held.get(path);
    this.#held.delete(path);
    return file;
  }

  release(): void {
    for (const file of this.#held.values()) file.close();
    this.#held.clear();
  }
}
