/** A peer link on a socket that accepts a few bytes at a time. */
import { assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { PeerLink } from "../../../src/net/peers/peer_link.ts";
import type { ConnectCallbacks } from "../../../src/runtime/platform.ts";
import { ManualStream, NO_TIMEOUTS, patternBytes } from "../../support/manual_stream.ts";

for (const lingerMs of [0, 1_000]) {
  Deno.test(`a peer link with a linger of ${lingerMs} ms queues behind a partial write, and drops only whole frames`, () => {
    const stream = new ManualStream();
    let connecting!: ConnectCallbacks;
    let lostCount = 0;
    const link = new PeerLink({
      host: "peer",
      port: 1,
      platform: { ...NO_TIMEOUTS, connect: (_host, _port, callbacks) => (connecting = callbacks, () => {}) },
      lingerMs,
      stallMs: 1_000,
      maxQueuedBytes: 250,
      onLoss: (_reason, count) => lostCount += count,
    });
    const frame = (number: number) => patternBytes(100, number);
    link.send(frame(1));
    connecting.onConnect(stream);
    for (const number of [2, 3, 4, 5, 6]) {
      stream.accept(30); // completes the first write just before frame 5
      link.send(frame(number));
    }
    stream.drain();
    assertEquals(stream.takeBytes(), concat([1, 2, 3, 5, 6].map(frame)));
    assertEquals([lostCount, stream.isClosed], [1, lingerMs === 0]);
  });
}
