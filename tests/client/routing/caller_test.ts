import { assert, assertEquals, assertRejects } from "@std/assert";
import { type ClientResponse, encodePacket, PacketReader } from "../../../packraft/mod.ts";
import { Caller } from "../../../src/client/routing/caller.ts";
import { toEventPlatform } from "../../../src/client/transport/event_platform.ts";
import { type ByteStream, NoLeaderError, NoSpaceError, TimeoutError } from "../../../src/client/mod.ts";
import { errorResponse } from "../../support/client/fake_server.ts";
import { FakeTime } from "../../support/client/fake_time.ts";
import { slowTest } from "../../support/slow.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/caller.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const KEY = new Uint8Array([1]);
const PUT = {
  type: "PutRequest",
  key: KEY,
  value: KEY,
  clientId: new Uint8Array(16),
  sequence: 1,
  acknowledgedUpTo: 0,
} as const;
const GET = { type: "GetRequest", key: KEY, mode: "leader" } as const;

/** A scriptable node on a fake clock. Records the time of each request. */
class FakeNode extends FakeTime {
  readonly requestTimesMs: number[] = [];
  respond: (type: string) => ClientResponse | undefined = () => errorResponse("noLeader");

  override connect(): Promise<ByteStream> {
    const reader = new PacketReader({ families: ["request"] });
    const frames: Uint8Array[] = [];
    let wake = () => {};
    return Promise.resolve({
      write: (bytes) => {
        reader.push(bytes.slice());
        for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
          if (packet.family !== "request") continue;
          this.requestTimesMs.push(this.now());
          const response = this.respond(packet.message.type);
          if (response === undefined) continue;
          const { transactionId } = packet.envelope;
          frames.push(encodePacket({ family: "response", envelope: { transactionId }, message: response }));
        }
        wake();
        return Promise.resolve(bytes.length);
      },
      read: async (buffer) => {
        while (frames.length === 0) await new Promise<void>((resolve) => wake = resolve);
        const frame = frames.shift() ?? new Uint8Array(0);
        buffer.set(frame);
        return frame.length;
      },
      close: () => {},
    });
  }

  caller(timeoutMs: number, attemptTimeoutMs = 1_000): Caller {
    return new Caller({
      servers: [{ host: "a", port: 1 }],
      timeoutMs,
      attemptTimeoutMs,
      oneShot: false,
      cluster: { id: "", uid: "" },
      onRedirect: undefined,
      platform: toEventPlatform(this),
    });
  }
}

function call(caller: Caller, request: typeof PUT | typeof GET): Promise<readonly ClientResponse[]> {
  return new Promise((resolve, reject) =>
    caller.call(request, caller.limits(), { onResponse: resolve, onError: reject })
  );
}

slowTest(
  "Caller skips an attempt too close to the deadline, so a rejected write has a definite outcome",
  async () => {
    const node = new FakeNode();
    const caller = node.caller(1_000);
    const rejected = assertRejects(() => call(caller, PUT), NoLeaderError, "1 s");
    for (let ms = 0; ms < 1_000; ms++) await node.pass(1);
    await rejected;
    assert(node.requestTimesMs.length > 20, `requests at ${node.requestTimesMs}`);
    assert(Math.max(...node.requestTimesMs) <= 950, `requests at ${node.requestTimesMs}`);
    caller.close();
  },
);

slowTest("Caller reports the previous error if the deadline cuts off the last attempt", async () => {
  const node = new FakeNode();
  const ignored: string[] = [];
  node.respond = (type) => node.now() < 800 ? errorResponse("noLeader") : void ignored.push(type);
  const caller = node.caller(1_000);
  // The first call probes for the leader while the second waits.
  const prober = assertRejects(() => call(caller, GET), NoLeaderError);
  const other = assertRejects(() => call(caller, PUT), NoLeaderError);
  for (let ms = 0; ms < 1_100; ms++) await node.pass(1);
  for (const { message } of await Promise.all([prober, other])) golden("no-leader", message);
  assertEquals(ignored, ["GetRequest", "PingRequest"]); // one attempt, then a liveness probe
  caller.close();
});

slowTest("Caller reports the node's write-block reason instead of assuming a full disk", async () => {
  const node = new FakeNode();
  node.respond = () => errorResponse("noSpace", { reason: "displacedFiles" });
  const caller = node.caller(500);
  const rejected = assertRejects(() => call(caller, PUT), NoSpaceError);
  for (let ms = 0; ms < 600; ms++) await node.pass(1);
  assertEquals((await rejected).reason, "displacedFiles");
  golden("displaced-files", (await rejected).message);
  caller.close();
});

slowTest("Caller does not report errors that predate the request", async () => {
  const node = new FakeNode();
  node.respond = () => errorResponse("noSpace");
  const caller = node.caller(500);
  const full = assertRejects(() => call(caller, PUT), NoSpaceError);
  for (let ms = 0; ms < 600; ms++) await node.pass(1);
  golden("disk-full", (await full).message);
  node.respond = () => undefined;
  const silent = assertRejects(() => call(caller, GET), TimeoutError, "0.5 s");
  for (let ms = 0; ms < 600; ms++) await node.pass(1);
  await silent;
  caller.close();
});

slowTest(
  "Caller does not send a request that waited for leader discovery until just before its deadline",
  async () => {
    const node = new FakeNode();
    const caller = node.caller(1_000);
    const prober = assertRejects(() => call(caller, GET), NoLeaderError, "1 s");
    for (let ms = 0; ms < 20; ms++) await node.pass(1);
    // This call starts at 20 ms, so it has 20 ms left when the probing call times out.
    const initialCount = node.requestTimesMs.length;
    const waiter = assertRejects(() => call(caller, PUT), NoLeaderError, "1 s");
    for (let ms = 0; ms < 980; ms++) await node.pass(1);
    await prober;
    const before = node.requestTimesMs.length;
    for (let ms = 0; ms < 100; ms++) await node.pass(1);
    await waiter;
    assert(before > initialCount);
    assertEquals(node.requestTimesMs.length, before);
    caller.close();
  },
);
