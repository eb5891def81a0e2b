/**
 * Decides when to log that the disk is slow, hung or back to normal (`explain` shows only the present), and
 * when the node cannot serve because of it.
 *
 * @module
 */
import type { RaftServer } from "../raft/mod.ts";

/** These match DraftySlowDisk and DraftyDiskHung in `deploy/alerts.yml`. */
const SLOW_MS = 100;
const HUNG_MS = 5_000;
/** After a process pause, a write looks hung until its completion is delivered. */
const CONFIRM_MS = 1_000;
const MIN_INTERVAL_MS = 10_000;
/**
 * Together with `CONFIRM_MS`, this leaves a client with the usual timeout of 5 s enough time to use another
 * node.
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
 * A node cannot serve while its disk keeps it behind a working cluster. Reads and watches would wait for as
 * long as the fault lasts, so it rejects them and its clients move. Without a quorum they would gain nothing
 * by that.
 */
export class ServingCheck {
  cannotServe = false;
  /** On Raft's clock, which excludes process pauses. */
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
