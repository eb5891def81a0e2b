/** Which trace goes with which message. */
import { assertEquals } from "@std/assert";
import { type PeerMessage, traceParentIn } from "../../../packraft/mod.ts";
import { Store } from "../../../src/kv/mod.ts";
import { NodeMetrics, type Outgoing, TracedReplica } from "../../../src/observability/metrics/mod.ts";
import { forgetfulStorage } from "../../replica/memory_storage.ts";
import { acknowledgement, passTime, raftOptionsOf, votesFor } from "../../replica/options.ts";

Deno.test("a follower that gets a write later than the others gets its trace too", () => {
  const outgoing: Outgoing = { headers: undefined };
  const traced: [to: number, traceId: string][] = [];
  const traceId = "ab".repeat(16);
  const span = { traceId, spanId: "cd".repeat(8), traceFlags: 1, end: () => {} };
  const replica = new TracedReplica(
    { tracer: { begin: () => span }, outgoing },
    new NodeMetrics({ now: () => 0, wallNow: () => 0, requestCounts: () => [] }),
    () => 0,
    {
      raft: raftOptionsOf([1, 2, 3]),
      storage: forgetfulStorage({}),
      store: new Store(),
      clusterId: "drafty",
      maxPendingRequests: 10,
      maxUncommittedBatches: 2,
      snapshotAfterBytes: 1_000_000,
      snapshotChunkBytes: 1_000,
    },
    {
      send: (to) => {
        const parent = outgoing.headers && traceParentIn(outgoing.headers);
        if (parent !== undefined) traced.push([to, parent.traceId]);
      },
      respond: () => {},
      tell: () => {},
    },
    0,
    0,
  );
  const receive = (from: number, message: PeerMessage) => {
    replica.receive(from, message);
    replica.flush();
  };
  passTime(replica, 0, 200);
  for (const vote of votesFor(1)) receive(2, vote);
  receive(2, acknowledgement(1, 1));

  const session = { clientId: new Uint8Array(16), sequence: 1, answeredUpTo: 0 };
  const key = Uint8Array.of(1);
  replica.request({ timed: undefined }, { type: "PutRequest", ...session, key, value: key });
  replica.flush();
  assertEquals(traced, [[2, traceId]], "node 3 has not said yet where its log ends");

  receive(3, acknowledgement(1, 1));
  assertEquals(traced, [[2, traceId], [3, traceId]]);
});
