/**
 * Which heartbeats want an answer. All of them say that the leader lives. But the leader already knows what a follower
 * would answer to most of them, and each answer wakes two processes of a cluster that has nothing to do.
 *
 * @module
 */
import type { Progress } from "./progress.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId } from "../types.ts";

/** The `readRound` of a request that a follower answers only if something in it does not fit. */
export const NO_ROUND = 0;

/**
 * Whether `node` is to answer a request without entries. It need not if it has everything and the leader has heard from
 * it within half an election timeout. So the leader asks it at least twice before it counts as silent, and one answer
 * may be lost.
 */
export function wantsAnswer(state: ServerState, leader: Leader, node: NodeId, progress: Progress): boolean {
  const { mode, matchIndex, heardMs, doubt, comparison: { differsAt } } = progress;
  const isSettled = mode === "replicate" && matchIndex === state.log.lastIndex && state.isCounted(node);
  const isAwaited = leader.reads.inRound.length > 0 || leader.transfer !== undefined || differsAt > 0 ||
    doubt !== undefined;
  return !isSettled || isAwaited || state.nowMs - heardMs >= state.options.electionTimeoutMs.min / 2;
}
