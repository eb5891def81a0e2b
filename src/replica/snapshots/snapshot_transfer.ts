/**
 * The I/O for InstallSnapshot: reads chunks on the leader and stores them on the follower. The Raft core
 * decides what to send and when (`src/raft/replication/snapshots.ts`).
 *
 * @module
 */
import { type InstallSnapshotRequest, PackraftError } from "../../../packraft/mod.ts";
import { decodeLastApplied, SnapshotMismatchError, StateMachineError } from "../../state_machine/mod.ts";
import type { ChunkToSend, ChunkToStore, LogPosition, NodeId, RaftView } from "../../raft/mod.ts";
import {
  BadSnapshotError,
  DataDirectoryError,
  type DiskTask,
  PAGE_HEADER_BYTES,
  SnapshotDamage,
  type SnapshotInfo,
  type SnapshotReader,
  type SnapshotReceiver,
  StorageBlockedError,
} from "../../storage/mod.ts";
import type { SnapshotBuilder } from "./snapshot_builder.ts";
import type { DiskQueue } from "../disk_tasks.ts";
import { SnapshotRefusedError } from "../errors.ts";
import type { ReplicaState } from "../state.ts";

/** This many bytes at the start of a snapshot's body contain its last included index. */
const PREFIX_BYTES = PAGE_HEADER_BYTES + 16;

/** Snapshot chunks are dropped while this many wait for the disk. Only retransmissions can pile up. */
const MAX_QUEUED_CHUNKS = 4;

export type LocalSnapshots = Pick<SnapshotBuilder, "isDamaged" | "replace" | "restore" | "onInstalled">;

/**
 * Reads snapshot chunks and sends them to followers. Keeps each snapshot file open for as long as a follower
 * is receiving it.
 */
export class SnapshotSender {
  readonly #state: ReplicaState;
  readonly #local: LocalSnapshots;
  readonly #queue: DiskQueue;
  readonly #readers = new Map<number, SnapshotReader>();
  /** The snapshots that are open, or that a queued read will open. */
  readonly #inUse = new Set<number>();

  constructor(state: ReplicaState, local: LocalSnapshots) {
    this.#state = state;
    this.#local = local;
    this.#queue = state.disk.createQueue();
  }

  /** Reads and sends the chunks. Reports unreadable ones to the Raft core, which retries. */
  send(chunks: readonly ChunkToSend[]): void {
    const { raft, output } = this.#state;
    for (const chunk of chunks) {
      this.#inUse.add(chunk.index);
      this.#queue(this.#tryRead(chunk), (read) => {
        if (read !== undefined && "type" in read) {
          if (raft.isLeader && raft.view().currentTerm === read.term) output.send(chunk.to, read);
          return;
        }
        if (read !== undefined) this.#local.replace(read.damaged, read.reason);
        raft.step({ kind: "chunkUnreadable", to: chunk.to });
      });
    }
    if (this.#inUse.size > 0) this.closeUnused(raft.view().progress);
  }

  /**
   * Reads a chunk and returns the request to send, or the damage that it found. Returns undefined if the
   * snapshot was replaced or is currently unreadable.
   */
  *#tryRead(
    chunk: ChunkToSend,
  ): DiskTask<InstallSnapshotRequest | { damaged: SnapshotInfo; reason: string } | undefined> {
    try {
      return yield* this.#read(chunk);
    } catch (error) {
      if (error instanceof StorageBlockedError) return undefined;
      const damaged = this.#readers.get(chunk.index)?.info ?? this.#state.storage.snapshot;
      if (!(error instanceof SnapshotDamage) || damaged === undefined) throw error;
      yield* this.#close(chunk.index);
      return { damaged, reason: error.message };
    }
  }

  *#read({ term, index, offset }: ChunkToSend): DiskTask<InstallSnapshotRequest | undefined> {
    const reader = this.#readers.get(index) ?? (yield* this.#open(index));
    if (reader === undefined) return undefined;
    const { info } = reader;
    // For an out-of-range offset any chunk will do, because the follower responds with its actual offset.
    const from = offset < info.totalBytes ? offset : 0;
    return {
      type: "InstallSnapshotRequest",
      term,
      lastIncludedIndex: info.index,
      lastIncludedTerm: info.term,
      totalBytes: info.totalBytes,
      checksum: info.checksum,
      offset: from,
      data: yield* reader.read(from, this.#state.options.snapshotChunkBytes),
    };
  }

  /** Closes the snapshots that none of these followers is receiving. */
  closeUnused(progress: RaftView["progress"]): void {
    const wanted = [...progress?.values() ?? []].map(({ transfer }) => transfer?.index);
    for (const index of this.#inUse) {
      if (wanted.includes(index)) continue;
      this.#inUse.delete(index);
      this.#queue(this.#close(index));
    }
  }

  *#open(index: number): DiskTask<SnapshotReader | undefined> {
    const { storage } = this.#state;
    if (storage.snapshot?.index !== index || this.#local.isDamaged) return undefined;
    const reader = yield* storage.openSnapshot();
    if (reader?.info.index === index) this.#readers.set(index, reader);
    else if (reader !== undefined) yield* reader.close(); // a newer snapshot replaced this one meanwhile
    return this.#readers.get(index);
  }

  *#close(index: number): DiskTask {
    const reader = this.#readers.get(index);
    this.#readers.delete(index);
    if (reader !== undefined) yield* reader.close();
  }
}

interface InstallListener {
  /** The state was replaced by the snapshot, which is not durable yet. */
  onLoaded(): void;
  /** The snapshot is durable too. `keepsLog` is whether the log contains the snapshot's last entry. */
  onInstalled(from: NodeId, position: LogPosition, keepsLog: boolean): void;
}

/**
 * The errors from loading a received snapshot that suggest a faulty sender, unlike a disk error or a feature
 * level that this build lacks.
 */
const LOAD_ERRORS = [SnapshotMismatchError, StateMachineError, DataDirectoryError];

/** The snapshot is invalid or could not be stored, so the transfer must restart. */
type Rejection = BadSnapshotError | StorageBlockedError;

/**
 * Receives and installs one snapshot at a time. Raft continues meanwhile, so each step checks that the
 * snapshot is still needed.
 */
export class SnapshotInstaller {
  readonly #state: ReplicaState;
  readonly #local: LocalSnapshots;
  readonly #listener: InstallListener;
  readonly #queue: DiskQueue;
  #queuedCount = 0;
  /** True from the time a snapshot's last chunk is stored until the log is compacted. */
  #isInstalling = false;
  #receiver: SnapshotReceiver | undefined;
  #prefix = new Uint8Array();
  /** The term in which the transfer started. */
  #term = 0;
  /** Whether an older snapshot was ignored since the last chunk of the current one arrived. */
  #isStalled = false;
  /** The last rejection, reported until the state reaches that index. */
  #rejected: { readonly index: number; readonly reason: string } | undefined;

  constructor(state: ReplicaState, local: LocalSnapshots, listener: InstallListener) {
    this.#listener = listener;
    this.#state = state;
    this.#local = local;
    this.#queue = state.disk.createQueue();
  }

  /**
   * A warning for status reports if a snapshot beyond `lastApplied` was rejected. The leader sees only a
   * transfer that never finishes.
   */
  warningsAt(lastApplied: number): string[] {
    const rejected = this.#rejected;
    return rejected === undefined || rejected.index <= lastApplied
      ? []
      : [`failed to install the leader's snapshot: ${rejected.reason}`];
  }

  /**
   * Stores a chunk and reports the next offset to the Raft core. After the last chunk, installs the snapshot.
   */
  handle(chunk: ChunkToStore): void {
    const { from, request } = chunk;
    const { raft, emit } = this.#state;
    const ignore = () =>
      emit({
        kind: "ignored",
        from,
        type: request.type,
        code: "diskBusy",
        reason: "an earlier chunk is still being written",
      });
    if (this.#queuedCount >= MAX_QUEUED_CHUNKS) return ignore();
    this.#queuedCount++;
    this.#queue(this.#store(request), (nextOffset) => {
      this.#queuedCount--;
      if (nextOffset === undefined) return ignore();
      if (nextOffset instanceof Error) return this.#reject(chunk, nextOffset);
      const receiver = this.#receiver;
      if (receiver !== undefined && receiver.receivedBytes === receiver.info.totalBytes) {
        this.#install(chunk, receiver);
      } else {
        raft.step({
          kind: "chunkStored",
          from,
          lastIncludedIndex: request.lastIncludedIndex,
          nextOffset,
        });
      }
    });
  }

  /** Returns the offset that the leader should send next, or undefined during an installation. */
  *#store(request: InstallSnapshotRequest): DiskTask<number | Rejection | undefined> {
    if (this.#isInstalling) return undefined;
    if (request.lastIncludedIndex <= this.#state.raft.view().lastApplied) return request.totalBytes;
    const conflict = this.#findConflict(toSnapshotInfo(request));
    if (conflict !== undefined) return conflict;
    try {
      const receiver = yield* this.#getReceiver(request);
      // Ignore duplicate and out-of-order chunks; the response carries the expected offset.
      if (receiver?.receivedBytes !== request.offset) return receiver?.receivedBytes ?? 0;
      yield* receiver.write(request.data);
      this.#isStalled = false;
      this.#verifyIndex(receiver, request.data);
      return receiver.receivedBytes;
    } catch (error) {
      yield* this.#discard();
      return toRejection(error);
    }
  }

  /**
   * Installs a completely received snapshot. A faulty leader can send a snapshot whose checksums are right
   * but whose content does not load. So the node's own snapshot and log are replaced last, and a crash or a
   * rejection before that leaves them intact:
   *
   * 1. Verify and fsync the received file, under its temporary name.
   * 2. Load it into the state machine.
   * 3. Publish it. Only now does the Raft core acknowledge it.
   * 4. Compact the log.
   */
  #install(chunk: ChunkToStore, receiver: SnapshotReceiver): void {
    const { raft, disk } = this.#state;
    const { from } = chunk;
    const { index, term, totalBytes } = receiver.info;
    this.#receiver = undefined;
    this.#isInstalling = true;
    let isLoaded = false;
    let keepsLog: boolean | undefined;
    function* publishOrDiscard(): DiskTask {
      try {
        if (isLoaded) yield* receiver.publish();
      } finally {
        yield* receiver.abort();
      }
    }
    function* compactLog(): DiskTask {
      if (keepsLog !== undefined) yield* receiver.compactLog(keepsLog);
    }
    // Queue all three tasks together, so that no log entry is written between them.
    disk.exclusive(this.#verify(receiver), (rejection) => {
      if (index <= raft.view().lastApplied) {
        return raft.step({ kind: "chunkStored", from, lastIncludedIndex: index, nextOffset: totalBytes });
      }
      rejection ??= this.#findConflict(receiver.info);
      if (rejection !== undefined) return this.#reject(chunk, rejection);
      this.#load(from, receiver);
      isLoaded = true;
    });
    disk.exclusive(publishOrDiscard(), () => {
      if (!isLoaded) return;
      keepsLog = raft.view().log.termAt(index) === term;
      this.#listener.onInstalled(from, { index, term }, keepsLog);
    });
    disk.exclusive(compactLog(), () => {
      this.#isInstalling = false;
      this.#local.onInstalled();
    });
  }

  *#verify(receiver: SnapshotReceiver): DiskTask<Rejection | undefined> {
    try {
      yield* receiver.verify();
    } catch (error) {
      return toRejection(error);
    }
  }

  /**
   * Loads the received snapshot into the state machine. Any error is fatal, because the previous state is no
   * longer in memory.
   */
  #load(sender: NodeId, receiver: SnapshotReceiver): void {
    try {
      receiver.restore(this.#local);
    } catch (error) {
      const isRefused = LOAD_ERRORS.some((Kind) => error instanceof Kind);
      throw isRefused ? new SnapshotRefusedError(sender, error as Error) : error;
    }
    this.#rejected = undefined;
    this.#listener.onLoaded();
  }

  #findConflict({ index, term }: LogPosition): Rejection | undefined {
    const { commitIndex, log } = this.#state.raft.view();
    if (index > commitIndex || log.termAt(index) === term) return undefined;
    return new BadSnapshotError(`it conflicts with committed entry ${index}`);
  }

  /**
   * Records and logs that a received snapshot was rejected. Sends no response, so that the leader retries
   * after a timeout rather than in a tight loop.
   */
  #reject({ from, request }: ChunkToStore, { message: reason }: Rejection): void {
    this.#rejected = { index: request.lastIncludedIndex, reason };
    this.#state.emit({ kind: "snapshotRejected", from, reason });
  }

  /** Aborts the transfer if applied entries have made it obsolete. */
  abortIfObsolete(lastApplied: number): void {
    if (this.#queuedCount === 0 && (this.#receiver?.info.index ?? Infinity) <= lastApplied) this.abort();
  }

  abort(): void {
    this.#queue(this.#discard());
  }

  *#discard(): DiskTask {
    const receiver = this.#receiver;
    this.#receiver = undefined;
    if (receiver !== undefined) yield* receiver.abort();
  }

  /**
   * Checks the announced index against the one inside the snapshot, since the checksum does not cover the
   * announcement. After a mismatched install, no further entry could be applied.
   */
  #verifyIndex({ info, receivedBytes }: SnapshotReceiver, data: Uint8Array): void {
    const missing = PREFIX_BYTES - this.#prefix.length;
    if (missing <= 0) return;
    this.#prefix = Uint8Array.of(...this.#prefix, ...data.subarray(0, missing));
    if (this.#prefix.length < PREFIX_BYTES && receivedBytes < info.totalBytes) return;
    const index = parseIndex(this.#prefix);
    if (index === info.index) return;
    throw new BadSnapshotError(`snapshot index mismatch: expected ${info.index}, got ${index}`);
  }

  /** Returns the receiver for this snapshot, creating one for a first chunk. */
  *#getReceiver(request: InstallSnapshotRequest): DiskTask<SnapshotReceiver | undefined> {
    const info = toSnapshotInfo(request);
    const current = this.#receiver;
    if (current !== undefined && isSame(current.info, info)) return current;
    if (request.offset > 0) return undefined;
    // Ignore the first chunk of an older snapshot from the same leader: it is probably delayed, and must not
    // abort the current transfer. But if it arrives twice with no progress in between, the leader really is
    // sending that snapshot, so switch to it. Always switch for a new leader, which may have nothing newer.
    const isOlder = current !== undefined && current.info.index > info.index && this.#term === request.term;
    if (isOlder && !this.#isStalled) {
      this.#isStalled = true;
      return undefined;
    }
    yield* this.#discard();
    this.#prefix = new Uint8Array();
    this.#isStalled = false;
    this.#term = request.term;
    this.#receiver = yield* this.#state.storage.beginReceiving(info);
    return this.#receiver;
  }
}

/**
 * Returns `error` if it only means that the snapshot transfer must restart. Rethrows any other error, which
 * is fatal.
 */
function toRejection(error: unknown): Rejection {
  if (error instanceof BadSnapshotError || error instanceof StorageBlockedError) return error;
  throw error;
}

function parseIndex(prefix: Uint8Array): number {
  try {
    return decodeLastApplied(prefix.subarray(PAGE_HEADER_BYTES));
  } catch (error) {
    if (!(error instanceof PackraftError)) throw error;
    throw new BadSnapshotError(error.message);
  }
}

function toSnapshotInfo(request: InstallSnapshotRequest): SnapshotInfo {
  const { lastIncludedIndex: index, lastIncludedTerm: term, totalBytes, checksum } = request;
  return { index, term, totalBytes, checksum };
}

function isSame(a: SnapshotInfo, b: SnapshotInfo): boolean {
  return a.index === b.index && a.term === b.term && a.totalBytes === b.totalBytes &&
    a.checksum === b.checksum;
}
