import { assertEquals } from "@std/assert";
import { NO_CONFIGURATION } from "../../packraft/mod.ts";
import { PeerLinks, type PeerLinksOptions } from "../../src/node/peer_links.ts";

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
    problemOf: () => undefined,
    onLoss() {},
  });
  for (let count = 0; count < 1_000; count++) links.sendAnew(2, Uint8Array.of(1));
  assertEquals([connectCount, links.reports()[0]?.messageCount], [16 + 1, 1_000 - 16]);
  nowMs = 100;
  links.sendAnew(2, Uint8Array.of(1));
  assertEquals(connectCount, 16 + 2);
});
