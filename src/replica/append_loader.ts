/**
 * Sends peer messages, first reading from disk the entries that were evicted from memory
 * (`src/raft/log/entry_list.ts`).
 *
 * @module
 */
import type { AppendEntriesRequest, PeerMessage } from "../../packraft/mod.ts";
import type { NodeId, Outgoing, RaftServer } from "../raft/mod.ts";
import type { DurableStorage, EntriesRead } from "../storage/mod.ts";
import type { DiskQueue } from "./disk_tasks.ts";

export interface AppendLoaderOptions {
  readonly raft: RaftServer;
  readonly storage: DurableStorage;
  readonly run: DiskQueue;
  readonly send: (to: NodeId, message: PeerMessage) => void;
  /** Called if no existing snapshot covers unreadable entries. */
  readonly needsSnapshot: (upTo: number, reason: string) => void;
}

export class AppendLoader {
  readonly #options: AppendLoaderOptions;
  /** Per follower, the requests that follow its last pending read. It would reject any that overtook that read. */
  readonly #held = new Map<NodeId, AppendEntriesRequest[]>();

  constructor(options: AppendLoaderOptions) {
    this.#options = options;
  }

  send({ to, message, unloadedUpTo: upTo }: Outgoing): void {
    const { storage, run, send } = this.#options;
    if (message.type !== "AppendEntriesRequest") return send(to, message);
    if (upTo === undefined) {
      const held = this.#held.get(to);
      if (held === undefined) return send(to, message);
      if (held.at(-1)?.entries.length === 0) held.pop(); // heartbeats must not pile up behind a hung disk
      return void held.push(message);
    }
    const held: AppendEntriesRequest[] = [];
    this.#held.set(to, held);
    run(storage.readEntries(message.prevLogIndex, upTo), (read) => {
      if (this.#held.get(to) === held) this.#held.delete(to);
      const { role, currentTerm } = this.#options.raft.view();
      if (role !== "leader") return;
      if (message.term === currentTerm) this.#sendLoaded(to, message, upTo, read);
      for (const next of held) if (next.term === currentTerm) send(to, next);
    });
  }

  /**
   * Drops the request if its entries were compacted or are damaged. That is safe: evicted entries are committed, so
   * the follower can get a snapshot instead.
   */
  #sendLoaded(to: NodeId, message: AppendEntriesRequest, upTo: number, read: EntriesRead): void {
    const { raft, storage, send, needsSnapshot } = this.#options;
    const { log } = raft.view();
    // A snapshot can make entries durable before their log write, so the disk may still hold the entries that they
    // replaced.
    if ("entries" in read && read.entries.every(({ index, term }) => log.termAt(index) === term)) {
      return send(to, { ...message, entries: read.entries });
    }
    raft.step({ kind: "entriesUnreadable", upTo });
    if ("problem" in read && message.prevLogIndex >= (storage.snapshot?.index ?? 0)) {
      needsSnapshot(upTo, read.problem);
    }
  }
}
