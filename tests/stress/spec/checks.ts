/**
 * The configurations in which `rejoin.pml` is checked. `docs/internals/testing.md` has the results.
 *
 * @module
 */

export interface Check {
  readonly name: string;
  /** Disk faults in order, as Promela statements. */
  readonly faults: readonly string[];
  readonly terms: number;
  readonly entries: number;
  readonly delayed: number;
  /** Start before the first election, rather than with A leading term 1. */
  readonly isFromBootstrap?: boolean;
  /** A Promela condition on `i` and `term` that restricts who campaigns. */
  readonly candidates?: string;
  readonly removed?: readonly string[];
  /** What the search must find. If absent, it must visit every state and find nothing. */
  readonly finds?: "violation" | "witness";
  /** Set if a breadth-first search for the trace would exceed the memory limit. */
  readonly isDepthFirst?: boolean;
  /** Whether the test suite runs it too. */
  readonly isQuick?: boolean;
}

type Bounds = Omit<Check, "name">;

const SMALL = { terms: 2, entries: 3, delayed: 0 };
/** A and B are interchangeable, so B need not win the first term. */
const BOOTSTRAP = { isFromBootstrap: true, candidates: "term > 1 || i != B" };
const WIPE = { ...SMALL, faults: ["wipe(C)"] };
const WIPE_TWICE = { ...SMALL, faults: ["wipe(C)", "wipe(C)"] };
const RETURN = { ...SMALL, faults: ["unmount(C)", "remount(C)"] };
const TWO_NODES = { ...SMALL, faults: ["unmount(B)", "damage(C)", "remount(B)"] };
const REUSED_INDEX = {
  terms: 3,
  entries: 4,
  delayed: 0,
  faults: ["unmount(C)", "remount(C)", "unmount(A)", "wipe(C)", "remount(A)"],
  candidates: "i == (term == 2 -> B : A)",
};

function without(removed: readonly string[], bounds: Bounds): Check {
  return { name: `without-${removed.join("-and-").toLowerCase().replaceAll("_", "-")}`, removed, ...bounds };
}

function needs(rule: string, bounds: Bounds): Check {
  return without([rule], { ...bounds, finds: "violation" });
}

export const CHECKS: readonly Check[] = [
  {
    name: "crashes",
    ...SMALL,
    ...BOOTSTRAP,
    faults: [],
    terms: 3,
    entries: 2,
    candidates: "term > 1 || i == A",
  },
  { name: "wipe", ...WIPE, ...BOOTSTRAP, delayed: 1 },
  { name: "wipe-three-terms", ...WIPE, terms: 3 },
  { name: "wipe-twice", ...WIPE_TWICE, entries: 4, delayed: 1 },
  { name: "damaged-leader", ...SMALL, faults: ["damage(A)"], terms: 3 },
  { name: "return", ...RETURN, delayed: 1, isQuick: true },
  { name: "return-two-delayed", ...RETURN, delayed: 2 },
  { name: "return-from-bootstrap", ...RETURN, ...BOOTSTRAP },
  { name: "return-of-leader", ...SMALL, faults: ["unmount(A)", "remount(A)"], terms: 3 },
  { name: "return-and-rejoin", ...SMALL, faults: [...RETURN.faults, "damage(C)"], entries: 4 },
  { name: "two-nodes", ...TWO_NODES, delayed: 1 },
  {
    name: "two-return",
    ...SMALL,
    faults: ["unmount(B)", "unmount(C)", "remount(B)", "remount(C)"],
    entries: 4,
  },
  { name: "reused-index", ...REUSED_INDEX },

  { name: "rejoin-then-commit", ...WIPE, finds: "witness", isQuick: true },

  needs("WAIT_FOR_ADMISSION", { ...WIPE, isQuick: true }),
  needs("COMMIT_BEFORE_ADMIT", { ...RETURN, isQuick: true }),
  needs("MATCH_NONCE", { ...WIPE_TWICE, isQuick: true }),
  needs("IGNORE_EARLIER", { ...RETURN, isQuick: true }),
  needs("NO_CAMPAIGN_BEHIND", TWO_NODES),
  needs("NO_CAMPAIGN_SUPERSEDED", RETURN),
  needs("VOTE_NAMES_CANDIDATE", { ...RETURN, entries: 2, delayed: 1, isQuick: true }),
  needs("ADMISSION_TERM", { ...REUSED_INDEX, isDepthFirst: true }),
  needs("COUNT_OWN_FSYNC", { ...SMALL, faults: [] }),
  without(["IGNORE_LATER", "ADMISSION_TERM"], { ...TWO_NODES, finds: "violation" }),

  // Other rules cover for each of these.
  ...["IGNORE_LATER", "ONE_CHANGE_AT_A_TIME", "RESET_PROGRESS", "ADOPT_TERM", "VOTE_FOR_LEADER"]
    .map((rule) => without([rule], TWO_NODES)),
];
