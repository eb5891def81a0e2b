/** Bugs in the public client's watches, leases and locks that the simulator must catch. */
import type { SourceMutant } from "./main.ts";

export default [
  {
    name: "watch-reconnects-at-current-version",
    file: "src/client/store/watch.ts",
    find: "afterVersion: this.#version }",
    replace: "afterVersion: 0 }",
    test: "tests/sim/coordination_test.ts",
  },
  {
    name: "watch-cursor-ahead-of-consumer",
    file: "src/client/store/watch.ts",
    find: "this.#resumeVersion ??",
    replace: "",
    test: "tests/sim/coordination_test.ts",
  },
  {
    name: "resync-misses-deletions",
    file: "src/client/store/watched_contents.ts",
    find: "for (const id of missing)",
    replace: "for (const id of [])",
    test: "tests/sim/coordination_test.ts",
  },
  {
    name: "lease-alive-while-paused",
    file: "src/client/store/lease.ts",
    find: " && this.#calls.platform.now() < this.#validUntilMs",
    replace: "",
    test: "tests/sim/coordination_test.ts",
  },
  {
    name: "lease-never-renewed",
    file: "src/client/store/lease.ts",
    find: "void this.#renew(sinceMs);",
    replace: "",
    test: "tests/sim/coordination_test.ts",
  },
  {
    name: "lease-loss-not-signalled",
    file: "src/client/store/lease.ts",
    find: "() => this.#expire()",
    replace: "() => {}",
    test: "tests/sim/coordination_test.ts",
  },
  {
    name: "lock-handed-over-when-any-contender-leaves",
    file: "src/kv/engine/entry_store.ts",
    find: "first !== removed || ",
    replace: "",
    test: "tests/sim/coordination_test.ts",
  },
  {
    name: "lock-waiter-watches-its-predecessor",
    file: "src/client/store/lock.ts",
    find: "this.#waitForChange(own,",
    replace: "this.#waitForChange(predecessor.key,",
    test: "tests/sim/coordination_test.ts",
  },
  {
    name: "paused-lock-waiter-does-not-renew",
    file: "src/client/store/lease.ts",
    find: " || this.#validUntilMs - this.#calls.platform.now() < this.ttlMs / 2",
    replace: "",
    test: "tests/sim/coordination_test.ts",
  },
  {
    name: "lock-hand-over-event-lost",
    file: "src/kv/engine/entry_store.ts",
    find: "this.#handOverLock(record, now);",
    replace: "{}",
    test: "tests/sim/coordination_test.ts",
  },
  {
    name: "lock-taken-after-gap",
    file: "src/client/store/lock.ts",
    find: "if (change !== undefined) return change.kind",
    replace: "return !change || change.kind",
    test: "tests/sim/coordination_test.ts",
  },
] satisfies SourceMutant[];
