import { assertEquals, assertStringIncludes } from "@std/assert";
import { NO_CONFIGURATION } from "../../../packraft/mod.ts";
import { PeerLinks, type PeerLinksOptions } from "../../../src/net/peers/peer_links.ts";
import type { ConnectCallbacks } from "../../../src/runtime/mod.ts";
import { createLeader, createSettledLeader, TestServer } from "../../support/raft/harness.ts";
import { appendRequest, noop } from "../../support/raft/messages.ts";

Deno.test("sendOnNewConnection() is rate-limited and falls back to the existing link", () => {
  let nowMs = 0;
  let connectCount = 0;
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
    verifyPeer: () => undefined,
    warnings: { warn() {} },
  });
  for (let count = 0; count < 1_000; count++) links.sendOnNewConnection(2, Uint8Array.of(1));
  assertEquals([connectCount, links.reports()[0]?.messageCount], [16 + 1, 1_000 - 16]);
  nowMs = 100;
  links.sendOnNewConnection(2, Uint8Array.of(1));
  assertEquals(connectCount, 16 + 2);
});

/** Returns the host dialed for node 2 after it advertises an address from the entry at `addressIndex`. */
function dialedHost({ view }: TestServer, addressIndex: number): string | undefined {
  let dialed: string | undefined;
  const links = new PeerLinks({
    platform: {
      now: () => 0,
      after: () => () => {},
      connect(host) {
        dialed = host;
        return () => {};
      },
    },
    lingerMs: 1_000,
    stallMs: 1_000,
    maxQueuedBytes: 1_000_000,
    addressOf: () => ({ host: "logged", peerPort: 8002 }),
    committed: () => view.committedConfiguration,
    view: () => view,
    verifyPeer: () => undefined,
    warnings: { warn() {} },
  });
  links.recordContact(2, { host: "advertised", peerPort: 8002, addressIndex });
  links.send(2, Uint8Array.of(1));
  return dialed;
}

Deno.test("an advertised address is ignored if another entry was committed at its index", () => {
  const follower = new TestServer(1, [1, 2, 3]);
  const entries = [noop(1, 1), noop(2, 2), noop(3, 2)];
  follower.receiveDurably(3, appendRequest({ term: 2, entries, leaderCommit: 2 }));
  assertEquals([dialedHost(follower, 2), dialedHost(follower, 3)], ["logged", "advertised"]);
});

Deno.test("a leader that has committed in its term ignores advertised addresses that are not in its log", () => {
  assertEquals(dialedHost(createLeader([1, 2, 3], 2), 9), "advertised");
  assertEquals(dialedHost(createSettledLeader([1, 2, 3], 2), 9), "logged");
});

Deno.test("the warning about an unreachable peer puts its IPv6 address in brackets", () => {
  const warnings: string[] = [];
  let connection: ConnectCallbacks | undefined;
  const links = new PeerLinks({
    platform: {
      now: () => 0,
      after: () => () => {},
      connect(_host, _port, callbacks) {
        connection = callbacks;
        return () => {};
      },
    },
    lingerMs: 1_000,
    stallMs: 1_000,
    maxQueuedBytes: 1_000_000,
    addressOf: () => ({ host: "fd00::2", peerPort: 8002 }),
    committed: () => NO_CONFIGURATION,
    view: () => new TestServer(1, [1, 2]).view,
    verifyPeer: () => undefined,
    warnings: { warn: (_key, text) => warnings.push(text) },
  });
  links.send(2, Uint8Array.of(1));
  connection?.onError(new Error("no route to host"));
  assertStringIncludes(warnings.join(), "at [fd00::2]:8002:");
});
