/**
 * When a leader whose disk is full lets another server lead: it can only refuse writes, and another may take them. A
 * server whose disk is full too cannot win, because it cannot write down its vote.
 *
 * @module
 */
import { memberOf, type NodeId, preferKeptUp, type RaftServer, type RaftView } from "../raft/mod.ts";

/** A shortage that passes is not worth an election. */
const FIRST_AFTER_MS = 1_000;
/** All disks may be full: then the attempts become rare. */
const LONGEST_PAUSE_MS = 60_000;

export class Succession {
  #dueMs: number | undefined;
  #pauseMs = FIRST_AFTER_MS;
  #attempts = 0;

  /**
   * The server to try, if the next attempt is due. Call it often, with the present facts. While there is room, the
   * attempts start over; while another server leads, none is due.
   */
  next(isFull: boolean, raft: RaftServer, nowMs: number): NodeId | undefined {
    if (!isFull) this.#pauseMs = FIRST_AFTER_MS;
    if (!isFull || !raft.isLeader) this.#dueMs = undefined;
    else this.#dueMs ??= nowMs + this.#pauseMs;
    if (this.#dueMs === undefined || nowMs < this.#dueMs) return undefined;
    this.#pauseMs = Math.min(this.#pauseMs * 2, LONGEST_PAUSE_MS);
    this.#dueMs = nowMs + this.#pauseMs;
    return successorIn(raft.view(), this.#attempts++);
  }
}

/** The voters that answer a leader take turns, because they may have no room either. */
function successorIn(view: RaftView, attempt: number): NodeId | undefined {
  const sinceMs = view.nowMs - view.electionTimeoutMs;
  const heard = [...view.progress ?? []].filter(([node, { heardMs }]) =>
    memberOf(view.configuration, node)?.role === "voter" && heardMs >= sinceMs
  );
  const able = preferKeptUp(heard, sinceMs);
  return able[attempt % able.length]?.[0];
}
