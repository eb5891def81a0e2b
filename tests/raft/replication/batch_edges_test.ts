/** Boundary tests for the maximum number of entries per message. */
import { assert, assertEquals } from "@std/assert";
import { encodePacket, MAX_ENTRIES_PER_MESSAGE } from "../../../packraft/mod.ts";
import { RaftCluster } from "../cluster.ts";

const ENVELOPE = {
  clusterId: "c",
  clusterUid: "",
  from: 1,
  to: 2,
  incarnation: 0,
  luid: "l",
  host: "h",
  peerPort: 1,
  addressIndex: 0,
  wallMs: 0,
  level: 0,
};

for (const count of [-1, 0, 1, MAX_ENTRIES_PER_MESSAGE + 2].map((more) => MAX_ENTRIES_PER_MESSAGE + more)) {
  Deno.test(`${count} entries proposed together are replicated intact, in encodable messages`, () => {
    const cluster = new RaftCluster(
      3,
      () => ({ maxAppendBytes: 100_000_000, maxInflightBytes: 1_000_000_000 }),
    );
    const leader = cluster.elect(1);
    cluster.heartbeat(1);
    const encoder = new TextEncoder();
    const proposals = Array.from(
      { length: count },
      (_, at) => ({ token: at, data: encoder.encode(`${at}`) }),
    );
    leader.step({ kind: "propose", proposals });
    const { messages, accepted } = leader.settle();
    assertEquals(accepted.map(({ token, index }) => index - token), new Array(count).fill(2));
    let longest = 0;
    for (const { message } of messages) {
      assert(message.type === "AppendEntriesRequest");
      longest = Math.max(longest, message.entries.length);
      encodePacket({ family: "peer", envelope: ENVELOPE, message });
    }
    assertEquals(longest, Math.min(count, MAX_ENTRIES_PER_MESSAGE));
    cluster.send(1, messages);
    cluster.run();
    cluster.heartbeat(1);
    const { log } = leader.view;
    for (const id of [2, 3]) {
      const { view } = cluster.server(id);
      assertEquals([view.lastLogIndex, view.commitIndex], [count + 1, count + 1]);
      for (let index = 1; index <= count + 1; index++) {
        const own = view.log.entryAt(index);
        if (own?.term !== log.termAt(index) || `${own?.data}` !== `${log.entryAt(index)?.data}`) {
          assertEquals(own, log.entryAt(index));
        }
      }
    }
  });
}
