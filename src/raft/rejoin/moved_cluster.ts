/**
 * How a cluster goes on that was moved with all its directories, or restored from backups that were made one after the
 * other. Each server finds that its files were copied, and none knows whether they are the newest.
 *
 * The server waits until all have answered (`rejoin.ts`). If too few of them are whole to go on without it, it accepts
 * its files as they are, in a term in which it can have promised nothing. It may have acknowledged entries that it
 * lacks. But every server that has such an entry has told where its log ends. The log with the latest end has every
 * committed entry that any of them has, because it is a part of the log of a leader. So the server owes that end
 * (`owedEnd`, durable). Until its own log has come there, it does not stand, and it votes for nobody whose log ends
 * before it. The same holds for the directory of an earlier life: it goes on in the newest life that is known.
 *
 * @module
 */
import { isNewer, votersOf } from "../membership/configurations.ts";
import {
  becomeRejoining,
  configurationsInPlay,
  hasWaited,
  haveAnswered,
  learnersToAsk,
  rejoin,
  remembers,
  tellOnce,
  toBeAsked,
} from "./rejoin_role.ts";
import type { RejoinAnswer, Rejoining } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { LogPosition } from "../types.ts";

/** For how many election timeouts the server waits for nodes that have spoken and are no members as far as it knows. */
const HEARD_TIMEOUTS = 10;
/** How often a server that must not lead waits for another leader before it asks the others once more. */
const DEBT_TIMEOUTS = 10;

/** Goes on with copied files. All voters have answered, and they cannot elect a leader unless such servers go on. */
export function maybeAcceptFiles(state: ServerState, role: Rejoining): void {
  // No majority needs a learner, and it must not begin without an entry (`learnersToAsk`).
  if (!configurationsInPlay(role).some((one) => votersOf(one).includes(state.id))) return;
  if (!hasHeardEnough(state, role)) return;
  const own = { index: state.log.lastIndex, term: state.log.lastTerm };
  const furthest = toBeAsked(state, role).filter((node) => remembers(state, role, node))
    .flatMap((node) => endOf(role.answers.get(node)))
    .reduce((a, b) => isNewer(b, a) ? b : a, own);
  // A learner or a removed node cannot lead. But it may have the only copy of a committed entry.
  const better = [...role.answers].filter(([, answer]) => knowsBetter(answer, furthest)).map(([node]) =>
    node
  );
  if (better.length > 0) return tellOnce(state, role, { kind: "outdated", by: better.sort((a, b) => a - b) });
  const answers = [...role.answers.values()];
  const newestTerm = Math.max(state.currentTerm, state.log.lastTerm, ...answers.map(({ term }) => term));
  if (state.isAtEnd(newestTerm)) return;
  const reason = furthest === own
    ? "the whole cluster was moved, and nobody has more"
    : `the whole cluster was moved, and the log that has most ends with entry ${furthest.index}`;
  // This may be the directory of an earlier life. The server owes what it did in the later life, like all else that it
  // lacks.
  state.life = Math.max(state.life, ...answers.map(({ life }) => life));
  state.doubt = undefined; // all have answered, and what it owes guards from now on
  rejoin(state, state.rules.rejoinTerm(newestTerm), reason, furthest === own ? undefined : furthest);
}

/**
 * The server owes entries that it lacks, and no server that has them comes to lead. Those servers may be gone by now,
 * and what this one was told of them may be out of date. So it asks once more. That also tells people whom it waits
 * for.
 */
export function maybeAskAnew(state: ServerState): void {
  if (!state.isInDebt || ++state.waitsInDebt < DEBT_TIMEOUTS) return;
  becomeRejoining(state, "copied", "its files are older than those of others, and nobody who has more leads");
}

/** Whether the nodes have answered that are no voters in these files, and may have become voters since. */
function hasHeardEnough(state: ServerState, role: Rejoining): boolean {
  if (!haveAnswered(role, learnersToAsk(state, role)) || !hasWaited(state, role)) return false;
  // Files that are older than a member do not name it. But such a member asks this server, which then hears of it.
  const isLate = state.nowMs - role.beganMs >= HEARD_TIMEOUTS * state.options.electionTimeoutMs.max;
  return isLate || haveAnswered(role, role.heard);
}

function endOf(answer: RejoinAnswer | undefined): LogPosition[] {
  return answer === undefined ? [] : [{ index: answer.lastLogIndex, term: answer.lastLogTerm }];
}

/** Whether an answer tells of a committed entry that no possible leader has. */
function knowsBetter({ commitIndex, commitTerm }: RejoinAnswer, furthest: LogPosition): boolean {
  return isNewer({ index: commitIndex, term: commitTerm }, furthest);
}
