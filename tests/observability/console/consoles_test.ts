/** Visitors of a node's console: what is kept for those who do not fetch it (src/observability/console/consoles.ts). */
import { assert, assertEquals, assertLess, assertMatch } from "@std/assert";
import { MAX_CONSOLE_TEXT_BYTES } from "../../../packraft/mod.ts";
import { Consoles, Narrator } from "../../../src/observability/console/mod.ts";
import { Fixture } from "../../replica/fixture.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/consoles.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

class Visited {
  nowMs = 0;
  readonly narrator = new Narrator({
    log: () => {},
    turn: () => "turn-1",
    nextLuid: () => "",
    serverMsgs: false,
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
        waitingRequests: () => [],
        nextWakeMs: () => 0,
        wishFor: () => {},
      },
      narrator: this.narrator,
      config: { heartbeatMs: 90, electionTimeoutMs: { min: 225, max: 270 } },
      now: () => this.nowMs,
      uptimeMs: () => this.nowMs,
      links: () => [],
      connectionCounts: () => ({ clients: 0, peers: 0 }),
    });
  }

  type(visitor: object, line: string) {
    const answer = this.consoles.run(visitor, line)();
    assert(answer.type === "ConsoleResponse", JSON.stringify(answer));
    return answer;
  }
}

Deno.test("news that nobody fetches is bounded, and fits into an answer", () => {
  const visited = new Visited();
  const visitor = {};
  visited.type(visitor, "");
  for (let i = 0; i < 5_000; i++) visited.narrator.tell("€".repeat(2_000));
  const { news } = visited.type(visitor, "");
  assertLess(new TextEncoder().encode(news).length, MAX_CONSOLE_TEXT_BYTES);
  golden("overflow", news.slice(news.lastIndexOf("…")));
  assertEquals(visited.type(visitor, "").news, "");
});

Deno.test("who has not asked for a while is told nothing any more, until he comes back", () => {
  const visited = new Visited();
  const first = {};
  visited.type(first, "client-msgs on");
  for (let i = 0; i < 1_000; i++) {
    visited.nowMs += 60_000;
    visited.type({}, "term");
  }
  assertEquals(visited.narrator.listeners.size, 1);
  visited.type(first, "");
  visited.narrator.asked({ luid: "client-request-1" }, { type: "PingRequest" });
  assertMatch(
    visited.type(first, "").news,
    /^client-request-1 /,
    "what he had switched on is still on",
  );
});
