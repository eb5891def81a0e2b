/** A peer link with slow connects and writes, on virtual time. */
import { assert, assertEquals } from "@std/assert";
import { PeerLink } from "../../../src/net/peers/peer_link.ts";
import type { StreamHandler } from "../../../src/runtime/platform.ts";
import { EventQueue } from "../../../sim/platform/event_queue.ts";

/** Sends a message every 100 ms for 20 s. */
function run({ connectMs = 300, writeMs = 0, contactEveryMs = 100, messageBytes = 1 }) {
  const events = new EventQueue();
  const seen = { connectCount: 0, writesMs: [] as number[], losses: [] as string[] };
  const after = (delayMs: number, action: () => void) => {
    let isCancelled = false;
    events.after(delayMs, () => isCancelled || action());
    return () => isCancelled = true;
  };
  const open = () => {
    let handler: StreamHandler | undefined;
    seen.connectCount++;
    return {
      remoteHost: "peer",
      localHost: "self",
      start: (to: StreamHandler) => handler = to,
      read() {},
      write() {
        seen.writesMs.push(events.nowMs);
        after(writeMs, () => handler?.onWritten(0));
      },
      close: () => handler = undefined,
    };
  };
  const link = new PeerLink({
    host: "peer",
    port: 1,
    platform: {
      now: () => events.nowMs,
      after,
      connect: (_host, _port, on) => after(connectMs, () => on.onConnect(open())),
    },
    lingerMs: 3_000,
    stallMs: 1_000,
    maxQueuedBytes: Infinity,
    onLoss: (reason) => seen.losses.push(reason),
  });
  for (let nowMs = 0; nowMs < 20_000; nowMs += 100) {
    while (events.runNext(nowMs));
    if (nowMs % contactEveryMs === 0) link.recordContact();
    link.send(new Uint8Array(messageBytes));
  }
  return { ...seen, maxGapMs: Math.max(...seen.writesMs.map((ms, i, all) => ms - (all[i - 1] ?? ms))) };
}

Deno.test("replacing an old connection does not interrupt heartbeats", () => {
  const { connectCount, maxGapMs, losses } = run({});
  assertEquals([connectCount, maxGapMs, losses], [4, 100, []]);
});

Deno.test("a connection is not replaced while its socket buffer may hold a backlog", () => {
  assertEquals(run({ messageBytes: 200_000 }).connectCount, 1);
});

Deno.test("a link survives a TLS handshake with a pause, and a peer that needs as long to respond", () => {
  const { maxGapMs, losses } = run({ connectMs: 1_100, contactEveryMs: 1_500 });
  assertEquals([maxGapMs, losses], [100, []]);
});

Deno.test("a slow write continues while the peer responds, but not indefinitely", () => {
  assertEquals(run({ writeMs: 2_000 }).losses, []);
  assert(run({ writeMs: 2_000, contactEveryMs: Infinity }).losses.length > 0);
  assert(run({ writeMs: 6_000 }).losses.length > 0);
});
