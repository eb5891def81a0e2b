/**
 * An in-memory disk with fault injection: failed or silently ineffective fsyncs, short writes, a
 * full disk, bit flips and crashes.
 *
 * A crash preserves what was fsynced successfully (`disk_file.ts`). Each unsynced sector survives at random, the file
 * size can end up anywhere in the unsynced range, and an unsynced truncation can be undone. Creates, renames
 * and deletes survive at random until their directory is fsynced; renames are atomic. Directories are durable
 * on creation, because `makeDirectory` must fsync the parent.
 *
 * All randomness comes from one injected generator, so the same seed gives the same faults.
 *
 * @module
 */
import {
  type AppendFile,
  type DirectoryLock,
  type FileSystem,
  FileSystemError,
  LOCK_FILE_NAME,
  LockFileWriter,
  type ReadFile,
} from "../../src/storage/mod.ts";
import {
  type DiskFaultCounts,
  type DiskFaults,
  type DiskProbability,
  NO_FAULTS,
  ZERO_COUNTS,
} from "./disk_faults.ts";
import { SimFile } from "./disk_file.ts";
import { applyChange, type NameChange, newDirectory, type SimDirectory } from "./disk_names.ts";

export { CRASH_FAULTS, type DiskFaults } from "./disk_faults.ts";

export interface SimDiskOptions {
  /** Returns uniform random numbers in [0, 1). */
  readonly random: () => number;
  readonly faults?: Partial<DiskFaults>;
  /** The wall clock. */
  readonly nowMs?: () => number;
  /**
   * The disk's capacity, unlimited by default. Writes beyond it fail with `noSpace`. Once usage exceeds the
   * capacity, overwrites fail too, as on a copy-on-write file system.
   */
  readonly capacityBytes?: number;
  /** Called before each operation. If it throws, the operation does not happen and the caller gets the error. */
  readonly beforeOperation?: (operation: DiskOperation, path: string) => void;
}

/** Operations that modify the disk or make changes durable. */
export type DiskOperation =
  | "makeDirectory"
  | "create"
  | "append"
  | "sync"
  | "truncate"
  | "rename"
  | "remove"
  | "syncDirectory";

export class SimDisk implements FileSystem {
  readonly faults: DiskFaults;
  readonly counts: DiskFaultCounts = { ...ZERO_COUNTS };
  /** The capacity can be changed at any time. */
  capacityBytes: number;
  beforeOperation: ((operation: DiskOperation, path: string) => void) | undefined;
  /**
   * Whether the files were ever changed from outside, by an injected bit flip or an operator, rather than by
   * the node's process or a power failure. `wipe` and `exchange` do not set it.
   */
  isTampered = false;
  /**
   * Whether an operator has replaced or removed files. The host clears this flag once its node has made a new
   * write durable.
   */
  hasForeignFiles = false;
  readonly nowMs: () => number;
  readonly #random: () => number;
  readonly #directories = new Map<string, SimDirectory>();
  readonly #locks = new Map<string, DirectoryLock>();
  /** The current process's open files. */
  readonly handles = new Set<{ readonly path: string }>();
  /** Incremented each time the process is killed. */
  #incarnation = 0;
  #lastIdentity = 0;
  #usedBytes = 0;

  constructor(options: SimDiskOptions) {
    this.#random = options.random;
    this.nowMs = options.nowMs ?? (() => 0);
    this.capacityBytes = options.capacityBytes ?? Infinity;
    this.beforeOperation = options.beforeOperation;
    this.faults = { ...NO_FAULTS, ...options.faults };
  }

  // FileSystem implementation

  makeDirectory(path: string): void {
    this.#before("makeDirectory", path);
    if (this.kindOf(path) === "file") throw new FileSystemError("exists", "makeDirectory", path, "is a file");
    if (this.#directories.has(path)) return;
    this.#directories.set(path, newDirectory());
  }

  kindOf(path: string): "file" | "directory" | "other" | "nothing" {
    if (this.#directories.has(path)) return "directory";
    return this.#find(path) === undefined ? "nothing" : "file";
  }

  modeOf(path: string): number | undefined {
    return this.#directories.get(path)?.mode ?? this.#find(path)?.mode ?? 0o600;
  }

  makePrivate(path: string): void {
    this.#file("chmod", path).mode = 0o600;
  }

  list(path: string): string[] {
    return [...this.#directory("list", path).names.keys()].sort();
  }

  read(path: string): Uint8Array {
    return this.#file("read", path).bytes().slice();
  }

  openRead(path: string): ReadFile {
    const file = this.#file("open", path);
    const use = this.#handle(path);
    return {
      path,
      get sizeBytes() {
        return file.sizeBytes;
      },
      read: (offset, into) => {
        use.check("read");
        return file.read(offset, into);
      },
      close: use.close,
    };
  }

  identityOf(path: string): number | undefined {
    return this.#file("stat", path).identity;
  }

  hasBirthTime(): boolean {
    return true;
  }

  openAppend(path: string, options: { create: boolean }): AppendFile {
    if (!options.create) return this.#open(path, this.#file("open", path));
    this.#before("create", path);
    if (this.kindOf(path) !== "nothing") throw new FileSystemError("exists", "open", path, "File exists");
    return this.#open(path, this.#create(path));
  }

  rename(from: string, to: string): void {
    this.#before("rename", from);
    const file = this.#file("rename", from);
    if (this.#shouldInject("renameError")) throw ioError("rename", from);
    const [directory, fromName] = this.#split("rename", from);
    const [target, toName] = this.#split("rename", to);
    if (directory !== target) {
      throw new FileSystemError("io", "rename", from, `cannot rename across directories: ${to}`);
    }
    this.#usedBytes -= directory.names.get(toName)?.sizeBytes ?? 0;
    const change: NameChange = { kind: "rename", from: fromName, to: toName, file };
    applyChange(directory.names, change);
    directory.changes.push(change);
  }

  renameDurably(from: string, to: string): void {
    this.rename(from, to);
    this.syncDirectory(splitPath(to).directory);
  }

  remove(path: string): void {
    this.#before("remove", path);
    const file = this.#file("remove", path);
    this.#usedBytes -= file.sizeBytes;
    const [directory, name] = this.#split("remove", path);
    const change: NameChange = { kind: "remove", name, file };
    applyChange(directory.names, change);
    directory.changes.push(change);
  }

  syncFile(path: string): void {
    this.#sync(path, this.#file("sync", path), () => this.#before("sync", path));
  }

  syncDirectory(path: string): void {
    this.#before("syncDirectory", path);
    const directory = this.#directory("syncDirectory", path);
    if (this.#shouldInject("syncError")) throw ioError("syncDirectory", path);
    if (directory.changes.length === 0 || this.#shouldInject("lyingSync")) return;
    for (const change of directory.changes) applyChange(directory.durableNames, change);
    directory.changes = [];
  }

  lock(path: string): DirectoryLock {
    this.#directory("lock", path);
    if (this.#locks.has(path)) throw new FileSystemError("locked", "lock", path, "by another process");
    const lockPath = `${path}/${LOCK_FILE_NAME}`;
    const file = this.#find(lockPath) ?? this.#create(lockPath);
    const notes = new LockFileWriter(file.bytes(), 1 + this.#incarnation, {
      write: (text, resize) => resize ? this.#replace(file, text) : file.write(text, 0),
      sync: () => this.#sync(lockPath, file, () => this.#before("sync", lockPath)),
    });
    const lock: DirectoryLock = Object.assign(notes, {
      isReplaced: () => (this.#find(lockPath) ?? file) !== file,
      close: () => {
        if (this.#locks.get(path) !== lock) return;
        notes.release();
        this.#locks.delete(path);
      },
    });
    this.#locks.set(path, lock);
    return lock;
  }

  // Fault injection

  /** Simulates a power failure: unsynced data survives at random, and all handles and locks are released. */
  crash(): void {
    this.counts.crash++;
    this.killProcess();
    // Iterate over files, not names, so that a file in the middle of a rename is crashed only once.
    for (const file of this.#allFiles()) {
      file.crash((fault) => this.#shouldInject(fault), this.#random);
    }
    for (const directory of this.#directories.values()) {
      for (const change of directory.changes) {
        if (!this.#shouldInject("loseNameChange")) applyChange(directory.durableNames, change);
      }
      directory.changes = [];
      directory.names.clear();
      for (const [name, file] of directory.durableNames) directory.names.set(name, file);
    }
    this.#countUsed();
  }

  /** Simulates a process kill: no data is lost, but all handles and locks are released. */
  killProcess(): void {
    this.#incarnation++;
    this.#locks.clear();
    this.handles.clear();
  }

  /** Runs an operator's file operations, which injected faults do not affect. */
  withoutFaults(run: () => void): void {
    const { beforeOperation, faults: { syncError } } = this;
    this.beforeOperation = undefined;
    this.faults.syncError = 0;
    this.isTampered = true;
    this.hasForeignFiles = true;
    run();
    this.beforeOperation = beforeOperation;
    this.faults.syncError = syncError;
  }

  /** Erases everything, as if the disk had been replaced. */
  wipe(): void {
    this.counts.wipe++;
    this.killProcess();
    this.#directories.clear();
    this.#usedBytes = 0;
  }

  /** Replaces or deletes a directory, which must not be in use. Returns the previous one. */
  exchange(path: string, directory: SimDirectory | undefined): SimDirectory | undefined {
    this.hasForeignFiles = true;
    const before = this.#directories.get(path);
    if (directory === undefined) this.#directories.delete(path);
    else this.#directories.set(path, directory);
    this.#countUsed();
    return before;
  }

  #countUsed(): void {
    this.#usedBytes = 0;
    for (const { names } of this.#directories.values()) {
      for (const file of names.values()) this.#usedBytes += file.sizeBytes;
    }
  }

  /** Flips one bit of a file; `bit` 0 to 7. */
  flipBit(path: string, offset: number, bit = 0): void {
    this.#file("flipBit", path).flipBit(offset, bit);
    this.counts.bitFlip++;
    this.isTampered = true;
  }

  /**
   * Flips a random bit in a file's durable data. Returns the byte offset, or undefined if nothing is
   * durable.
   */
  flipRandomBit(path: string): number | undefined {
    const durableBytes = this.durableDataBytes(path);
    if (durableBytes === 0) return undefined;
    const offset = Math.floor(this.#random() * durableBytes);
    this.flipBit(path, offset, Math.floor(this.#random() * 8));
    return offset;
  }

  /** Durably replaces a file's contents, without injecting faults. Creates the file if needed. */
  replaceFile(path: string, bytes: Uint8Array): void {
    const file = this.#find(path) ?? this.#create(path);
    this.#replace(file, bytes);
    file.sync();
    this.isTampered = true;
  }

  /** Sets a directory's mode, for testing permission checks. */
  setMode(path: string, mode: number): void {
    this.#directory("setMode", path).mode = mode;
  }

  /** Grants the group access to a directory, if it exists, as the kubelet does for a pod with `fsGroup`. */
  applyFsGroup(path: string): void {
    const directory = this.#directories.get(path);
    if (directory === undefined) return;
    directory.mode |= 0o2770;
    for (const file of directory.names.values()) file.mode |= 0o660;
  }

  /** Sets the mode of every file in a directory, if it exists. */
  setFileModes(path: string, mode: number): void {
    for (const file of this.#directories.get(path)?.names.values() ?? []) file.mode = mode;
  }

  /** The bytes guaranteed to survive a crash, or undefined if the file's directory entry is not durable. */
  durableBytes(path: string): Uint8Array | undefined {
    const { directory, name } = splitPath(path);
    const file = this.#directories.get(directory)?.durableNames.get(name);
    return file?.durableBytes().slice();
  }

  /** The length of a file's durable contents, without the preallocated space. */
  durableDataBytes(path: string): number {
    return this.#file("stat", path).durableBytes().findLastIndex((byte) => byte !== 0) + 1;
  }

  /** The offset at which the latest write to a file stopped, if it was a short one. */
  shortWriteEnd(path: string): number | undefined {
    return this.#find(path)?.shortWriteEnd;
  }

  /** The paths of all files, sorted. */
  paths(): string[] {
    return [...this.#directories].flatMap(([path, { names }]) => [...names.keys()].map((n) => `${path}/${n}`))
      .sort();
  }

  // Internals

  /** Creates an empty file, whose directory entry is not yet durable. The path must not exist yet. */
  #create(path: string): SimFile {
    const [directory, name] = this.#split("open", path);
    const file = new SimFile(++this.#lastIdentity);
    directory.names.set(name, file);
    directory.changes.push({ kind: "add", name, file });
    return file;
  }

  /** Replaces a file's contents without injecting faults or syncing. */
  #replace(file: SimFile, bytes: Uint8Array): void {
    this.#usedBytes += bytes.length - file.sizeBytes;
    file.truncate(0);
    file.write(bytes);
  }

  /** Registers a handle. Its `check` throws once it is closed or its process has been killed. */
  #handle(path: string): { readonly check: (operation: string) => void; readonly close: () => void } {
    const incarnation = this.#incarnation;
    const handle = { path };
    this.handles.add(handle);
    return {
      check: (operation) => {
        if (this.handles.has(handle)) return;
        const detail = incarnation === this.#incarnation ? "the file is closed" : "the process has exited";
        throw new FileSystemError("io", operation, path, detail);
      },
      close: () => void this.handles.delete(handle),
    };
  }

  #open(path: string, file: SimFile): AppendFile {
    const handle = this.#handle(path);
    const use = (operation: DiskOperation) => {
      handle.check(operation);
      this.#before(operation, path);
    };
    return {
      path,
      identity: file.identity,
      get sizeBytes() {
        return file.sizeBytes;
      },
      append: (bytes, offset = file.sizeBytes) => {
        use("append");
        return this.#append(path, file, bytes, offset);
      },
      sync: () => {
        handle.check("sync");
        this.#sync(path, file, () => this.#before("sync", path));
      },
      truncate: (sizeBytes) => {
        use("truncate");
        this.#usedBytes += Math.min(0, sizeBytes - file.sizeBytes);
        file.truncate(sizeBytes);
      },
      isInPlace: () => this.#find(path) === file,
      close: handle.close,
    };
  }

  #append(path: string, file: SimFile, bytes: Uint8Array, offset: number): number {
    if (this.#shouldInject("appendError")) throw ioError("append", path);
    const { sizeBytes } = file;
    const spareBytes = this.capacityBytes - this.#usedBytes;
    const freeBytes = spareBytes < 0 ? 0 : spareBytes + sizeBytes - offset;
    let count = bytes.length;
    if (count > freeBytes) {
      this.counts.noSpace++;
      if (freeBytes === 0) throw new FileSystemError("noSpace", "append", path, "No space left on device");
      count = freeBytes;
    }
    if (count > 1 && this.#shouldInject("shortWrite")) count = 1 + Math.floor(this.#random() * (count - 1));
    // The kernel copies whole words, and only the end of the file can show that it stopped inside one.
    if (offset + count < sizeBytes) count = Math.min(bytes.length, count + (-(offset + count) & 7));
    file.write(count < bytes.length ? bytes.subarray(0, count) : bytes, offset);
    if (count < bytes.length) file.shortWriteEnd = offset + count;
    this.#usedBytes += file.sizeBytes - sizeBytes;
    return count;
  }

  #sync(path: string, file: SimFile, before?: () => void): void {
    try {
      before?.();
      if (this.#shouldInject("syncError")) throw ioError("sync", path);
    } catch (error) {
      if (error instanceof FileSystemError) file.failSync();
      throw error;
    }
    if (!this.#shouldInject("lyingSync")) file.sync();
  }

  #shouldInject(fault: DiskProbability): boolean {
    const probability = this.faults[fault];
    // A disabled fault consumes no random number, so it does not perturb the other faults.
    if (probability === 0 || this.#random() >= probability) return false;
    this.counts[fault]++;
    return true;
  }

  #before(operation: DiskOperation, path: string): void {
    this.beforeOperation?.(operation, path);
  }

  #find(path: string): SimFile | undefined {
    const { directory, name } = splitPath(path);
    return this.#directories.get(directory)?.names.get(name);
  }

  #file(operation: string, path: string): SimFile {
    const file = this.#find(path);
    if (file === undefined) throw notFound(operation, path);
    return file;
  }

  #directory(operation: string, path: string): SimDirectory {
    const directory = this.#directories.get(path);
    if (directory === undefined) throw notFound(operation, path);
    return directory;
  }

  #split(operation: string, path: string): [SimDirectory, string] {
    const { directory, name } = splitPath(path);
    return [this.#directory(operation, directory), name];
  }

  #allFiles(): Set<SimFile> {
    const files = new Set<SimFile>();
    for (const directory of this.#directories.values()) {
      for (const file of directory.names.values()) files.add(file);
      for (const file of directory.durableNames.values()) files.add(file);
    }
    return files;
  }
}

function splitPath(path: string): { directory: string; name: string } {
  const slash = path.lastIndexOf("/");
  return { directory: path.slice(0, Math.max(slash, 0)), name: path.slice(slash + 1) };
}

function notFound(operation: string, path: string): FileSystemError {
  return new FileSystemError("notFound", operation, path, "No such file or directory");
}

function ioError(operation: string, path: string): FileSystemError {
  return new FileSystemError("io", operation, path, "Input/output error");
}
