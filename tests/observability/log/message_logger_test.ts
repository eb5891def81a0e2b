/** Which messages a node logs, and to which listeners. */
import { assertEquals, assertStringIncludes } from "@std/assert";
import type { PeerMessage } from "../../../packraft/mod.ts";
import { formatClientResponse } from "../../../src/observability/log/message_format.ts";
import { MessageLogger } from "../../../src/observability/log/message_logger.ts";
import type { Listener, ServerMessages } from "../../../src/observability/log/message_logger.ts";
import { appendRequest, appendResponse, noop } from "../../support/raft/messages.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/message_logger.golden" with { type: "text" };
import { prefixLogText } from "../../../src/runtime/mod.ts";

const golden = goldenFile(import.meta, expected);

const STUBS = { log: () => {}, iteration: () => "iteration-1", nextLuid: () => "peer-message-1" };
const REQUESTER = { luid: "client-request-1" };

class RecordingListener implements Listener {
  readonly lines: string[] = [];
  constructor(readonly serverMsgs: ServerMessages, readonly clientMsgs: boolean) {}
  onLine(line: string): void {
    this.lines.push(line);
  }
}

function createLogger(options: Partial<ConstructorParameters<typeof MessageLogger>[0]> = {}): MessageLogger {
  return new MessageLogger({ ...STUBS, serverMsgs: "off", clientMsgs: false, isPolite: false, ...options });
}

Deno.test("heartbeats and their responses are counted, but logged only at level all", () => {
  const messageLogger = createLogger();
  const some = new RecordingListener("on", false);
  const all = new RecordingListener("all", false);
  messageLogger.listeners.add(some).add(all);
  const heartbeat: PeerMessage = appendRequest({ term: 1 });
  const response: PeerMessage = appendResponse({ term: 1, success: true, matchIndex: 4 });
  messageLogger.sent(2, heartbeat, "peer-message-1");
  messageLogger.received(2, response, "peer-message-7"); // the first response reports progress
  messageLogger.received(2, response, "peer-message-8");
  assertEquals([messageLogger.sentCounts.heartbeats, messageLogger.receivedCounts.heartbeats], [1, 1]);
  assertEquals([...messageLogger.receivedCounts], [["AppendEntriesResponse", 1]]);
  assertEquals([some.lines.length, all.lines.length], [1, 3]);
});

Deno.test("the log omits heartbeats and their one-shot connections, unless it is asked for all messages", () => {
  const logLevels = (serverMsgs: ServerMessages, isVerbose: boolean, message: PeerMessage) => {
    const levels: unknown[] = [];
    const messageLogger = createLogger({ serverMsgs, log: (_text, details) => levels.push(details?.level) });
    messageLogger.isVerbose = isVerbose;
    messageLogger.sent(2, message, "peer-message-1");
    messageLogger.closedOneShot(2, "b:8002", 1);
    messageLogger.received(2, message, "peer-message-2");
    return levels.join(" ");
  };
  const heartbeat = appendRequest({ term: 1 });
  assertEquals(logLevels("on", false, appendRequest({ term: 1, entries: [noop(1, 1)] })), "info info info");
  assertEquals(logLevels("on", false, heartbeat), "");
  assertEquals(logLevels("on", true, heartbeat), "debug debug debug");
  assertEquals(logLevels("all", false, heartbeat), "info info info");
});

Deno.test("client requests are logged to subscribed listeners, except handshakes and status polls", () => {
  const lines: string[] = [];
  const messageLogger = createLogger({
    log: (text, details) => lines.push(prefixLogText(text, details)),
    clientMsgs: true,
  });
  const peersOnly = new RecordingListener("all", false);
  const clientsOnly = new RecordingListener("off", true);
  messageLogger.listeners.add(peersOnly).add(clientsOnly);
  messageLogger.logRequest(REQUESTER, { type: "HelloRequest", clusterId: "", clusterUid: "" });
  messageLogger.logRequest(REQUESTER, { type: "StatusRequest", includeActivity: false });
  messageLogger.logRequest(REQUESTER, { type: "PingRequest" });
  const responses = [...messageLogger.logResponses(REQUESTER, [{ type: "PutResponse", index: 3 }])];
  assertEquals(responses, [{ type: "PutResponse", index: 3 }]);
  assertEquals(peersOnly.lines, []);
  golden("client-messages", clientsOnly.lines);
  assertEquals(lines, clientsOnly.lines.map((line) => `iteration-1 ${line}`));
});

Deno.test("responses pass through unwrapped when logging is off", () => {
  const responses = [{ type: "PutResponse", index: 3 }] as const;
  assertEquals(createLogger().logResponses(REQUESTER, responses) === responses, true);
});

Deno.test("the classroom preset logs a repeated request twice, then suppresses it until the next event", () => {
  const lines: string[] = [];
  const messageLogger = createLogger({
    log: (text, details) => lines.push(prefixLogText(text, details)),
    clientMsgs: true,
    isPolite: true,
  });
  const sendRequest = () => {
    messageLogger.logRequest(REQUESTER, {
      type: "GetRequest",
      key: new TextEncoder().encode("motto"),
      mode: "leader",
    });
    const responses = messageLogger.logResponses(REQUESTER, [{
      type: "RedirectResponse",
      leader: 3,
      host: "c",
      clientPort: 9003,
    }]);
    assertEquals([...responses].length, 1);
  };
  for (let times = 0; times < 100; times++) sendRequest();
  messageLogger.logEvent("starts an election");
  sendRequest();
  golden("repeated-request", lines);
});

Deno.test("a logged redirect puts the leader's IPv6 address in brackets", () => {
  const text = formatClientResponse({
    type: "RedirectResponse",
    leader: 2,
    host: "fd00::2",
    clientPort: 9002,
  });
  assertStringIncludes(text, "[fd00::2]:9002");
});
