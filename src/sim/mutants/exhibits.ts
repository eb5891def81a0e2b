/**
 * The museum: in which scenario each bug is shown, and which promise is seen to break there. A reader of the paper
 * knows the scenario, and it takes milliseconds; a seed that happens to meet the bug takes luck, and has to be shrunk.
 * The tests hold each line of this. A bug that has none is looked for on seeds.
 *
 * @module
 */
import type { InvariantName } from "../invariants.ts";
import type { Mutant } from "../mutant.ts";

export interface Exhibit {
  readonly scenario: string;
  /** "expectation" is what the scenario itself shows. Unknown for a bug that names its scenario and is not listed. */
  readonly breaks?: InvariantName;
}

export const EXHIBITS: Readonly<Record<string, Exhibit>> = {
  "votes-twice": { scenario: "one-vote", breaks: "one-vote-per-term" },
  "forgets-own-vote": { scenario: "one-vote", breaks: "sync-before-send" },
  "vote-not-synced": { scenario: "vote-amnesia", breaks: "sync-before-send" },
  "term-not-persisted": { scenario: "leaders-take-turns", breaks: "sync-before-send" },
  "vote-needs-both": { scenario: "newer-but-shorter", breaks: "expectation" },
  "vote-ignores-log": { scenario: "newer-but-shorter", breaks: "leader-completeness" },
  "vote-by-length": { scenario: "newer-but-shorter", breaks: "leader-completeness" },
  "vote-carried-over": { scenario: "leaders-take-turns", breaks: "expectation" },
  "counts-replies": { scenario: "same-vote-twice", breaks: "committed-immutable" },
  "tie-wins": { scenario: "two-candidates", breaks: "election-safety" },
  "counts-old-terms": { scenario: "readindex-retry-race", breaks: "linearizability" },
  "candidate-deaf-to-leader": { scenario: "candidate-meets-leader", breaks: "requests-are-answered" },
  "stale-requests-unanswered": { scenario: "old-leader-is-told", breaks: "requests-are-answered" },
  "never-steps-down": { scenario: "leaders-take-turns", breaks: "expectation" },
  "prev-off-by-one": { scenario: "figure-7", breaks: "availability" },
  "no-consistency-check": { scenario: "figure-7", breaks: "log-matching" },
  "always-truncates": { scenario: "late-append", breaks: "committed-immutable" },
  "keeps-conflicts": { scenario: "figure-7", breaks: "log-matching" },
  "truncation-in-memory-only": { scenario: "replaced-for-good", breaks: "availability" },
  "match-is-log-length": { scenario: "unverified-tail", breaks: "state-machine-safety" },
  "commits-one-too-far": { scenario: "unverified-tail", breaks: "state-machine-safety" },
  "commits-unverified": { scenario: "unverified-tail", breaks: "state-machine-safety" },
  "failed-replies-count": { scenario: "figure-7", breaks: "committed-on-quorum" },
  "ack-before-sync": { scenario: "ack-before-fsync", breaks: "sync-before-send" },
  "never-backs-up": { scenario: "lost-appends", breaks: "expectation" },
  "commits-old-terms": { scenario: "figure-8", breaks: "leader-completeness" },
  "commits-on-one": { scenario: "deposed-leader-write", breaks: "committed-on-quorum" },
  "snapshot-acknowledged-in-part": { scenario: "install-log-gap", breaks: "sync-before-send" },
  "reads-without-quorum": { scenario: "paused-leader-read", breaks: "linearizability" },
  "reads-before-own-commit": { scenario: "new-leader-read", breaks: "reads-say-how-old" },
  "local-reads": { scenario: "paused-leader-read", breaks: "reads-say-how-old" },
  "retry-applies-again": { scenario: "retry-duplicate", breaks: "sessions-apply-once" },
  "retry-applies-on-one-node": { scenario: "retry-duplicate", breaks: "equal-digest" },
  "sessions-lost-with-snapshot": { scenario: "retry-duplicate", breaks: "sessions-apply-once" },
  "lost-write-answered": { scenario: "lost-write", breaks: "acknowledged-is-committed" },
  "odd-command-crashes": { scenario: "odd-commands", breaks: "no-crash" },
  "restart-commits-all": { scenario: "restart-with-a-tail", breaks: "committed-on-quorum" },
  "read-back-unchecked": { scenario: "catch-up-from-disk", breaks: "log-matching" },
  "sync-lies": { scenario: "ack-before-fsync", breaks: "log-matching" },
  "tail-cut-too-far": { scenario: "torn-tail", breaks: "recovery-is-exact" },
  "vote-lost-at-restart": { scenario: "vote-amnesia", breaks: "recovery-is-exact" },
  "term-lost-at-restart": { scenario: "vote-amnesia", breaks: "recovery-is-exact" },
  "denies-its-loss": { scenario: "wiped-disk", breaks: "recovery-is-exact" },
  "configuration-not-rolled-back": { scenario: "remove-in-partition", breaks: "expectation" },
  "learner-counts": { scenario: "learner-counts-for-nothing", breaks: "expectation" },
  "changes-before-own-commit": { scenario: "two-changes-of-two-leaders", breaks: "leader-completeness" },
  "old-read-answer": { scenario: "follower-read-race", breaks: "linearizability" },
  "follower-reads-alone": { scenario: "follower-reads", breaks: "linearizability" },
  "skips-pre-vote": { scenario: "returning-node", breaks: "expectation" },
  "votes-while-leader-lives": { scenario: "quorum-bridge", breaks: "expectation" },
  "heard-round-kept": { scenario: "snapshot-of-the-next-leader", breaks: "expectation" },
  "awaits-the-former-snapshot": { scenario: "older-snapshot-of-the-next-leader", breaks: "expectation" },
  "waiting-entries-outlive-a-snapshot": { scenario: "full-disk-then-snapshot", breaks: "no-crash" },
  "waiting-term-goes-with-the-entries": { scenario: "full-disk-then-snapshot", breaks: "sync-before-send" },
  "waiting-writes-slip": { scenario: "length-field-flip", breaks: "acknowledged-is-committed" },
  "block-edge-shows-neighbour": { scenario: "length-field-flip", breaks: "log-matching" },
  "full-batch-written-short": { scenario: "together-or-not-at-all", breaks: "sync-before-send" },
  "ring-of-results-too-short": { scenario: "retry-duplicate", breaks: "sessions-apply-once" },
  "last-page-lost": { scenario: "torn-snapshot", breaks: "expectation" },
  "keeps-log-after-snapshot": { scenario: "two-snapshots", breaks: "index-order" },
  "earlier-life-counts": { scenario: "old-directory-back", breaks: "leader-completeness" },
  "begins-twice": { scenario: "begins-once" },
  "begins-before-committed": { scenario: "begins-once", breaks: "expectation" },
  "old-word-commits-new-life": { scenario: "new-life-needs-the-others", breaks: "expectation" },
  "stands-without-its-life": { scenario: "begun-and-behind", breaks: "leader-completeness" },
  "copies-are-believed": { scenario: "backup-put-back", breaks: "leader-completeness" },
  "rollback-is-not-told": { scenario: "image-put-back", breaks: "expectation" },
  "operator-is-believed": { scenario: "flags-left", breaks: "leader-completeness" },
  "rejoin-asks-a-majority": { scenario: "moved-cluster", breaks: "expectation" },
  "rejoins-in-the-newest-term": { scenario: "vote-before-a-move", breaks: "one-vote-per-term" },
  "old-configuration-used": { scenario: "remove-in-partition", breaks: "expectation" },
  "stale-life-counts": { scenario: "word-of-an-earlier-life", breaks: "expectation" },
  "removed-counts": { scenario: "learner-counts-for-nothing", breaks: "expectation" },
  "ages-from-handling": { scenario: "late-append", breaks: "reads-say-how-old" },
  "ages-unconfirmed": { scenario: "deposed-leader-write", breaks: "reads-say-how-old" },
  "leader-calls-itself-current": { scenario: "deposed-leader-write", breaks: "reads-say-how-old" },
  "ages-by-a-clock-that-stops": { scenario: "age-by-a-slow-clock", breaks: "reads-say-how-old" },
  "snapshot-needed-one-too-late": { scenario: "one-entry-behind", breaks: "no-crash" },
  "counts-itself-too-early": { scenario: "leader-counts-its-disk", breaks: "committed-on-quorum" },
  "sends-a-truncated-batch": { scenario: "sent-by-the-next-leader", breaks: "expectation" },
  "slow-reader-gets-an-old-answer": { scenario: "each-its-own-answer", breaks: "linearizability" },
  "promoted-too-early": { scenario: "learner-catches-up-first", breaks: "promoted-when-caught-up" },
  "changes-while-changing": { scenario: "one-change-at-a-time", breaks: "expectation" },
  "wish-not-told": { scenario: "removed-leader", breaks: "expectation" },
  "acknowledgement-kept": { scenario: "acknowledged-to-the-last-leader", breaks: "sync-before-send" },
  "read-confirmation-kept": { scenario: "read-under-the-next-leader", breaks: "linearizability" },
  "answers-to-an-earlier-life": { scenario: "answer-to-an-earlier-life", breaks: "reads-say-how-old" },
  "snapshot-of-a-moving-state": { scenario: "snapshot-while-writing", breaks: "equal-digest" },
};

export function exhibitOf({ name, scenario }: Mutant): Exhibit | undefined {
  return EXHIBITS[name] ?? (scenario === undefined ? undefined : { scenario });
}
