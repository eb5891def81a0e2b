/**
 * The I/O for InstallSnapshot: reads chunks on the leader and stores them on the follower. The Raft core
 * decides what to send and when (`src/raft/replication/snapshots.ts`).
 *
 * @module
 */
import { type InstallSnapshotRequest, PackraftError } from "../../../packraft/mod.ts";
import { decodeLastApplied } from "../../state_machine/mod.ts";
import type { ChunkToSend, ChunkToStore, LogPosition, RaftServer, RaftView } from "../../raft/mod.ts";
import {
  BadSnapshotError,
  type DurableStorage,
  PAGE_HEADER_BYTES,
  type RestorableState,
  SnapshotDamage,
  type SnapshotInfo,
  type SnapshotReader,
  type SnapshotReceiver,
  StorageBlockedError,
} from "../../storage/mod.ts";
import type { SnapshotScheduler } from "./snapshot_scheduler.ts";
import type { ReplicaOutput } from "../options.ts";

/** A prefix of this length contains the snapshot's last included index. */
const PREFIX_BYTES = PAGE_HEADER_BYTES + 16;

type LocalSnapshots = Pick<SnapshotScheduler<never>, "isDamaged" | "replace">;

/** Keeps each snapshot file open for as long as a follower is receiving it. */
export class SnapshotSender {
  readonly #storage: DurableStorage;
  readonly #chunkBytes: number;
  readonly #local: LocalSnapshots;
  readonly #readers = new Map<number, SnapshotReader>();

  constructor(storage: DurableStorage, chunkBytes: number, local: LocalSnapshots) {
    this.#storage = storage;
    this.#chunkBytes = chunkBytes;
    this.#local = local;
  }

  /** Sends the chunks, and reports unreadable ones to the Raft core. */
  send(chunks: readonly ChunkToSend[], raft: RaftServer, output: Pick<ReplicaOutput<never>, "send">): void {
    for (const chunk of chunks) {
      const message = this.createMessage(chunk);
      if (message !== undefined) output.send(chunk.to, message);
      else raft.step({ kind: "chunkUnreadable", to: chunk.to });
    }
    if (!this.isIdle) this.closeUnused(raft.view().progress);
  }

  /** Returns undefined if the snapshot was replaced or is currently unreadable. The Raft core retries. */
  createMessage(chunk: ChunkToSend): InstallSnapshotRequest | undefined {
    try {
      return this.#read(chunk);
    } catch (error) {
      if (error instanceof StorageBlockedError) return undefined;
      const reader = this.#readers.get(chunk.index);
      const info = reader?.info ?? this.#storage.snapshot;
      if (!(error instanceof SnapshotDamage) || info === undefined) throw error;
      reader?.close();
      this.#readers.delete(chunk.index);
      this.#local.replace(info, error.message);
      return undefined;
    }
  }

  #read({ term, index, offset }: ChunkToSend): InstallSnapshotRequest | undefined {
    const reader = this.#readers.get(index) ?? this.#open(index);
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
      data: reader.read(from, this.#chunkBytes),
    };
  }

  /** Closes the snapshots that none of these followers is receiving. */
  closeUnused(progress: RaftView["progress"]): void {
    const wanted = [...progress?.values() ?? []].map(({ transfer }) => transfer?.index);
    for (const [index, reader] of this.#readers) {
      if (wanted.includes(index)) continue;
      reader.close();
      this.#readers.delete(index);
    }
  }

  get isIdle(): boolean {
    return this.#readers.size === 0;
  }

  #open(index: number): SnapshotReader | undefined {
    if (this.#storage.snapshot?.index !== index || this.#local.isDamaged) return undefined;
    const reader = this.#storage.openSnapshot();
    if (reader !== undefined) this.#readers.set(index, reader);
    return reader;
  }
}

export type ChunkResult =
  | { readonly kind: "stored"; readonly nextOffset: number }
  | { readonly kind: "installed"; readonly info: SnapshotInfo }
  /** The snapshot is invalid or could not be stored, so the transfer must restart. */
  | { readonly kind: "rejected"; readonly reason: string };

/** Receives one snapshot at a time. */
export class SnapshotInstaller {
  readonly #storage: DurableStorage;
  #receiver: SnapshotReceiver | undefined;
  #prefix = new Uint8Array();
  /** The term in which the transfer started. */
  #term = 0;
  /** Whether an older snapshot was ignored since the last chunk of the current one arrived. */
  #isStalled = false;
  /** The last rejection, reported until the state reaches that index. */
  #rejected: { readonly index: number; readonly reason: string } | undefined;

  constructor(storage: DurableStorage) {
    this.#storage = storage;
  }

  /** For status reports, since the leader only sees a transfer that never finishes. */
  warningsAt(lastApplied: number): string[] {
    const rejected = this.#rejected;
    return rejected === undefined || rejected.index <= lastApplied
      ? []
      : [`failed to install the leader's snapshot: ${rejected.reason}`];
  }

  /**
   * Stores a chunk and reports the next offset to the Raft core. After the last chunk, returns the new
   * position of `state`.
   */
  handle(
    { from, request }: ChunkToStore,
    raft: RaftServer,
    state: RestorableState,
    output: Pick<ReplicaOutput<unknown>, "emit">,
  ): { position: LogPosition; keepsLog: boolean } | undefined {
    const position = { index: request.lastIncludedIndex, term: request.lastIncludedTerm };
    const keepsLog = () => raft.view().log.termAt(position.index) === position.term;
    // Checked here rather than on receipt, because the commit index may have advanced since.
    const conflictsWithCommitted = position.index <= raft.commitIndex && !keepsLog();
    // Entries or another snapshot may have superseded this one earlier in the same iteration.
    const result: ChunkResult = position.index <= raft.view().lastApplied
      ? { kind: "stored", nextOffset: request.totalBytes }
      : conflictsWithCommitted
      ? { kind: "rejected", reason: `it conflicts with committed entry ${position.index}` }
      : this.store(request, state, keepsLog);
    if (result.kind === "installed") return { position, keepsLog: keepsLog() };
    if (result.kind === "stored") {
      raft.step({
        kind: "chunkStored",
        from,
        lastIncludedIndex: position.index,
        nextOffset: result.nextOffset,
      });
    } else {
      // Send no response, so that the leader retries after a timeout rather than in a tight loop.
      output.emit({ kind: "snapshotRejected", from, reason: result.reason });
    }
  }

  /**
   * Stores a chunk. After the last one, restores `state` from the snapshot.
   *
   * @param keepsLog whether the log contains the snapshot's last entry
   */
  store(request: InstallSnapshotRequest, state: RestorableState, keepsLog: () => boolean): ChunkResult {
    try {
      const receiver = this.#getReceiver(request);
      // Ignore duplicate and out-of-order chunks; the response carries the expected offset.
      if (receiver?.receivedBytes !== request.offset) {
        return { kind: "stored", nextOffset: receiver?.receivedBytes ?? 0 };
      }
      receiver.write(request.data);
      this.#isStalled = false;
      this.#verifyIndex(receiver, request.data);
      if (receiver.receivedBytes < request.totalBytes) {
        return { kind: "stored", nextOffset: receiver.receivedBytes };
      }
      receiver.finish(state, keepsLog());
      this.#receiver = this.#rejected = undefined;
      return { kind: "installed", info: receiver.info };
    } catch (error) {
      if (!(error instanceof BadSnapshotError || error instanceof StorageBlockedError)) throw error;
      this.abort();
      this.#rejected = { index: request.lastIncludedIndex, reason: error.message };
      return { kind: "rejected", reason: error.message };
    }
  }

  /** Aborts the transfer if applied entries have made it obsolete. */
  abortIfObsolete(lastApplied: number): void {
    if (this.#receiver !== undefined && this.#receiver.info.index <= lastApplied) this.abort();
  }

  abort(): void {
    this.#receiver?.abort();
    this.#receiver = undefined;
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
  #getReceiver(request: InstallSnapshotRequest): SnapshotReceiver | undefined {
    const info = toSnapshotInfo(request);
    const current = this.#receiver;
    if (current !== undefined && isSame(current.info, info)) return current;
    if (request.offset > 0) return undefined;
    // A delayed chunk of the same leader's older snapshot must not abort the current transfer. Another
    // leader's chunk may, because that leader may have nothing newer. If the older snapshot arrives twice
    // with no progress in between, the leader really is sending it.
    const isOlder = current !== undefined && current.info.index > info.index && this.#term === request.term;
    if (isOlder && !this.#isStalled) {
      this.#isStalled = true;
      return undefined;
    }
    this.abort();
    this.#prefix = new Uint8Array();
    this.#isStalled = false;
    this.#term = request.term;
    this.#receiver = this.#storage.beginReceiving(info);
    return this.#receiver;
  }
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
