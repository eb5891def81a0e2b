/**
 * Decides when to log that the disk is slow, hung or back to normal (`explain` shows only the present), and
 * when the node cannot serve because of it.
 *
 * @module
 */
import type { RaftServer } from "../raft/mod.ts";

/**
 * The write latency from which the disk is logged as slow. This and `HUNG_MS` match the alerts DraftySlowDisk
 * and DraftyDiskHung in `deploy/alerts.yml`.
 */
const SLOW_MS = 100;
const HUNG_MS = 5_000;
/**
 * How long a change in the disk's health must last before it is logged, or before the node stops serving.
 * After a process pause, a write looks hung until its completion is delivered.
 */
const CONFIRM_MS = 1_000;
const MIN_INTERVAL_MS = 10_000;
/**
 * How long the disk may make no progress before it counts as stuck, and how stale the node's data may then
 * get before the node counts as behind. Together with `CONFIRM_MS`, this leaves a client with the usual
 * timeout of 5 s enough time to use another node.
 */
export const STUCK_MS = 1_000;

export interface DiskHealthChange {
  readonly kind: "diskSlow" | "diskHung" | "diskRecovered";
  readonly delayMs: number;
}

export class DiskHealth {
  #reported: DiskHealthChange["kind"] = "diskRecovered";
  #reportedMs = -Infinity;
  #changedMs: number | undefined;

  /** Returns the event to log, if one is due. Call it regularly. */
  observe(latencyMs: number, waitMs: number, nowMs: number): DiskHealthChange | undefined {
    const kind = waitMs >= HUNG_MS ? "diskHung" : latencyMs >= SLOW_MS ? "diskSlow" : "diskRecovered";
    // Don't report a recovery while the current write is slow (`waitMs`). `latencyMs` covers only earlier
    // writes.
    if (kind === this.#reported || (kind === "diskRecovered" && waitMs >= SLOW_MS)) {
      this.#changedMs = undefined;
      return undefined;
    }
    this.#changedMs ??= nowMs;
    if (nowMs < Math.max(this.#changedMs + CONFIRM_MS, this.#reportedMs + MIN_INTERVAL_MS)) return undefined;
    this.#reported = kind;
    this.#reportedMs = nowMs;
    this.#changedMs = undefined;
    return { kind, delayMs: kind === "diskHung" ? waitMs : latencyMs };
  }
}

/**
 * Decides whether a node must stop serving because its disk keeps it behind a working cluster. Reads and
 * watches would wait for as long as the fault lasts, so the node rejects them, and its clients move to
 * another node. If the cluster has no quorum, clients would gain nothing by moving.
 */
export class ServingCheck {
  cannotServe = false;
  /**
   * Since when the disk has kept this node behind a working cluster, or undefined. It uses Raft's clock,
   * which excludes process pauses.
   */
  #stuckSinceMs: number | undefined;

  /** Returns whether `cannotServe` has changed. Call it regularly. */
  observe(isDiskStuck: boolean, raft: RaftServer): boolean {
    const before = this.cannotServe;
    if (!isDiskStuck && this.#stuckSinceMs === undefined) return false;
    const { role, isCutOff, isOutOfSync, ageMs = Infinity, nowMs } = raft.view();
    // Whether clients may be better served by another node. Assume so on a rejoining node: it receives
    // nothing from a leader, so it cannot tell whether the cluster works, but it has no data to serve anyway.
    const hasAlternative = role === "rejoining" || (role !== "leader" && !isCutOff);
    // A node that has stopped serving counts as behind until it is back in sync. Even after the disk
    // recovers, catching up can take a whole snapshot transfer.
    const isBehind = (isDiskStuck && ageMs > STUCK_MS) || (before && isOutOfSync);
    this.#stuckSinceMs = hasAlternative && isBehind ? this.#stuckSinceMs ?? nowMs : undefined;
    this.cannotServe = nowMs - (this.#stuckSinceMs ?? nowMs) >= CONFIRM_MS;
    return this.cannotServe !== before;
  }
}
