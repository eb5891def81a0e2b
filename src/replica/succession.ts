/**
 * When a leader whose disk is full lets another server lead: it can only refuse writes, and another may take them. A
 * server whose disk is full too cannot win, because it cannot write down its vote.
 *
 * @module
 */
import type { NodeId, RaftView } from "../raft/mod.ts";

/** A shortage that passes is not worth an election. */
const FIRST_AFTER_MS = 1_000;
/** All disks may be full: then the attempts become rare. */
const LONGEST_PAUSE_MS = 60_000;

export class Succession {
  #dueMs: number | undefined;
  #pauseMs = FIRST_AFTER_MS;
  #attempts = 0;

  /**
   * Whether the next attempt is due, and its number. Call it often, with the present facts. While there is room, the
   * attempts start over; while another server leads, none is due.
   */
  attempt(isFull: boolean, isLeader: boolean, nowMs: number): number | undefined {
    if (!isFull) this.#pauseMs = FIRST_AFTER_MS;
    if (!isFull || !isLeader) this.#dueMs = undefined;
    else this.#dueMs ??= nowMs + this.#pauseMs;
    if (this.#dueMs === undefined || nowMs < this.#dueMs) return undefined;
    this.#pauseMs = Math.min(this.#pauseMs * 2, LONGEST_PAUSE_MS);
    this.#dueMs = nowMs + this.#pauseMs;
    return this.#attempts++;
  }
}

/**
 * The voters that answer a leader take turns, because they may have no room either. A voter that was silent for longer
 * gets none.
 */
export function successorIn(
  { progress, configuration, nowMs }: RaftView,
  attempt: number,
  silentMs: number,
): NodeId | undefined {
  const able = configuration.members.filter(({ id, role }) =>
    role === "voter" && nowMs - (progress?.get(id)?.heardMs ?? -Infinity) <= silentMs
  );
  return able[attempt % able.length]?.id;
}
