/**
 * The storage layer's `FileSystem` on Deno's synchronous file APIs. All failures become `FileSystemError`.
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
  LockFileWriter,
  type ReadFile,
  type RemoveOptions,
} from "../../../storage/mod.ts";
import { GarbageFiles } from "./garbage_files.ts";

const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;

/** Maps errno names to storage error codes. Anything else becomes `io`. */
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
/** EFBIG on Linux and macOS. Deno sets no `code` for it, so match the errno in the message. */
const FILE_TOO_LARGE = / \(os error 27\)/;
/** Deno's advice to grant all permissions would mislead, because a node drops those it does not need. */
const SYSTEM_PATH = /^Requires all access/;

export class DenoFileSystem implements FileSystem {
  readonly #garbage = new GarbageFiles();
  readonly #renamed = new RenamedFile();

  makeDirectory(path: string): void {
    withFsErrors("makeDirectory", path, () => {
      const missing = findMissingDirectories(path);
      if (missing.length === 0) return syncParentIfAllowed(path);
      Deno.mkdirSync(path, { recursive: true, mode: DIRECTORY_MODE });
      for (const created of missing) syncDirectory(dirname(created));
    });
  }

  kindOf(path: string): "file" | "directory" | "other" | "nothing" {
    return withFsErrors("stat", path, () => {
      const info = statOrUndefined(path);
      if (info === undefined) return "nothing";
      if (info.isSymlink) return "other";
      return info.isFile ? "file" : info.isDirectory ? "directory" : "other";
    });
  }

  modeOf(path: string): number | undefined {
    return withFsErrors("stat", path, () => {
      const mode = Deno.lstatSync(path).mode;
      return mode === null ? undefined : mode & 0o7777;
    });
  }

  makePrivate(path: string): void {
    withFsErrors("chmod", path, () => Deno.chmodSync(path, FILE_MODE));
  }

  list(path: string): string[] {
    return withFsErrors("list", path, () => [...Deno.readDirSync(path)].map((entry) => entry.name).sort());
  }

  read(path: string): Uint8Array {
    return withFsErrors("read", path, () => Deno.readFileSync(path));
  }

  openRead(path: string): ReadFile {
    return withFsErrors(
      "open",
      path,
      () => new DenoReadFile(path, this.#renamed.take(path) ?? Deno.openSync(path), this.#garbage),
    );
  }

  identityOf(path: string): number | undefined {
    return withFsErrors("stat", path, () => {
      const { ino, birthtime } = Deno.lstatSync(path);
      if (ino === null || ino === 0) return undefined;
      // Include the birth time, because a restored file can reuse its old inode number. Exclude the device
      // number, which can change across reboots.
      const fingerprint = new TextEncoder().encode(`${ino} ${birthtime?.getTime() ?? 0}`);
      return (ino % 2 ** 20) * 2 ** 32 + crc32(fingerprint) + 1;
    });
  }

  changedMsOf(path: string): number | undefined {
    return withFsErrors("stat", path, () => Deno.lstatSync(path).ctime?.getTime());
  }

  modifiedMsOf(path: string): number | undefined {
    const { mtime, birthtime } = withFsErrors("stat", path, () => Deno.lstatSync(path));
    return mtime === null ? undefined : Math.max(mtime.getTime(), birthtime?.getTime() ?? 0);
  }

  nowMs(): number {
    return Date.now();
  }

  openAppend(path: string, options: { create: boolean }): AppendFile {
    return withFsErrors("open", path, () => {
      const held = options.create ? undefined : this.#renamed.take(path);
      const file = held ?? Deno.openSync(path, { append: true, createNew: options.create, mode: FILE_MODE });
      return new DenoAppendFile(path, file);
    });
  }

  rename(from: string, to: string): void {
    withFsErrors("rename", from, () => {
      if (Deno.lstatSync(from).isFile) return this.#renamed.rename(from, to, dirname(to));
      this.#renamed.release();
      Deno.renameSync(from, to);
    });
  }

  remove(path: string, { isGarbage, isUnfinished }: RemoveOptions = {}): void {
    this.#renamed.take(path)?.close();
    withFsErrors("remove", path, () => {
      if (isGarbage) this.#garbage.remove(path);
      else if (isUnfinished) this.#garbage.removeUnfinished(path);
      else Deno.removeSync(path);
    });
  }

  /** Resolves once background truncation has closed all its files. */
  whenRemoved(): Promise<void> {
    return this.#garbage.truncations;
  }

  syncDirectory(path: string): void {
    withFsErrors("syncDirectory", path, () => syncDirectory(path, this.#renamed.take(path)));
  }

  lock(path: string): DirectoryLock {
    const lockPath = `${path}/${LOCK_FILE_NAME}`;
    return withFsErrors("lock", lockPath, () => {
      const options = { read: true, write: true, create: true, mode: FILE_MODE };
      const file = Deno.openSync(lockPath, options);
      try {
        if (!file.tryLockSync(true)) {
          throw new FileSystemError("locked", "lock", lockPath, describeHolder(lockPath));
        }
        // The contents are only metadata for the next process. The kernel holds the lock and releases it on
        // exit.
        const notes = new LockFileWriter(
          Deno.readFileSync(lockPath),
          Deno.pid,
          Date.now,
          {
            write: (text, resize) =>
              withFsErrors("note", lockPath, () => {
                // Overwrite in place: the disk may be full, and a freed block might not be available again.
                file.seekSync(0, Deno.SeekMode.Start);
                writeAll(file, text);
                if (resize) file.truncateSync(text.length);
              }),
            sync: () => withFsErrors("note", lockPath, () => file.syncDataSync()),
          },
        );
        const { ino } = Deno.lstatSync(lockPath);
        return Object.assign(notes, {
          isReplaced: () => {
            const found = withFsErrors("stat", lockPath, () => statOrUndefined(lockPath));
            return found !== undefined && found.ino !== ino;
          },
          close: () => {
            this.#garbage.finish(); // files must not vanish under the next lock holder
            notes.release();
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
  /** An inode number cannot be reused while the file is open. */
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
    return withFsErrors("append", this.path, () => {
      const count = this.#file.writeSync(bytes);
      this.#sizeBytes += count;
      return count;
    });
  }

  sync(): void {
    withFsErrors("sync", this.path, () => this.#file.syncDataSync());
  }

  truncate(sizeBytes: number): void {
    withFsErrors("truncate", this.path, () => {
      this.#file.truncateSync(sizeBytes);
      this.#sizeBytes = sizeBytes;
    });
  }

  isInPlace(): boolean {
    const found = withFsErrors("stat", this.path, () => statOrUndefined(this.path));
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
  /** The current file offset, tracked to avoid seeks. */
  #position = 0;

  constructor(path: string, file: Deno.FsFile, garbage: GarbageFiles) {
    this.path = path;
    this.#file = file;
    this.#garbage = garbage;
    this.sizeBytes = statOrClose(file).size;
    garbage.addReader(path);
  }

  read(offset: number, into: Uint8Array): number {
    return withFsErrors("read", this.path, () => {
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
    this.#garbage.removeReader(this.path);
  }
}

/** Avoids leaking the descriptor when a constructor throws. */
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
 * Fsyncs the parent of an existing directory, in case its creator was killed before doing so. If the parent
 * is inaccessible, another user created the directory for the node.
 */
function syncParentIfAllowed(path: string): void {
  try {
    syncDirectory(dirname(path));
  } catch (error) {
    if (!isDenied(error)) throw error;
  }
}

/** The directories to create for `path`, outermost first. */
function findMissingDirectories(path: string): string[] {
  const missing: string[] = [];
  for (let at = path; statOrUndefined(at) === undefined; at = dirname(at)) {
    missing.unshift(at);
    if (dirname(at) === at) break;
  }
  return missing;
}

function dirname(path: string): string {
  const trimmed = path.replace(/\/+$/, "");
  const slash = trimmed.lastIndexOf("/");
  if (slash < 0) return ".";
  return slash === 0 ? "/" : trimmed.slice(0, slash);
}

function statOrUndefined(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.lstatSync(path);
  } catch (error) {
    // NotADirectory: a parent component is a file, so the path does not exist.
    if (error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory) return undefined;
    throw error;
  }
}

/** Describes the process that holds the directory's lock, if any. Writes nothing and retains no lock. */
export function findLockHolder(path: string): string | undefined {
  const lockPath = `${path}/${LOCK_FILE_NAME}`;
  try {
    using file = Deno.openSync(lockPath);
    return file.tryLockSync(false) ? undefined : describeHolder(lockPath);
  } catch {
    return undefined; // missing or unreadable
  }
}

function describeHolder(lockPath: string): string {
  const { pid } = decodeLockText(Deno.readFileSync(lockPath)) ?? { pid: 0 };
  return pid > 0 ? `by process ${pid}` : "by another process";
}

function withFsErrors<T>(operation: string, path: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    if (error instanceof FileSystemError) throw error;
    const { code, message } = error instanceof Error
      ? error as Error & { readonly code?: string }
      : { code: undefined, message: String(error) };
    if (SYSTEM_PATH.test(message)) {
      throw new FileSystemError("badPath", operation, path, "Deno denies access to /dev, /proc and /sys");
    }
    const ourCode = isDenied(error)
      ? "denied"
      : FILE_TOO_LARGE.test(message)
      ? "fileTooLarge"
      : CODES[code ?? ""] ?? "io";
    // Strip the operation and path that Deno appends; FileSystemError already has both.
    throw new FileSystemError(ourCode, operation, path, message.replace(/ \(os error \d+\).*$/s, ""));
  }
}

function isDenied(error: unknown): boolean {
  return error instanceof Deno.errors.NotCapable || error instanceof Deno.errors.PermissionDenied;
}

/**
 * Keeps a file and its directory open across a rename, until the current task ends.
 *
 * Storage renames a file, fsyncs the directory and reopens the file. Running out of descriptors after the
 * rename would be fatal, and another thread can take the last one at any time. Both are therefore opened
 * beforehand, when a failure only delays the write.
 */
class RenamedFile {
  readonly #held = new Map<string, Deno.FsFile>();

  /** @param directory the parent of `to` */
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

  /** Transfers ownership of the handle for `path`, if one is held. The caller must close it. */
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
