/** Bugs in how leases, locks and elections begin and end, and in how half-finished work is reported. */
import type { SourceMutant } from "./main.ts";

const test = "tests/client/store/leadership_test.ts";
const LOCK = { file: "src/client/store/lock.ts", test };
const LEASE = { file: "src/client/store/lease.ts", test };
const CALLS = { file: "src/client/store/rpc_calls.ts", test };
const RECIPE = {
  file: "examples/recipes/service_discovery.ts",
  test: "tests/client/store/service_discovery_test.ts",
};
const PARTIAL_WORK = "tests/calls/partial_work_test.ts";

export default [
  {
    name: "a loss is silent",
    ...LEASE,
    find: "this.#calls.reportLoss(this.#call, error.message);",
    replace: ";",
  },
  {
    name: "a waiter's expiry is printed",
    ...LEASE,
    find: "this.#isStrict && !this.#calls.closed",
    replace: "!this.#calls.closed",
  },
  { name: "an overdue lease is renewed", ...LEASE, find: "this.checkDeadline(); // after", replace: "//" },
  { name: "a release hides an overrun", ...LEASE, find: "this.checkDeadline(); // a holder", replace: "//" },
  {
    name: "a release overtakes queued writes",
    ...LEASE,
    find: "REVOKE_WAIT_MS, false",
    replace: "REVOKE_WAIT_MS, true",
  },
  {
    name: "a cancelled waiter leaves behind queued writes",
    ...LEASE,
    find: "ABANDON_WAIT_MS, true",
    replace: "ABANDON_WAIT_MS, false",
  },
  {
    name: 'an old "acquired" is believed',
    ...LEASE,
    find: " || this.#validUntilMs - this.#calls.platform.now() < this.ttlMs / 2",
    replace: "",
  },
  {
    name: "a release is forgotten in an outage",
    ...CALLS,
    find: "if (!isTransient(error)) {",
    replace: "{",
  },
  {
    name: "close() drops undelivered revocations",
    ...CALLS,
    find: "this.leasesToRevokeOnClose.set(lease, call);",
    replace: "",
  },
  { name: "close() leaves the timer of pending losses", ...CALLS, find: "log.flush();", replace: ";" },
  {
    name: "elect() spins in a full store",
    ...LOCK,
    find: "CAMPAIGN_PAUSE_MS = 1_000",
    replace: "CAMPAIGN_PAUSE_MS = 0",
  },
  {
    name: "elect() retries a busy lock",
    ...LOCK,
    find: " && OUTAGE_CODES.includes(error.code)",
    replace: "",
  },
  {
    name: "elect() prints its own abort",
    ...LOCK,
    find: "!this.#isStop(error, signal, stop)",
    replace: "true",
  },
  {
    name: "tryLock() believes an old response",
    ...LOCK,
    find: "await lease.enforceDeadline(callOptions);",
    replace: "",
  },
  {
    name: "tryLock() ignores that it lost a race",
    ...LOCK,
    find: 'if (joined.outcome === "busy") return undefined;',
    replace: "",
  },
  {
    name: "the registration revokes a lost lease",
    ...RECIPE,
    find: "lostLeases.push(lease);",
    replace: "await lease.revoke();",
  },
  {
    name: "a stop leaves the key on a lost lease",
    ...RECIPE,
    find: "[lease, ...lostLeases]",
    replace: "[lease]",
  },
  ...[
    ["src/calls/queue_calls.ts", "done === 0 ? error"],
    ["src/cli/commands/backup/revert_command.ts", "progress.done === 0 ? error"],
    ["src/cli/commands/lock/lease_commands.ts", "revoked === 0 ? error"],
  ].map(([file = "", find = ""]) => ({
    name: `${file} denies its earlier writes`,
    file,
    find,
    replace: "true ? error",
    test: PARTIAL_WORK,
  })),
  {
    name: "an import denies its earlier writes",
    file: "src/cli/commands/backup/import_command.ts",
    find: "throw batch.hasWritten",
    replace: "throw false",
    test: PARTIAL_WORK,
  },
  {
    name: "the JSON API denies earlier writes",
    file: "src/api/json/errors.ts",
    find: "cause.mayHaveTakenEffect",
    replace: "false",
    test: PARTIAL_WORK,
  },
] satisfies SourceMutant[];
