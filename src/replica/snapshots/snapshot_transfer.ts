/**
 * Both ends of InstallSnapshot: reads the pieces that a leader sends, and keeps those that a follower gets. What to
 * send and when is the server's decision (`src/raft/replication/snapshots.ts`).
 *
 * @module
 */
import { type InstallSnapshotRequest, PackraftError } from "../../../packraft/mod.ts";
import { lastAppliedIn } from "../../state_machine/mod.ts";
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
import type { SnapshotWork } from "./snapshot_scheduler.ts";
import type { ReplicaOutput } from "../options.ts";

/** This many bytes tell which entry a snapshot ends with. */
const BEGINNING_BYTES = PAGE_HEADER_BYTES + 16;

type OwnSnapshots = Pick<SnapshotWork<never>, "isDamaged" | "replace">;

/** The snapshots that are being sent. Each stays open until no follower wants it any more. */
export class SnapshotSending {
  readonly #storage: DurableStorage;
  readonly #chunkBytes: number;
  readonly #own: OwnSnapshots;
  readonly #readers = new Map<number, SnapshotReader>();

  constructor(storage: DurableStorage, chunkBytes: number, own: OwnSnapshots) {
    this.#storage = storage;
    this.#chunkBytes = chunkBytes;
    this.#own = own;
  }

  /** Sends the pieces that the server has asked for, and tells it of those that cannot be read. */
  send(chunks: readonly ChunkToSend[], raft: RaftServer, output: Pick<ReplicaOutput<never>, "send">): void {
    for (const chunk of chunks) {
      const message = this.messageFor(chunk);
      if (message !== undefined) output.send(chunk.to, message);
      else raft.step({ kind: "chunkUnreadable", to: chunk.to });
    }
    if (!this.isIdle) this.keepFor(raft.view().progress);
  }

  /** The message for a piece, or undefined if that snapshot is gone or cannot be read now. The server asks again. */
  messageFor(chunk: ChunkToSend): InstallSnapshotRequest | undefined {
    try {
      return this.#read(chunk);
    } catch (error) {
      if (error instanceof StorageBlockedError) return undefined;
      const reader = this.#readers.get(chunk.index);
      const info = reader?.info ?? this.#storage.snapshot;
      if (!(error instanceof SnapshotDamage) || info === undefined) throw error;
      reader?.close();
      this.#readers.delete(chunk.index);
      this.#own.replace(info, error.message);
      return undefined;
    }
  }

  #read({ term, index, offset }: ChunkToSend): InstallSnapshotRequest | undefined {
    const reader = this.#readers.get(index) ?? this.#open(index);
    if (reader === undefined) return undefined;
    const { info } = reader;
    // A follower that wants what is beyond the end has lost its way: whatever it gets, it says again where it is.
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

  /** Closes what none of these followers wants any more. */
  keepFor(progress: RaftView["progress"]): void {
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
    if (this.#storage.snapshot?.index !== index || this.#own.isDamaged) return undefined;
    const reader = this.#storage.openSnapshot();
    if (reader !== undefined) this.#readers.set(index, reader);
    return reader;
  }
}

/** What came of a piece. */
export type ChunkResult =
  /** This much of the snapshot is here. */
  | { readonly kind: "stored"; readonly nextOffset: number }
  | { readonly kind: "installed"; readonly info: SnapshotInfo }
  /** What arrived was not what was announced, or there is no room for it: it has to begin again. */
  | { readonly kind: "refused"; readonly reason: string };

/** The snapshot that is being received: one at a time. */
export class SnapshotReceiving {
  readonly #storage: DurableStorage;
  #receiver: SnapshotReceiver | undefined;
  /** The first bytes of it. */
  #beginning = new Uint8Array();
  /** The term of the leader that began to send it. */
  #term = 0;
  /** Whether another was turned away since the last piece of it came. */
  #isStalled = false;
  /** The last refusal, until the state has what that snapshot stands for. */
  #refused: { readonly index: number; readonly reason: string } | undefined;

  constructor(storage: DurableStorage) {
    this.#storage = storage;
  }

  /** What people should know, given how far the state is. The leader sees only a transfer that does not end. */
  warningsAt(lastApplied: number): string[] {
    const refused = this.#refused;
    return refused === undefined || refused.index <= lastApplied
      ? []
      : [`it could not take the snapshot that it is sent: ${refused.reason}`];
  }

  /** Keeps a piece, and tells the server what is wanted next. After the last one, returns where `state` is now. */
  handle(
    { from, request }: ChunkToStore,
    raft: RaftServer,
    state: RestorableState,
    output: Pick<ReplicaOutput<unknown>, "tell">,
  ): { position: LogPosition; keepsLog: boolean } | undefined {
    const position = { index: request.lastIncludedIndex, term: request.lastIncludedTerm };
    const keepsLog = () => raft.view().log.termAt(position.index) === position.term;
    // Checked here rather than on receipt, because the commit index may have advanced since.
    const conflictsWithCommitted = position.index <= raft.commitIndex && !keepsLog();
    // It may be overtaken by what was installed or applied in the same turn.
    const result: ChunkResult = position.index <= raft.view().lastApplied
      ? { kind: "stored", nextOffset: request.totalBytes }
      : conflictsWithCommitted
      ? { kind: "refused", reason: `it conflicts with committed entry ${position.index}` }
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
      // Not answered: the leader tries again after a while, and not as fast as the network goes.
      output.tell({ kind: "snapshotRefused", from, reason: result.reason });
    }
  }

  /**
   * Keeps a piece. When it was the last one, `state` is restored from the snapshot.
   *
   * @param keepsLog whether the log contains the snapshot's last entry
   */
  store(request: InstallSnapshotRequest, state: RestorableState, keepsLog: () => boolean): ChunkResult {
    try {
      const receiver = this.#receiverOf(request);
      // A duplicate, or one that overtook another, changes nothing: the answer says which piece is wanted.
      if (receiver?.receivedBytes !== request.offset) {
        return { kind: "stored", nextOffset: receiver?.receivedBytes ?? 0 };
      }
      receiver.write(request.data);
      this.#isStalled = false;
      this.#requireItsIndex(receiver, request.data);
      if (receiver.receivedBytes < request.totalBytes) {
        return { kind: "stored", nextOffset: receiver.receivedBytes };
      }
      receiver.finish(state, keepsLog());
      this.#receiver = this.#refused = undefined;
      return { kind: "installed", info: receiver.info };
    } catch (error) {
      if (!(error instanceof BadSnapshotError || error instanceof StorageBlockedError)) throw error;
      this.abort();
      this.#refused = { index: request.lastIncludedIndex, reason: error.message };
      return { kind: "refused", reason: error.message };
    }
  }

  /** Gives up a snapshot that entries have overtaken. */
  endUpTo(lastApplied: number): void {
    if (this.#receiver !== undefined && this.#receiver.info.index <= lastApplied) this.abort();
  }

  abort(): void {
    this.#receiver?.abort();
    this.#receiver = undefined;
  }

  /**
   * A state must not pass for the state after a different entry: nothing could be applied to it any more. The
   * checksum does not show that, because the index is no part of what is sent.
   */
  #requireItsIndex({ info, receivedBytes }: SnapshotReceiver, data: Uint8Array): void {
    const missing = BEGINNING_BYTES - this.#beginning.length;
    if (missing <= 0) return;
    this.#beginning = Uint8Array.of(...this.#beginning, ...data.subarray(0, missing));
    if (this.#beginning.length < BEGINNING_BYTES && receivedBytes < info.totalBytes) return;
    const index = indexIn(this.#beginning);
    if (index === info.index) return;
    throw new BadSnapshotError(`it is said to end with entry ${info.index}, and ends with entry ${index}`);
  }

  /** The receiver of this snapshot: the present one, or a new one if this is its beginning. */
  #receiverOf(request: InstallSnapshotRequest): SnapshotReceiver | undefined {
    const info = infoOf(request);
    const current = this.#receiver;
    if (current !== undefined && isSame(current.info, info)) return current;
    if (request.offset > 0) return undefined;
    // An old piece of the same leader's older snapshot must not end the transfer that is under way. A piece from
    // another leader may: that one may have nothing newer. And if the older snapshot comes again, and nothing of the
    // newer one in between, then the leader is sending the older one.
    const isOlder = current !== undefined && current.info.index > info.index && this.#term === request.term;
    if (isOlder && !this.#isStalled) {
      this.#isStalled = true;
      return undefined;
    }
    this.abort();
    this.#beginning = new Uint8Array();
    this.#isStalled = false;
    this.#term = request.term;
    this.#receiver = this.#storage.beginReceiving(info);
    return this.#receiver;
  }
}

function indexIn(beginning: Uint8Array): number {
  try {
    return lastAppliedIn(beginning.subarray(PAGE_HEADER_BYTES));
  } catch (error) {
    if (!(error instanceof PackraftError)) throw error;
    throw new BadSnapshotError(error.message);
  }
}

function infoOf(request: InstallSnapshotRequest): SnapshotInfo {
  const { lastIncludedIndex: index, lastIncludedTerm: term, totalBytes, checksum } = request;
  return { index, term, totalBytes, checksum };
}

function isSame(a: SnapshotInfo, b: SnapshotInfo): boolean {
  return a.index === b.index && a.term === b.term && a.totalBytes === b.totalBytes &&
    a.checksum === b.checksum;
}
