/**
 * Backpressure for a follower's committed but unapplied entries, which are held in memory.
 *
 * Clients wait for the leader to apply, but nothing waits for a follower, so a slow one would append faster
 * than it applies until it ran out of memory. A follower that stays behind therefore applies as many bytes as
 * its last disk write added before it writes again. This saves fsyncs and delays its acknowledgements, which
 * closes the leader's replication window. The remaining entries stay on the leader's disk until a snapshot
 * lets the follower skip them.
 *
 * If another node is down, commits depend on those acknowledgements. So the follower delays them for long
 * only while the leader is committing without it, or when it reaches its memory limit.
 *
 * @module
 */
import type { Entry, PeerMessage } from "../../packraft/mod.ts";
import type { ReplicatedState } from "../state_machine/mod.ts";
import { entryBytes, type NodeId, type RaftView } from "../raft/mod.ts";

/**
 * A follower whose backlog of unapplied entries drains within this time delays no disk write, unless the
 * backlog exceeds the memory limit.
 */
const BURST_MS = 250;
/**
 * How long a follower may delay a disk write to apply its backlog, if the leader may need that write for its
 * quorum and the backlog is within the memory limit.
 */
const MAX_DELAY_MS = 100;
/**
 * Once a follower's unapplied entries have grown by more than this plus the state's size, it may keep
 * delaying a disk write for as long as the leader is committing without it.
 */
const SOFT_LIMIT_BYTES = 32 * 1024 * 1024;
/**
 * Once a follower's unapplied entries have grown by more than this plus twice the state's size, it delays
 * disk writes even if the leader needs them. A node that is suddenly needed for the quorum can thus accept
 * the leader's whole log, which grows as large as the state. The host's memory budget can lower this limit.
 */
const HARD_LIMIT_BYTES = 192 * 1024 * 1024;

type SizedState = Pick<ReplicatedState, "approximateBytes">;

/**
 * Decides when a follower delays its disk writes to catch up on applying committed entries. An instance
 * exists only while flushes leave entries unapplied. All durations count only the time spent applying.
 */
export class Backlog {
  readonly #state: SizedState;
  readonly #getBudgetBytes: (stateBytes: number) => number;
  /**
   * How much the unapplied entries have grown since this backlog began. Only growth counts, because a long
   * log recovered at startup stays on disk.
   */
  #grownBytes = 0;
  #unwrittenBytes = 0;
  /** Bytes to apply before the next disk write. */
  #dueBytes = 0;
  #workedMs = 0;
  /** How long the leader may have been waiting for the next disk write. */
  #delayedMs = 0;
  #leaderCommit = 0;

  /** @param getBudgetBytes lowers the hard limit to what the host can afford */
  constructor(state: SizedState, getBudgetBytes = (_stateBytes: number) => Infinity) {
    this.#getBudgetBytes = getBudgetBytes;
    this.#state = state;
  }

  get shouldDelayWrite(): boolean {
    if (this.#dueBytes <= 0) return false;
    const stateBytes = this.#state.approximateBytes;
    const limitBytes = Math.min(HARD_LIMIT_BYTES + 2 * stateBytes, this.#getBudgetBytes(stateBytes));
    if (this.#grownBytes > limitBytes) return true;
    return this.#workedMs >= BURST_MS && this.#delayedMs < MAX_DELAY_MS;
  }

  onReceived(entries: readonly Entry[]): void {
    const bytes = entryBytes(entries);
    this.#grownBytes += bytes;
    this.#unwrittenBytes += bytes;
  }

  /**
   * Records a disk write, whose size in bytes is then due to be applied before the next write. Ignores writes
   * without entries; otherwise each pause by the leader would let in another replication window of entries.
   */
  onWritten(): void {
    if (this.#unwrittenBytes === 0) return;
    this.#dueBytes = this.#unwrittenBytes;
    this.#unwrittenBytes = this.#delayedMs = 0;
  }

  onApplied(entries: readonly Entry[], durationMs: number): void {
    const bytes = entryBytes(entries);
    this.#grownBytes = Math.max(0, this.#grownBytes - bytes);
    this.#dueBytes -= bytes;
    this.#workedMs += durationMs;
    this.#delayedMs += durationMs;
  }

  /** Detects that the current leader is committing without this node. */
  onMessage(from: NodeId, message: PeerMessage, view: Pick<RaftView, "leader" | "currentTerm">): void {
    if (message.type !== "AppendEntriesRequest") return;
    if (from !== view.leader || message.term !== view.currentTerm) return;
    const index = message.leaderCommit;
    const isLarge = this.#grownBytes > SOFT_LIMIT_BYTES + this.#state.approximateBytes;
    if (index > this.#leaderCommit && isLarge) this.#delayedMs = 0;
    this.#leaderCommit = index;
  }
}
