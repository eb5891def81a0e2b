/**
 * Which senders a server listens to: members, and others as long as they disturb nobody.
 *
 * @module
 */
import { isLeaderAlive } from "../election.ts";
import type { ServerState } from "../state.ts";
import type { NodeId, PeerMessage } from "../types.ts";

/**
 * Why this server does not take a message from a sender that is no member as far as it knows. The sender may be a
 * leader that joined without this server's knowledge, so it is believed. But not while another leader is alive: nodes
 * that do not belong to a cluster must not disturb it while it works. The handlers judge the requests of candidates.
 */
export function whyStrange(state: ServerState, from: NodeId, message: PeerMessage): string | undefined {
  const isVote = message.type === "PreVoteRequest" || message.type === "RequestVoteRequest";
  if (isVote || isKnown(state, from) || !isLeaderAlive(state)) return undefined;
  return "it is no member, and a leader is alive";
}

/** Whether `node` is a member, was one lately, is being told that it has left, or leads a server that never knew it. */
export function isKnown(state: ServerState, node: NodeId): boolean {
  const { configurations, role } = state;
  return configurations.addressOf(node) !== undefined ||
    (role.name === "leader" && role.progress.has(node)) ||
    (role.name === "follower" && role.leader === node);
}

/** Whether a candidate stands because the leader asked it to. */
export function isWished(
  state: ServerState,
  from: NodeId,
  { isTransfer }: { readonly isTransfer: boolean },
): boolean {
  return isTransfer && isKnown(state, from);
}
