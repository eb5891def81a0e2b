/**
 * Streams the committed entries that recovery left on disk. The log can be as large as the state, so loading
 * all of it would double the memory that a restart needs. As the last part of startup, replay reads
 * synchronously.
 *
 * @module
 */
import type { Entry, RaftServer } from "../raft/mod.ts";
import { type DurableStorage, FileSystemError, runSync, StorageIoError } from "../storage/mod.ts";

const READ_BYTES = 256 * 1024;
const READ_ENTRIES = 1_024;

export class LogReplay {
  readonly #raft: RaftServer;
  readonly #storage: DurableStorage;
  /** Entries read ahead, the next one last. */
  #buffered: Entry[] = [];

  constructor(raft: RaftServer, storage: DurableStorage) {
    this.#raft = raft;
    this.#storage = storage;
  }

  /**
   * Returns the entry to pass to `RaftServer.ready`, if one is due.
   *
   * @throws StorageIoError if the log was damaged after recovery verified it; the next start handles that
   * damage
   */
  next(): Entry | undefined {
    const index = this.#raft.replayIndex;
    if (index === undefined) return undefined;
    // Read from disk if the buffer is empty, or if it is outdated because an installed snapshot skipped past
    // its entries.
    if (this.#buffered.at(-1)?.index !== index) this.#buffered = this.#read(index).toReversed();
    return this.#buffered.pop();
  }

  #read(from: number): readonly Entry[] {
    const { upTo } = this.#raft.view().log.spanOfBytes(from, READ_BYTES, READ_ENTRIES);
    const read = runSync(this.#storage.readEntries(from - 1, upTo));
    if ("entries" in read) return read.entries;
    if (!read.retryable) {
      throw new StorageIoError(new FileSystemError("io", "replay", "the log", read.problem));
    }
    this.#raft.step({ kind: "entriesUnreadable", upTo });
    return [];
  }
}
