/** The safeguards against a mistaken bootstrap must not disturb a cluster that really is new. */
import { assertEquals } from "@std/assert";
import type { ScenarioContext } from "../../sim/dsl/context.ts";
import { runScenario, scenario } from "../../sim/dsl/scenario.ts";

function testFirstStart(name: string, nodes: number, run: (c: ScenarioContext) => void): void {
  const options = { nodes, description: name, source: "drafty", settings: { isBootstrapped: false } };
  Deno.test(`a new cluster of ${nodes} ${name}`, () => {
    for (let seed = 1; seed <= 10; seed++) {
      const { failure } = runScenario(scenario("first-start", options, run), seed);
      assertEquals(failure, undefined, `seed ${seed}`);
    }
  });
}

function expectNoRejoin(c: ScenarioContext): void {
  c.put("x", "1");
  c.settle();
  const incarnations = c.nodes.map((node) => c.directories.incarnationOf(node, { at: c.leader }));
  c.expectEqual("the incarnations", incarnations, c.nodes.map(() => 0));
}

for (const nodes of [1, 3, 5]) {
  testFirstStart("needs no rejoin if its nodes start together", nodes, expectNoRejoin);

  testFirstStart("needs no rejoin if its nodes start in turn", nodes, (c) => {
    c.crash(...c.nodes);
    for (const node of c.random.shuffled(c.nodes)) {
      c.advance(c.random.pick([10, 400, 3_000]));
      c.restart(node);
    }
    expectNoRejoin(c);
  });
}

for (const nodes of [3, 5]) {
  testFirstStart("survives the loss of a minority once every node has the first entries", nodes, (c) => {
    // Only the leader can learn of the commit, and in half of the runs it does not.
    const isCommitted = c.random.chance(0.5);
    const commits = c.drop((message) =>
      message.type === "AppendEntriesRequest"
        ? message.leaderCommit > 0
        : message.type === "AppendEntriesResponse" && !isCommitted
    );
    c.until(
      "every node has stored the first entries",
      () => c.nodes.every((node) => c.terms(node).length === 2 && c.isDurable(node)),
    );
    c.advance(10);
    c.crash(...c.random.shuffled(c.nodes).slice(0, Math.floor(nodes / 2)));
    commits.stop();
    expectNoRejoin(c);
  });
}
