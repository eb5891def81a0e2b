/** The grace period of a removed node, and stopping with a hung disk. */
import { assertEquals } from "@std/assert";
import { Shutdown } from "../../../src/node/lifecycle/shutdown.ts";
import type { NodeOptions } from "../../../src/node/node_options.ts";
import type { NodeDependencies } from "../../../src/node/dependencies.ts";
import type { ReplicaEvent } from "../../../src/replica/mod.ts";
import { initialConfiguration } from "../../support/raft/harness.ts";

/** Whether node 4, removed by entry 7, still stops if `event` occurs during the grace period. */
function stopsAfter(event: ReplicaEvent): boolean {
  const timers = new Set<() => void>();
  const after = (_delayMs: number, run: () => void) => {
    timers.add(run);
    return () => void timers.delete(run);
  };
  const noop = () => {};
  const shutdown = new Shutdown(
    { node: 4, dataDirectory: "d" } as NodeOptions,
    { platform: { after }, onExit: noop } as unknown as NodeDependencies,
    {
      transferLeadership: noop,
      stopReplica: noop,
      abortReplica: noop,
      drainDisk: (onIdle) => onIdle(undefined),
      disconnect: noop,
      stopBookkeeping: (onDone) => onDone(undefined),
      closeDirectory: noop,
    },
  );
  shutdown.onMembershipEvent({ kind: "removed", index: 7 });
  shutdown.onMembershipEvent(event);
  for (const run of timers) run();
  return shutdown.isStopped;
}

Deno.test("a removed node keeps running if it learns of an incarnation newer than its removal", () => {
  assertEquals([6, 8].map((incarnation) => stopsAfter({ kind: "superseded", reportedBy: 1, incarnation })), [
    true,
    false,
  ]);
});

Deno.test("a removed node keeps running if a later configuration includes it", () => {
  const stops = [[], [4]].map((learners) =>
    stopsAfter({
      kind: "configuration",
      configuration: initialConfiguration([1, 2, 3], learners),
      reason: "appended",
    })
  );
  assertEquals(stops, [true, false]);
});

Deno.test("a node with a hung disk says so and exits, but keeps its directory locked until the disk responds", () => {
  for (const fatal of [undefined, new Error("the original error")]) {
    const timers = new Set<() => void>();
    const after = (_delayMs: number, run: () => void) => {
      timers.add(run);
      return () => void timers.delete(run);
    };
    const effects: string[] = [];
    let resumeDisk = () => {};
    const shutdown = new Shutdown(
      { node: 4, dataDirectory: "d" } as NodeOptions,
      {
        platform: { after },
        stopTimeoutMs: 20_000,
        log: (text: string) => effects.push(text),
        onExit: (_exit: unknown, error: Error) => effects.push(`exit: ${error.message}`),
      } as unknown as NodeDependencies,
      {
        transferLeadership() {},
        stopReplica() {},
        abortReplica() {},
        drainDisk: (onIdle) => resumeDisk = () => onIdle(undefined),
        disconnect: (_graceMs, onClosed) => onClosed(),
        stopBookkeeping: (onDone) => onDone(undefined),
        closeDirectory: () => effects.push("closed"),
      },
    );
    if (fatal === undefined) shutdown.stop();
    else shutdown.fail(fatal);
    for (const run of timers) run();
    resumeDisk();
    assertEquals(effects, [
      "is waiting up to 20 s for its disk before it stops",
      `exit: ${fatal?.message ?? "close d: the disk did not finish its pending operations within 20 s"}`,
      "closed",
    ]);
  }
});
