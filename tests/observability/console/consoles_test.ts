/** Event buffering for console sessions that do not poll. */
import { assert, assertEquals, assertLess, assertMatch } from "@std/assert";
import { MAX_CONSOLE_TEXT_BYTES } from "../../../packraft/mod.ts";
import { Consoles, MessageLogger } from "../../../src/observability/console/mod.ts";
import { Fixture } from "../../support/replica/fixture.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/consoles.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

class ConsoleFixture {
  nowMs = 0;
  readonly messageLogger = new MessageLogger({
    log: () => {},
    iteration: () => "iteration-1",
    nextLuid: () => "",
    serverMsgs: "off",
    clientMsgs: false,
    isPolite: false,
  });
  readonly consoles: Consoles<object>;

  constructor() {
    const { replica } = new Fixture([1]);
    this.consoles = new Consoles({
      replica: {
        readEntries: () => ({ entries: [] }),
        store: replica.store,
        hasWork: false,
        view: () => replica.view(),
        status: () => replica.status(),
        pendingRequests: () => [],
        nextWakeMs: () => 0,
        requestRole: () => {},
      },
      messageLogger: this.messageLogger,
      config: { heartbeatMs: 90, electionTimeoutMs: { min: 225, max: 270 } },
      now: () => this.nowMs,
      uptimeMs: () => this.nowMs,
      links: () => [],
      connectionCounts: () => ({ clients: 0, peers: 0 }),
    });
  }

  type(session: object, line: string) {
    const response = this.consoles.run(session, line)();
    assert(response.type === "ConsoleResponse", JSON.stringify(response));
    return response;
  }
}

Deno.test("unfetched events are bounded and fit in one response", () => {
  const fixture = new ConsoleFixture();
  const session = {};
  fixture.type(session, "");
  for (let i = 0; i < 5_000; i++) fixture.messageLogger.logEvent("€".repeat(2_000));
  const { events } = fixture.type(session, "");
  assertLess(new TextEncoder().encode(events).length, MAX_CONSOLE_TEXT_BYTES);
  golden("overflow", events.slice(events.lastIndexOf("…")));
  assertEquals(fixture.type(session, "").events, "");
});

Deno.test("an idle session is unsubscribed until its next command", () => {
  const fixture = new ConsoleFixture();
  const first = {};
  fixture.type(first, "client-msgs on");
  for (let i = 0; i < 1_000; i++) {
    fixture.nowMs += 60_000;
    fixture.type({}, "term");
  }
  assertEquals(fixture.messageLogger.listeners.size, 1);
  fixture.type(first, "");
  fixture.messageLogger.logRequest({ luid: "client-request-1" }, { type: "PingRequest" });
  assertMatch(
    fixture.type(first, "").events,
    /^client-request-1 /,
    "the session keeps its settings",
  );
});
