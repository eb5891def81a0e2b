/**
 * The committed entries that a follower has yet to apply. They wait in memory.
 *
 * Writers wait for a leader that is behind, but nobody waits for what a follower applies. A slow one would log entries
 * faster than it applies them, until its memory is full. So a follower that stays behind applies as much as its last
 * write has brought, and only then writes again. It has fewer syncs to pay for. And it acknowledges later, so the
 * leader's window closes: the rest waits on the leader's disk, until a snapshot lets the follower skip it.
 *
 * Writers do wait for that acknowledgement if another node is down. So the follower keeps it back for long only while
 * the leader commits without it, or when its memory allows nothing else.
 *
 * @module
 */
import type { Entry, PeerMessage } from "../../packraft/mod.ts";
import type { ReplicatedState } from "../state_machine/mod.ts";
import { ENTRY_OVERHEAD_BYTES, type NodeId, type RaftView } from "../raft/mod.ts";

/** A backlog that is gone after this much work delays no write, unless it outgrows its limit. */
const BURST_MS = 250;
/** For how long a write waits if the leader may need it. */
const NEEDED_MS = 100;
/** By how much a backlog may grow while the leader commits without this node, on top of what a snapshot would take. */
const SPARED_BYTES = 32 * 1024 * 1024;
/**
 * By how much it may grow at all, on top of twice that. So a node that is suddenly needed can still take the leader's
 * whole log, which grows as long as the state.
 */
const MAX_BYTES = 192 * 1024 * 1024;

type SizedState = Pick<ReplicatedState, "approximateBytes">;

/** Lives from a flush that leaves entries unapplied to the next that leaves none. Its times are those of applying. */
export class Backlog {
  readonly #state: SizedState;
  /** Only growth counts: a node that starts with a long log has that in memory anyway. */
  #grownBytes = 0;
  #unwrittenBytes = 0;
  /** How much is to be applied before the next write. */
  #dueBytes = 0;
  #workedMs = 0;
  /** For how long the leader may have waited for the next write. */
  #neededMs = 0;
  #leaderCommit = 0;

  constructor(state: SizedState) {
    this.#state = state;
  }

  /** Whether the next write should wait. */
  get comesFirst(): boolean {
    if (this.#dueBytes <= 0) return false;
    if (this.#grownBytes > MAX_BYTES + 2 * this.#state.approximateBytes) return true;
    return this.#workedMs >= BURST_MS && this.#neededMs < NEEDED_MS;
  }

  noteReceived(entries: readonly Entry[]): void {
    const bytes = bytesOf(entries);
    this.#grownBytes += bytes;
    this.#unwrittenBytes += bytes;
  }

  /** A write without entries changes nothing. Else each pause of the leader would let another window in. */
  noteWritten(): void {
    if (this.#unwrittenBytes === 0) return;
    this.#dueBytes = this.#unwrittenBytes;
    this.#unwrittenBytes = this.#neededMs = 0;
  }

  noteApplied(entries: readonly Entry[], tookMs: number): void {
    const bytes = bytesOf(entries);
    this.#grownBytes = Math.max(0, this.#grownBytes - bytes);
    this.#dueBytes -= bytes;
    this.#workedMs += tookMs;
    this.#neededMs += tookMs;
  }

  /** Only the present leader can show that it commits without this node. */
  noteMessage(from: NodeId, message: PeerMessage, view: Pick<RaftView, "leader" | "currentTerm">): void {
    if (message.type !== "AppendEntriesRequest") return;
    if (from !== view.leader || message.term !== view.currentTerm) return;
    const index = message.leaderCommit;
    const isLarge = this.#grownBytes > SPARED_BYTES + this.#state.approximateBytes;
    if (index > this.#leaderCommit && isLarge) this.#neededMs = 0;
    this.#leaderCommit = index;
  }
}

function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, { data }) => sum + data.length + ENTRY_OVERHEAD_BYTES, 0);
}
