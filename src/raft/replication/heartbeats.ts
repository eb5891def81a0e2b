/**
 * Decides which heartbeats need a response. In an idle cluster most responses carry no new information, and
 * each one wakes two processes.
 *
 * @module
 */
import type { Progress } from "./progress.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId } from "../types.ts";

/** The `readRound` of a heartbeat that needs a response only if it is rejected. */
export const NO_ROUND = 0;

/**
 * Whether `node` must respond to an empty request. A caught-up follower need not if it responded within half
 * an election timeout. It is thus polled at least twice before it counts as inactive, which tolerates one
 * lost response.
 */
export function needsResponse(state: ServerState, leader: Leader, node: NodeId, progress: Progress): boolean {
  const { mode, matchIndex, lastContactMs, suspicion, comparison: { differsAt } } = progress;
  const isSettled = mode === "replicate" && matchIndex === state.log.lastIndex && state.isCounted(node);
  const isAwaited = leader.reads.inRound.length > 0 || leader.transfer !== undefined || differsAt > 0 ||
    suspicion !== undefined;
  return !isSettled || isAwaited || state.nowMs - lastContactMs >= state.options.electionTimeoutMs.min / 2;
}
