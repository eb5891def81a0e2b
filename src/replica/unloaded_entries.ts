/**
 * Gets entries from the disk that the server no longer has in memory (`src/raft/log/entry_list.ts`).
 *
 * That can fail: a snapshot has removed their segment, or the disk has damaged them. Nothing is lost then, because
 * unloaded entries are applied. The message is dropped, as the network may drop any, and the follower gets a snapshot.
 *
 * @module
 */
import type { PeerMessage } from "../../packraft/mod.ts";
import type { Outgoing, RaftServer } from "../raft/mod.ts";
import type { DurableStorage } from "../storage/durable_storage.ts";

/**
 * A message with all its entries in it, or undefined if they cannot be read.
 *
 * @param needsSnapshot called if there is no snapshot yet that could be sent in the place of the entries
 */
export function wholeMessageOf(
  { message, unloadedUpTo: upTo }: Outgoing,
  raft: RaftServer,
  storage: DurableStorage,
  needsSnapshot: (upTo: number, reason: string) => void,
): PeerMessage | undefined {
  if (upTo === undefined || message.type !== "AppendEntriesRequest") return message;
  const { log, snapshot } = raft.view();
  const read = storage.readEntries(message.prevLogIndex, upTo);
  // A snapshot makes entries durable that still wait for room. The disk may have those that they have replaced.
  if ("entries" in read && read.entries.every(({ index, term }) => log.termAt(index) === term)) {
    return { ...message, entries: read.entries };
  }
  raft.step({ kind: "entriesUnreadable", upTo });
  if ("problem" in read && message.prevLogIndex >= snapshot.index) needsSnapshot(upTo, read.problem);
  return undefined;
}
