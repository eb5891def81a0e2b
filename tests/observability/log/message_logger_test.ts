/** What a node says of its messages, and to whom (src/observability/log/message_logger.ts). */
import { assertEquals } from "@std/assert";
import type { PeerMessage } from "../../../packraft/mod.ts";
import { Narrator } from "../../../src/observability/log/message_logger.ts";
import type { Listener, ServerMessages } from "../../../src/observability/log/message_logger.ts";
import { appendRequest, appendResponse } from "../../raft/messages.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/message_logger.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const NOTHING = { log: () => {}, turn: () => "turn-1", nextLuid: () => "peer-message-1" };
const ASKER = { luid: "client-request-1" };

class Ear implements Listener {
  readonly heard: string[] = [];
  constructor(readonly serverMsgs: ServerMessages, readonly clientMsgs: boolean) {}
  hear(line: string): void {
    this.heard.push(line);
  }
}

function narratorOf(options: Partial<ConstructorParameters<typeof Narrator>[0]> = {}): Narrator {
  return new Narrator({ ...NOTHING, serverMsgs: false, clientMsgs: false, isPolite: false, ...options });
}

Deno.test("heartbeats and their answers are counted, and heard only by those who want all", () => {
  const narrator = narratorOf();
  const [some, all] = [new Ear("on", false), new Ear("all", false)];
  narrator.listeners.add(some).add(all);
  const heartbeat: PeerMessage = appendRequest({ term: 1 });
  const answer: PeerMessage = appendResponse({ term: 1, success: true, matchIndex: 4 });
  narrator.sent(2, heartbeat, "peer-message-1");
  narrator.received(2, answer, "peer-message-7"); // the first tells something
  narrator.received(2, answer, "peer-message-8");
  assertEquals([narrator.sentCounts.heartbeats, narrator.receivedCounts.heartbeats], [1, 1]);
  assertEquals([...narrator.receivedCounts], [["AppendEntriesResponse", 1]]);
  assertEquals([some.heard.length, all.heard.length], [1, 3]);
});

Deno.test("what clients ask is told to those who want it, and what they ask by themselves to nobody", () => {
  const lines: string[] = [];
  const narrator = narratorOf({ log: (line) => lines.push(line), clientMsgs: true });
  const [deaf, keen] = [new Ear("all", false), new Ear("off", true)];
  narrator.listeners.add(deaf).add(keen);
  narrator.asked(ASKER, { type: "HelloRequest", clusterId: "", clusterUid: "" });
  narrator.asked(ASKER, { type: "StatusRequest", includeActivity: false });
  narrator.asked(ASKER, { type: "PingRequest" });
  const answers = [...narrator.logResponses(ASKER, [{ type: "PutResponse", index: 3 }])];
  assertEquals(answers, [{ type: "PutResponse", index: 3 }]);
  assertEquals(deaf.heard, []);
  golden("client-messages", keen.heard);
  assertEquals(lines, keen.heard.map((line) => `turn-1 ${line}`));
});

Deno.test("where nobody wants to know, answers pass as they are", () => {
  const responses = [{ type: "PutResponse", index: 3 }] as const;
  assertEquals(narratorOf().logResponses(ASKER, responses) === responses, true);
});

Deno.test("a class sees a client that asks in vain twice, and again when something has happened", () => {
  const lines: string[] = [];
  const narrator = narratorOf({ log: (line) => lines.push(line), clientMsgs: true, isPolite: true });
  const ask = () => {
    narrator.asked(ASKER, { type: "GetRequest", key: new TextEncoder().encode("motto"), mode: "leader" });
    const answers = narrator.logResponses(ASKER, [{
      type: "RedirectResponse",
      leader: 3,
      host: "c",
      clientPort: 9003,
    }]);
    assertEquals([...answers].length, 1);
  };
  for (let times = 0; times < 100; times++) ask();
  narrator.tell("stands for election");
  ask();
  golden("repeated-request", lines);
});
