/**
 * Message predicates for `drop` and `hold`.
 *
 * @module
 */
import type { PeerMessage } from "../../packraft/mod.ts";

export function hasEntries(message: PeerMessage): boolean {
  return message.type === "AppendEntriesRequest" && message.entries.length > 0;
}

export function isHeartbeat(message: PeerMessage): boolean {
  return message.type === "AppendEntriesRequest" && message.entries.length === 0;
}
