/** `drafty lock` in this process. `lock_wrapper_slow_test.ts` covers signals and the guard. */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { RunningProgram } from "../../src/cli/commands/lock/running_program.ts";
import { EXIT_CODES } from "../../src/cli/errors.ts";
import { connect } from "../../src/client/mod.ts";
import { permitted, run } from "../support/cli/capture.ts";
import { errorResponse } from "../support/client/fake_server.ts";
import { slowTest } from "../support/slow.ts";
import { StoreCluster } from "../support/client/store_cluster.ts";

const { isAllowed, named } = await permitted("net", "read", "env", "run");

/** Calls `act` once the lock is held and its program has started. */
function whenProgramRuns(act: () => void): Disposable {
  const { exitCode } = RunningProgram.prototype;
  RunningProgram.prototype.exitCode = function (...args) {
    act();
    return exitCode.apply(this, args);
  };
  return { [Symbol.dispose]: () => RunningProgram.prototype.exitCode = exitCode };
}

/** Makes every process look like another user's. */
function denySignals(): Disposable {
  const { kill } = Deno;
  Object.assign(Deno, {
    kill() {
      throw new Deno.errors.PermissionDenied();
    },
  });
  return { [Symbol.dispose]: () => void Object.assign(Deno, { kill }) };
}

// The lock is lost at 85% of the TTL, so the program is killed at 95%, before another holder can start.
Deno.test(named("a program that has lost its lock gets a tenth of the TTL to exit"), {
  ignore: !isAllowed || Deno.build.os === "windows",
}, async () => {
  await using cluster = new StoreCluster();
  using cleanup = new DisposableStack();
  const { terminate } = RunningProgram.prototype;
  cleanup.defer(() => void Object.assign(RunningProgram.prototype, { terminate }));
  const gracePeriodsMs: number[] = [];
  cleanup.use(whenProgramRuns(() => cluster.pass(1_500))); // the lease expires
  RunningProgram.prototype.terminate = function (graceMs) {
    gracePeriodsMs.push(graceMs);
    return terminate.call(this, graceMs);
  };
  const result = await run(
    "lock",
    "a",
    "--ttl",
    "1500ms",
    "--server",
    cluster.addresses[0]!,
    "--",
    "sleep",
    "60",
  );
  assertEquals([result.exitCode, gracePeriodsMs], [EXIT_CODES.lockLost, [150]], result.err);
});

Deno.test(named("a holder that has passed no value is called another client"), {
  ignore: !isAllowed || Deno.build.os === "windows",
}, async () => {
  await using cluster = new StoreCluster();
  await using client = await connect(cluster.addresses);
  const { fencingToken } = await client.lock("a", { ttlMs: 600_000 });
  const { err } = await run(
    "lock",
    "a",
    "--max-wait",
    "10ms",
    "--server",
    cluster.addresses[0]!,
    "--",
    "true",
  );
  assertStringIncludes(err, `held by another client (fencing token ${fencingToken})`);
  assertStringIncludes(err, "waiting for a: held by another client\n");
});

Deno.test(named("a program that may not be signalled is reported as running on"), {
  ignore: !isAllowed || Deno.build.os === "windows",
}, async () => {
  await using cluster = new StoreCluster();
  using cleanup = new DisposableStack();
  cleanup.use(denySignals());
  cleanup.use(whenProgramRuns(() => cluster.pass(1_500))); // the lease expires
  const { err } = await run(
    "lock",
    "a",
    "--ttl",
    "1500ms",
    "--server",
    cluster.addresses[0]!,
    "--",
    "sleep",
    "60",
  );
  assertMatch(err, /not permitted to send SIGTERM to pid \d+, so sleep runs on without the lock/);
});

Deno.test(named("elect does not wait for a daemon that it may not signal"), {
  ignore: !isAllowed || Deno.build.os !== "linux",
}, async () => {
  await using cluster = new StoreCluster();
  using _ = denySignals();
  const daemon = ["setsid", "sh", "-c", "sleep 3 > /dev/null 2>&1 &"];
  const { err } = await run("elect", "a", "--server", cluster.addresses[0]!, "--", ...daemon);
  assertMatch(err, /^drafty: not permitted to send SIGTERM to pid \d+.*\n$/);
});

slowTest(named("a release that is given up is reported"), async () => {
  for (const code of ["forbidden", "noLeader"] as const) {
    await using cluster = new StoreCluster();
    using _ = whenProgramRuns(() => cluster.intercept = () => errorResponse(code));
    const result = await run("lock", "a", "--server", cluster.addresses[0]!, "--", "true");
    assertEquals(result.exitCode, 0, result.err);
    assertMatch(result.err, /^drafty: .*gave up.* left to expire/m);
  }
});
