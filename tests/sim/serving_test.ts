/** Which nodes serve reads and watches while a disk is stuck or the quorum is lost. */
import { assertEquals } from "@std/assert";
import type { ScenarioContext } from "../../sim/dsl/context.ts";
import { runScenario, scenario, type ScenarioOptions } from "../../sim/dsl/scenario.ts";

function simulate(
  name: string,
  run: (c: ScenarioContext) => void,
  options: Partial<ScenarioOptions> = {},
): void {
  const settings = { etcdClients: 1 };
  const defaults = { nodes: 3, description: name, source: "drafty", settings };
  Deno.test(name, () => {
    for (const seed of [1, 2]) {
      assertEquals(
        runScenario(scenario("serving", { ...defaults, ...options }, run), seed).failure,
        undefined,
      );
    }
  });
}

/** Returns a function for the read's outcome so far. */
function startGet(c: ScenarioContext, at: number, mode: "any" | "stale" | "leader"): () => string {
  const responses = c.store.send({ type: "GetRequest", key: Uint8Array.of(120), mode }, { at });
  return () => responses.map((each) => each.type === "ErrorResponse" ? each.reason : each.type).join();
}

function get(c: ScenarioContext, at: number, mode: "any" | "stale" | "leader"): string {
  const outcome = startGet(c, at, mode);
  c.advance(200);
  return outcome();
}

/** The state that `etcdctl snapshot save` would get. */
function chooseSnapshotState(c: ScenarioContext, node: number, withinMs: number): string {
  let state = "none";
  c.service(node).reader.read({ orLocal: true }, (isLocal) => state = isLocal ? "local" : "current")
    .catch(() => {});
  c.advance(withinMs);
  return state;
}

function write(c: ScenarioContext): void {
  for (let i = 0; i < 10; i++) c.put("x", `${i}`, { at: c.leader });
}

const FAULTS: Record<string, (c: ScenarioContext, node: number) => () => void> = {
  full: (c, node) => (c.fill(node), () => c.free(node)),
  hung: (c, node) => c.slow.disk(node, 12_000),
};

for (const [fault, inject] of Object.entries(FAULTS)) {
  for (const [role, node] of [["leader", 1], ["follower", 3]] as const) {
    simulate(`a ${role} with a ${fault} disk sends reads and watches away until it has caught up`, (c) => {
      c.elect(1);
      c.settle();
      const watch = c.store.startWatch({ at: node });
      const repair = inject(c, node);
      c.startPut("x", "first", { at: 1 });
      // A node that cannot persist the new term gets no more entries.
      if (role === "follower") c.members.transfer(2);
      c.until("another node leads", () => c.leader !== 0 && c.leader !== node);
      write(c);
      const pending = startGet(c, node, "any");
      c.advance(3_000);
      c.expectEqual(
        "the pending read and the watch",
        [pending(), watch.endedWith],
        ["cannotServe", "noLeader"],
      );
      c.expectEqual(
        "new reads",
        (["any", "stale", "leader"] as const).map((mode) => get(c, node, mode)),
        ["cannotServe", "cannotServe", "RedirectResponse"],
      );
      const late = c.store.startWatch({ at: node });
      c.advance(100);
      c.expectEqual("a new watch", late, { responseCount: 1, endedWith: "noLeader" });
      repair();
      c.advance(13_000);
      c.expectEqual("a read after the repair", get(c, node, "any"), "GetResponse");
    });
  }
}

simulate("a node whose full disk cannot take the leader's snapshot sends reads away", (c) => {
  c.elect(1);
  c.settle();
  c.isolate(3);
  write(c);
  c.advance(10_000);
  c.snapshot(1);
  c.fill(3);
  c.heal();
  c.advance(4_000);
  c.expectEqual("a read", get(c, 3, "any"), "cannotServe");
  c.free(3);
});

simulate("a node with a full disk serves while it keeps up, and again once the quorum is lost", (c) => {
  c.elect(1);
  c.settle();
  c.fill(3);
  c.put("x", "within the replication window", { at: 1 });
  c.advance(6_000);
  c.expectEqual("a read in an idle cluster", get(c, 3, "any"), "GetResponse");
  c.members.transfer(2);
  write(c);
  c.advance(10_000);
  c.expectEqual("a stale read once it is behind", get(c, 3, "stale"), "cannotServe");
  c.crash(2);
  c.expectEqual("the snapshot during what may be an election", chooseSnapshotState(c, 3, 2_000), "none");
  c.advance(5_000);
  c.expectEqual("a stale read without a quorum", get(c, 3, "stale"), "GetResponse");
  c.free(3);
  c.restart(2);
});

simulate("a snapshot waits through an election, and uses the local state only without a quorum", (c) => {
  c.elect(1);
  c.settle();
  c.crash(1);
  c.expectEqual("the state after an election", chooseSnapshotState(c, 3, 4_000), "current");
  c.crash(2);
  c.expectEqual("the state without a quorum", chooseSnapshotState(c, 3, 8_000), "local");
  c.crash(3);
  c.restart(3);
  c.expectEqual("the state after a restart", chooseSnapshotState(c, 3, 8_000), "local");
  c.restart(1, 2);
});

for (const loss of ["wiped", "corrupt", "readmitted"] as const) {
  simulate(`a ${loss} node has no state for a snapshot without a quorum`, (c) => {
    c.elect(1);
    write(c);
    c.settle();
    if (loss === "corrupt") c.corrupt(3, 0.5);
    else c.wipe(3);
    if (loss === "readmitted") {
      c.drop((message, _from, to) => to === 3 && message.type === "AppendEntriesRequest");
      c.restart(3);
      c.until("node 3 is admitted, but has no entries", () => c.role(3) === "follower");
    }
    c.crash(1, 2);
    if (loss !== "readmitted") c.restart(3);
    c.expectEqual("the state", chooseSnapshotState(c, 3, 15_000), "none");
    c.clear();
    c.restart(1, 2);
  });
}

simulate("seven voters replace a member by way of eight, and then survive three failures", (c) => {
  c.elect(1);
  c.put("x", "seven");
  c.members.add(8);
  c.members.untilVoters(1, [1, 2, 3, 4, 5, 6, 7, 8]);
  c.settle();
  c.crash(1, 2, 3);
  c.elect();
  c.put("x", "five of eight");
  c.members.remove(1);
  c.restart(2, 3);
  c.crash(6, 7, 8);
  c.elect();
  c.expectEqual("x", c.get("x"), "five of eight");
  c.restart(6, 7, 8);
}, { nodes: 7, settings: { spares: 1 } });
