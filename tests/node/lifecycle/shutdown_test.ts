/** A node that was removed answers for a moment more, and may be registered again meanwhile (src/node/lifecycle/shutdown.ts). */
import { assertEquals } from "@std/assert";
import { NodeEnding } from "../../../src/node/lifecycle/shutdown.ts";
import type { NodeOptions } from "../../../src/node/node_options.ts";
import type { NodeParts } from "../../../src/node/dependencies.ts";
import type { ReplicaEvent } from "../../../src/replica/mod.ts";
import { membersOf } from "../../raft/harness.ts";

/** Whether node 4 ends, if entry 7 has removed it and this happens before it has gone. */
function endsAfter(event: ReplicaEvent): boolean {
  const timers = new Set<() => void>();
  const after = (_delayMs: number, run: () => void) => {
    timers.add(run);
    return () => void timers.delete(run);
  };
  const nothing = () => {};
  const ending = new NodeEnding(
    { node: 4, dataDirectory: "d" } as NodeOptions,
    { platform: { after }, ended: nothing } as unknown as NodeParts,
    {
      handOver: nothing,
      stopReplica: nothing,
      abortSnapshots: nothing,
      disconnect: nothing,
      closeDirectory: nothing,
    },
  );
  ending.followMembership({ kind: "removed", index: 7 });
  ending.followMembership(event);
  for (const run of timers) run();
  return ending.hasEnded;
}

Deno.test("a node that is about to leave stays if it is told of a life that began after its removal", () => {
  assertEquals([6, 8].map((life) => endsAfter({ kind: "superseded", saidBy: 1, life })), [true, false]);
});

Deno.test("a node that is about to leave stays if its log names it again", () => {
  const ends = [[], [4]].map((learners) =>
    endsAfter({ kind: "configuration", configuration: membersOf([1, 2, 3], learners), reason: "entry 8" })
  );
  assertEquals(ends, [true, false]);
});
