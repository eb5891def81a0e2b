/** Trace context propagation in peer messages. */
import { assertEquals } from "@std/assert";
import { decodeTraceParent, type PeerMessage } from "../../../packraft/mod.ts";
import { Store } from "../../../src/kv/mod.ts";
import { WriteTracer } from "../../../src/observability/metrics/mod.ts";
import { createStubStorage } from "../../support/replica/stub_storage.ts";
import { acknowledgement, advanceTime, createRaftOptions, votesFor } from "../../support/replica/options.ts";
import { INSTANT_DISK } from "../../support/storage/blocking.ts";
import { Replica } from "../../../src/replica/mod.ts";

Deno.test("a lagging follower receives the trace context along with the write", () => {
  const traced: [to: number, traceId: string][] = [];
  const traceId = "ab".repeat(16);
  const span = { traceId, spanId: "cd".repeat(8), traceFlags: 1, end: () => {} };
  const tracer = new WriteTracer({ startSpan: () => span }, 1);
  const replica = new Replica<object>(
    {
      raft: createRaftOptions([1, 2, 3]),
      storage: createStubStorage({}),
      store: new Store(),
      clusterId: "drafty",
      maxPendingRequests: 10,
      maxUncommittedBatches: 2,
      snapshotAfterBytes: 1_000_000,
      snapshotChunkBytes: 1_000,
    },
    {
      ...INSTANT_DISK,
      observers: [tracer],
      send: (to, message) => {
        const headers = "entries" in message ? tracer.encodeHeaders(message.entries) : undefined;
        const parent = headers && decodeTraceParent(headers);
        if (parent !== undefined) traced.push([to, parent.traceId]);
      },
      respond: () => {},
      emit: () => {},
    },
    0,
    0,
  );
  const receive = (from: number, message: PeerMessage) => {
    replica.receive(from, message);
    replica.flush();
  };
  advanceTime(replica, 0, 200);
  for (const vote of votesFor(1)) receive(2, vote);
  receive(2, acknowledgement(1, 1));

  const session = { clientId: new Uint8Array(16), sequence: 1, acknowledgedUpTo: 0 };
  const key = Uint8Array.of(1);
  replica.request({}, { type: "PutRequest", ...session, key, value: key });
  replica.flush();
  assertEquals(traced, [[2, traceId]], "node 3 is still being probed");

  receive(3, acknowledgement(1, 1));
  assertEquals(traced, [[2, traceId], [3, traceId]]);
});
