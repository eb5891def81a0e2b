import { assertEquals } from "@std/assert";
import { Strangers } from "../../src/replica/strangers.ts";

const OTHER = { clusterId: "other", clusterUid: "" };

Deno.test("a node is in the wrong place when most of its voters are strangers, and not when half are", () => {
  const verdicts = (voters: number[]) => {
    const strangers = new Strangers();
    return voters.slice(1).map((node) => strangers.heardStranger(node, OTHER, { voters, hasLeader: false }));
  };
  assertEquals(verdicts([1, 2]), [undefined]);
  assertEquals(verdicts([1, 2, 3]), [undefined, OTHER]);
  assertEquals(verdicts([1, 2, 3, 4]), [undefined, undefined, OTHER]);
});
