/**
 * Sends peer messages, first reading from disk the entries that were evicted from memory
 * (`src/raft/log/entry_list.ts`).
 *
 * @module
 */
import type { AppendEntriesRequest } from "../../packraft/mod.ts";
import type { NodeId, Outgoing } from "../raft/mod.ts";
import type { EntriesRead } from "../storage/mod.ts";
import type { DiskQueue } from "./disk_tasks.ts";
import type { ReplicaState } from "./state.ts";
import type { SnapshotBuilder } from "./snapshots/snapshot_builder.ts";

export class AppendLoader {
  readonly #state: ReplicaState;
  readonly #snapshots: Pick<SnapshotBuilder, "requireUpTo">;
  readonly #queue: DiskQueue;
  /**
   * Per follower, the requests that are held back until its last pending disk read has finished. The follower
   * would reject any request that overtook the one being read.
   */
  readonly #held = new Map<NodeId, AppendEntriesRequest[]>();

  constructor(state: ReplicaState, snapshots: Pick<SnapshotBuilder, "requireUpTo">) {
    this.#state = state;
    this.#snapshots = snapshots;
    this.#queue = state.disk.createQueue();
  }

  send({ to, message, unloadedUpTo: upTo }: Outgoing): void {
    const { storage, output } = this.#state;
    if (message.type !== "AppendEntriesRequest") return output.send(to, message);
    if (upTo === undefined) {
      const held = this.#held.get(to);
      if (held === undefined) return output.send(to, message);
      // Replace a queued heartbeat with this request, so that heartbeats do not pile up behind a hung disk
      // read.
      if (held.at(-1)?.entries.length === 0) held.pop();
      return void held.push(message);
    }
    const held: AppendEntriesRequest[] = [];
    this.#held.set(to, held);
    this.#queue(storage.readEntries(message.prevLogIndex, upTo), (read) => {
      if (this.#held.get(to) === held) this.#held.delete(to);
      const { role, currentTerm } = this.#state.raft.view();
      if (role !== "leader") return;
      if (message.term === currentTerm) this.#sendLoaded(to, message, upTo, read);
      for (const next of held) if (next.term === currentTerm) output.send(to, next);
    });
  }

  /**
   * Sends a request with the entries that were read from disk, or drops it if they were compacted or are
   * damaged. That is safe: evicted entries are committed, so the follower can get a snapshot instead.
   */
  #sendLoaded(to: NodeId, message: AppendEntriesRequest, upTo: number, read: EntriesRead): void {
    const { raft, storage, output, emit } = this.#state;
    const { log } = raft.view();
    // Send the entries only if their terms match the in-memory log, because the disk can have outdated
    // entries at these indexes. If a snapshot covers their replacements, those can be evicted from memory
    // before they have been written to disk.
    if ("entries" in read && read.entries.every(({ index, term }) => log.termAt(index) === term)) {
      return output.send(to, { ...message, entries: read.entries });
    }
    raft.step({ kind: "entriesUnreadable", upTo });
    if ("problem" in read && message.prevLogIndex >= (storage.snapshot?.index ?? 0)) {
      emit({ kind: "logUnreadable", reason: read.problem });
      this.#snapshots.requireUpTo(upTo);
    }
  }
}
