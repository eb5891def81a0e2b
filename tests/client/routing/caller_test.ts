import { assert, assertEquals, assertRejects } from "@std/assert";
import { type ClientResponse, encodePacket, PacketReader } from "../../../packraft/mod.ts";
import { Caller } from "../../../src/client/routing/caller.ts";
import { eventPlatformOf } from "../../../src/client/transport/event_platform.ts";
import { type ByteStream, NoLeaderError, NoSpaceError, TimeoutError } from "../../../src/client/mod.ts";
import { errorResponse } from "../fake_server.ts";
import { FakeTime } from "../fake_time.ts";
import { slowTest } from "../../../tools/slow_test.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/caller.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const KEY = new Uint8Array([1]);
const PUT = {
  type: "PutRequest",
  key: KEY,
  value: KEY,
  clientId: new Uint8Array(16),
  sequence: 1,
  answeredUpTo: 0,
} as const;
const GET = { type: "GetRequest", key: KEY, mode: "leader" } as const;

/** A node that answers, or is silent, at times of a clock that the test moves; notes when it was asked. */
class FakeNode extends FakeTime {
  readonly askedMs: number[] = [];
  respond: (type: string) => ClientResponse | undefined = () => errorResponse("noLeader");

  override connect(): Promise<ByteStream> {
    const reader = new PacketReader({ families: ["request"] });
    const answers: Uint8Array[] = [];
    let wake = () => {};
    return Promise.resolve({
      write: (bytes) => {
        reader.push(bytes.slice());
        for (let packet = reader.next(); packet !== undefined; packet = reader.next()) {
          if (packet.family !== "request") continue;
          this.askedMs.push(this.now());
          const response = this.respond(packet.message.type);
          if (response === undefined) continue;
          const { transactionId } = packet.envelope;
          answers.push(encodePacket({ family: "response", envelope: { transactionId }, message: response }));
        }
        wake();
        return Promise.resolve(bytes.length);
      },
      read: async (buffer) => {
        while (answers.length === 0) await new Promise<void>((resolve) => wake = resolve);
        const answer = answers.shift() ?? new Uint8Array(0);
        buffer.set(answer);
        return answer.length;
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
      platform: eventPlatformOf(this),
    });
  }
}

function call(caller: Caller, request: typeof PUT | typeof GET): Promise<readonly ClientResponse[]> {
  return new Promise((answered, failed) => caller.call(request, caller.limits(), { answered, failed }));
}

slowTest(
  "Caller makes no last attempt that the end of the time would cut short: a write that no node took is surely not done",
  async () => {
    const node = new FakeNode();
    const caller = node.caller(1_000);
    const refused = assertRejects(() => call(caller, PUT), NoLeaderError, "1 s");
    for (let ms = 0; ms < 1_000; ms++) await node.pass(1);
    await refused;
    assert(node.askedMs.length > 20, `asked at ${node.askedMs}`);
    assert(Math.max(...node.askedMs) <= 950, `asked at ${node.askedMs}`);
    caller.close();
  },
);

slowTest("Caller that is cut short by the end of the time says what it knows from before", async () => {
  const node = new FakeNode();
  const unanswered: string[] = [];
  node.respond = (type) => node.now() < 800 ? errorResponse("noLeader") : void unanswered.push(type);
  const caller = node.caller(1_000);
  // The first looks for the leader, the other waits for what it finds.
  const scout = assertRejects(() => call(caller, GET), NoLeaderError);
  const other = assertRejects(() => call(caller, PUT), NoLeaderError);
  for (let ms = 0; ms < 1_100; ms++) await node.pass(1);
  for (const { message } of await Promise.all([scout, other])) golden("no-leader", message);
  assertEquals(unanswered, ["GetRequest", "PingRequest"]); // one attempt; then a look whether the connection is dead
  caller.close();
});

slowTest("Caller calls no disk full if the node names another obstacle", async () => {
  const node = new FakeNode();
  node.respond = () => errorResponse("noSpace", { reason: "displacedFiles" });
  const caller = node.caller(500);
  const refused = assertRejects(() => call(caller, PUT), NoSpaceError);
  for (let ms = 0; ms < 600; ms++) await node.pass(1);
  assertEquals((await refused).reason, "displacedFiles");
  golden("displaced-files", (await refused).message);
  caller.close();
});

slowTest("Caller tells nobody of trouble that was over before the request began", async () => {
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
  "Caller that has waited for others to find the leader does not begin when it is too late",
  async () => {
    const node = new FakeNode();
    const caller = node.caller(1_000);
    const scout = assertRejects(() => call(caller, GET), NoLeaderError, "1 s");
    for (let ms = 0; ms < 20; ms++) await node.pass(1);
    // It gets its time from 20 on, and 20 ms of it are left when the one that looks gives up.
    const asked = node.askedMs.length;
    const waiter = assertRejects(() => call(caller, PUT), NoLeaderError, "1 s");
    for (let ms = 0; ms < 980; ms++) await node.pass(1);
    await scout;
    const before = node.askedMs.length;
    for (let ms = 0; ms < 100; ms++) await node.pass(1);
    await waiter;
    assert(before > asked);
    assertEquals(node.askedMs.length, before);
    caller.close();
  },
);
