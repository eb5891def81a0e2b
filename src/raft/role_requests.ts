/**
 * What a person can ask of a server's role: to try things out, or to see an election happen.
 *
 * These wishes give nobody a new power. A server that is to lead asks the leader, or asks the others for their votes,
 * as always. A server that is to stand does what it does when its election timer rings, and is refused while a leader
 * is alive. A leader that is to follow does what a leader does that has lost its majority. So the wishes can come at
 * any time and as often as people like.
 *
 * @module
 */
import { mayStand, standForElection } from "./election.ts";
import type { ServerState } from "./state.ts";
import { becomeFollower } from "./transitions.ts";
import type { WishedRole } from "./types.ts";

const REASON = "a person wishes it";

export function handleNewState(state: ServerState, role: WishedRole): void {
  const reason = refusalOf(state, role);
  if (reason !== undefined) return state.outbox.tell({ kind: "wishRefused", role, reason });
  const { role: present } = state;
  const hasLeader = present.name === "follower" && present.leader !== 0;
  if (role === "leader" && hasLeader) {
    state.outbox.send({
      to: present.leader,
      message: { type: "LeadershipRequest", term: state.currentTerm },
    });
    return state.outbox.tell({ kind: "asksToLead", leader: present.leader });
  }
  // A leader gives up its place first: a server cannot stand while it leads.
  if (present.name === "leader" || role === "follower") becomeFollower(state, state.currentTerm, 0, REASON);
  if (role !== "follower") standForElection(state, REASON);
}

/** Why a server keeps the role that it has. */
function refusalOf(state: ServerState, role: WishedRole): string | undefined {
  const { name } = state.role;
  if (name === "rejoining") return "it does not remember all that it promised, and takes no part yet";
  if (name === role && name === "leader") return "it leads already";
  if (name === role && name === "follower") return "it follows already";
  if (role === "follower" || mayStand(state)) return undefined;
  return state.isVoter
    ? "it may not stand for election: it lacks entries that it once had, its life has ended, or there is no next term"
    : "only voters stand for election, and it is none";
}
