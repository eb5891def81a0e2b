/** Nodes of the cluster that a backup came from, which return after it was restored. */
import { assertEquals, assertExists } from "@std/assert";
import type { PeerEnvelope, PeerMessage } from "../../../packraft/mod.ts";
import { defaultClusterConfig } from "../../../src/config/mod.ts";
import { ClusterIdentity } from "../../../src/node/cluster_identity.ts";
import { FOREIGN_NODE_NOTICE } from "../../../src/raft/mod.ts";
import { Fixture } from "../../support/replica/fixture.ts";

/** Returns the fatal error, if any, of a leaderless node 1 that gets this message from old nodes 2 and 3. */
function receiveFromOldNodes(type: PeerMessage["type"]): Error | undefined {
  const config = defaultClusterConfig();
  const { replica } = new Fixture([1, 2, 3]);
  const restored = { clusterUid: "a".repeat(32), store: replica.store, view: () => replica.view() };
  const identity = new ClusterIdentity({ config, node: 1, dataDirectory: "data/1" }, restored, "");
  const errors = [2, 3].map((from) => {
    const sender = { clusterId: config.clusterId, clusterUid: "b".repeat(32), from } as PeerEnvelope;
    return identity.recordForeign(sender, { type }, 0);
  });
  return errors.at(-1);
}

Deno.test("old nodes that campaign from elsewhere do not stop a node that is between leaders", () => {
  assertEquals(receiveFromOldNodes("RequestVoteRequest"), undefined);
});

Deno.test("a node stops if another cluster responds at the addresses of most of its voters", () => {
  assertExists(receiveFromOldNodes(FOREIGN_NODE_NOTICE.type));
});
