import { assertEquals } from "@std/assert";
import { NO_CONFIGURATION } from "../../../packraft/mod.ts";
import { PeerLinks, type PeerLinksOptions } from "../../../src/node/peers/peer_links.ts";
import { leaderOf, settledLeaderOf, TestServer } from "../../raft/harness.ts";
import { appendRequest, noop } from "../../raft/messages.ts";

Deno.test("a flood of frames that each want a new connection gets a few, and the open one for the rest", () => {
  let [nowMs, connectCount] = [0, 0];
  const platform: PeerLinksOptions["platform"] = {
    now: () => nowMs,
    after: () => () => {},
    connect() {
      connectCount++;
      return () => {};
    },
  };
  const address = { host: "10.0.0.2", peerPort: 8002 };
  const links = new PeerLinks({
    platform,
    lingerMs: 1_000,
    stallMs: 1_000,
    maxQueuedBytes: 1_000_000,
    addressOf: () => address,
    committed: () => NO_CONFIGURATION,
    view: () => new TestServer(1, [1, 2]).view,
    problemOf: () => undefined,
    onLoss() {},
  });
  for (let count = 0; count < 1_000; count++) links.sendAnew(2, Uint8Array.of(1));
  assertEquals([connectCount, links.reports()[0]?.messageCount], [16 + 1, 1_000 - 16]);
  nowMs = 100;
  links.sendAnew(2, Uint8Array.of(1));
  assertEquals(connectCount, 16 + 2);
});

/** Where `server` looks for node 2, which says that the entry at `addressIndex` has moved it. */
function soughtAt({ view }: TestServer, addressIndex: number): string | undefined {
  let sought: string | undefined;
  const links = new PeerLinks({
    platform: {
      now: () => 0,
      after: () => () => {},
      connect(host) {
        sought = host;
        return () => {};
      },
    },
    lingerMs: 1_000,
    stallMs: 1_000,
    maxQueuedBytes: 1_000_000,
    addressOf: () => ({ host: "as in the log", peerPort: 8002 }),
    committed: () => view.committedConfiguration,
    view: () => view,
    problemOf: () => undefined,
    onLoss() {},
  });
  links.heard(2, { host: "as it says", peerPort: 8002, addressIndex });
  links.send(2, Uint8Array.of(1));
  return sought;
}

Deno.test("a node is not sought where a move has it whose place in the log another entry has taken", () => {
  const follower = new TestServer(1, [1, 2, 3]);
  const entries = [noop(1, 1), noop(2, 2), noop(3, 2)];
  follower.receiveDurably(3, appendRequest({ term: 2, entries, leaderCommit: 2 }));
  assertEquals([soughtAt(follower, 2), soughtAt(follower, 3)], ["as in the log", "as it says"]);
});

Deno.test("a leader that has committed in its term believes no move that its log lacks, however late the entry", () => {
  assertEquals(soughtAt(leaderOf([1, 2, 3], 2), 9), "as it says");
  assertEquals(soughtAt(settledLeaderOf([1, 2, 3], 2), 9), "as in the log");
});
