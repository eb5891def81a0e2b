/** Bugs in the client's lock queue and lease deadline. */
import type { SourceMutant } from "./main.ts";

const LOCK = { file: "src/client/store/lock.ts", test: "tests/client/lock_model_test.ts" };
const LEASE = { file: "src/client/store/lease.ts", test: "tests/client/lease_model_test.ts" };
const LOCK_LEASE = { file: LEASE.file, test: LOCK.test };

export default [
  {
    name: "a waiter takes the lock when its queue changes",
    ...LOCK,
    find: "await this.#waitForChange(own, version, signal);",
    replace: 'await this.#waitForChange(tuplePrefixRange(prefix), version, signal) && { kind: "set" };',
  },
  {
    name: "a waiter that gives up stays in the queue",
    ...LOCK,
    find: "detach();\n      if (!isHeld) await lease.abandon();",
    replace: "detach();",
  },
  {
    name: "a waiter with a signal ignores its timeout",
    ...LOCK,
    find: "limit.signal,",
    replace: "signal ?? limit.signal,",
  },
  {
    name: "a waiter misses a release between joining and its watch",
    ...LOCK,
    find: "(own, version, signal)",
    replace: "(own, 0, signal)",
  },
  {
    name: "a waiter whose lease expired fails instead of queueing again",
    ...LOCK,
    find: "if (lease.signal.aborted || isLeaseMissing(error)) return undefined;",
    replace: "",
  },
  {
    name: "a new holder does not confirm its lease",
    ...LOCK,
    find: 'lease.enforceDeadline({ signal }, outcome === "readFirst")',
    replace: "Promise.resolve()",
  },
  {
    name: "close() leaves locks to expire",
    ...LOCK,
    find: "lease.revokeOnClose();",
    replace: "",
  },
  {
    name: "a lock is returned after a renewal that is already too old",
    ...LOCK_LEASE,
    find: "while (!this.isAlive)",
    replace: "while (false)",
  },
  {
    name: "a lock's signal is not aborted at the deadline",
    ...LOCK_LEASE,
    find: "this.#isStrict = true;",
    replace: "",
  },
  {
    name: "the first deadline counts from the response",
    ...LEASE,
    find: "sinceMs + ttlMs *",
    replace: "calls.platform.now() + ttlMs *",
  },
  {
    name: "a renewal's deadline counts from the response",
    ...LEASE,
    find: "sinceMs + this.ttlMs *",
    replace: "this.#calls.platform.now() + this.ttlMs *",
  },
  {
    name: "the deadline has no margin for clock drift",
    ...LEASE,
    find: "SAFE_TTL_FRACTION = 0.85",
    replace: "SAFE_TTL_FRACTION = 1",
  },
  {
    name: "isAlive relies on the timer",
    ...LEASE,
    find: " && this.#calls.platform.now() < this.#validUntilMs",
    replace: "",
  },
  {
    name: "the renewal interval counts from the response",
    ...LEASE,
    find: "requestedAtMs + this.ttlMs / RENEWALS_PER_TTL - platform.now()",
    replace: "this.ttlMs / RENEWALS_PER_TTL",
  },
  {
    name: "a rejected renewal is ignored",
    ...LEASE,
    find: "error instanceof RejectedError",
    replace: "false",
  },
  {
    name: "a waiter does not reread the queue after a gap",
    ...LOCK,
    find: "const change = await this.#waitForChange(own, version, signal);",
    replace:
      "let change = await this.#waitForChange(own, version, signal); while (!change && !signal.aborted) change = await this.#waitForChange(own, 0, signal);",
  },
] satisfies SourceMutant[];
