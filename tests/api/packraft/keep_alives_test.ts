import { assertEquals } from "@std/assert";
import { KeepAlives } from "../../../src/api/packraft/keep_alives.ts";
import { FakeTime } from "../../support/client/fake_time.ts";

Deno.test("keepalives go to clients that are waiting or uploading and receive nothing else", async () => {
  const time = new FakeTime();
  const keepAlives = new KeepAlives(time);
  const add = (isWaiting: boolean, hasPartialFrame = false) => {
    const client = {
      isWaiting,
      connection: {
        incomplete: hasPartialFrame ? { sinceMs: 0, progressMs: 0, bytes: 1 } : undefined,
        writeCount: 0,
      },
      sentCount: 0,
      sendKeepAlive() {
        client.connection.writeCount++;
        client.sentCount++;
      },
    };
    keepAlives.add(client);
    return client;
  };
  const idle = add(false);
  const waiting = add(true);
  const served = add(true);
  const uploading = add(false, true);
  const stalled = add(false, true);
  for (let i = 0; i < 10; i++) {
    served.connection.writeCount++;
    uploading.connection.incomplete!.progressMs = time.now();
    await time.pass(150);
  }
  assertEquals([idle, waiting, served, uploading, stalled].map(({ sentCount }) => sentCount), [
    0,
    10,
    0,
    10,
    2,
  ]);
});
