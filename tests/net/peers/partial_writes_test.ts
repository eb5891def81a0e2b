/** A peer link on a socket that accepts a few bytes at a time. */
import { assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { PeerLink } from "../../../src/net/peers/peer_link.ts";
import type { ConnectCallbacks } from "../../../src/runtime/platform.ts";
import { ManualClock } from "../../support/manual_clock.ts";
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

  // A follower reports a rejected ProposeRequest as not applied, which is true only if there is no second
  // copy.
  Deno.test(`a peer link with a linger of ${lingerMs} ms sends no frame twice, wherever a connection breaks`, () => {
    const FRAME_BYTES = 10;
    const frame = (number: number) => new Uint8Array(FRAME_BYTES).fill(number);
    for (const cause of ["reset", "end", "stall"] as const) {
      for (let breakAfterBytes = 0; breakAfterBytes <= 4 * FRAME_BYTES; breakAfterBytes++) {
        const clock = new ManualClock();
        const streams: ManualStream[] = [];
        const link = new PeerLink({
          host: "peer",
          port: 1,
          platform: {
            now: clock.now,
            after: (delayMs, run) => clock.after(delayMs, run),
            connect: (_host, _port, { onConnect }) =>
              clock.after(1, () => {
                const stream = new ManualStream();
                streams.push(stream);
                onConnect(stream);
              }),
          },
          lingerMs,
          stallMs: 1_000,
          maxQueuedBytes: 1_000,
          onLoss: () => {},
        });
        const unsent: number[] = [];
        const send = (...numbers: number[]) => {
          for (const number of numbers) link.send(frame(number), () => unsent.push(number));
        };
        send(1, 2);
        clock.advance(1);
        send(3, 4); // queued behind the write in flight
        for (let i = 0; i < breakAfterBytes; i++) streams[0]?.accept(1);
        if (cause !== "stall") streams[0]?.[cause]();
        clock.advance(10_000);
        send(5);
        clock.advance(1);
        streams[1]?.drain();

        const message = `${cause} after ${breakAfterBytes} B`;
        const written = concat([1, 2, 3, 4].map(frame)).subarray(0, breakAfterBytes);
        assertEquals(streams.map((stream) => stream.takeBytes()), [written, frame(5)], message);
        assertEquals(unsent.filter((number) => written.includes(number)), [], message);
      }
    }
  });
}
