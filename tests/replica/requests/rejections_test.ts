/** Reproduces each rejection and sequence number rule in docs/reference/protocol.md. */
import { assertEquals } from "@std/assert";
import type { ClientRequestOf } from "../../../packraft/mod.ts";
import { rowsOf } from "../../support/packraft/protocol_document.ts";
import { Fixture } from "../../support/replica/fixture.ts";
import { appendRequest } from "../../support/replica/options.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/rejections.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const KEY = new TextEncoder().encode("k");

function createLeader(maxPendingRequests?: number): Fixture {
  const fixture = new Fixture([1, 2, 3], maxPendingRequests);
  fixture.leadSettled();
  return fixture;
}

function write(sequence: number, acknowledgedUpTo: number, client = 1): ClientRequestOf<"PutRequest"> {
  const clientId = new Uint8Array(16).fill(client);
  return { type: "PutRequest", clientId, sequence, acknowledgedUpTo, key: KEY, value: KEY };
}

/** Sends a write, commits it and returns its outcome. */
function commitWrite(fixture: Fixture, request: ClientRequestOf<"PutRequest">): string {
  const luid = `write ${fixture.responses.size}`;
  fixture.sendRequest(luid, request);
  fixture.acknowledge(fixture.replica.view().lastLogIndex);
  return fixture.outcome(luid);
}

/** Advances past an election timeout while only node 2 responds. */
function advanceTime(fixture: Fixture): void {
  for (let i = 0; i < 12; i++) {
    fixture.wait(10);
    fixture.acknowledge(1);
  }
}

/** How to trigger each rejection. The rejected request has the id "target". */
const CASES: readonly (readonly [rejection: string, condition: string, trigger: () => Fixture])[] = [
  ["noLeader notDone", "no leader is known", () => {
    const fixture = new Fixture([1, 2, 3]);
    fixture.sendRequest("target", write(1, 0));
    return fixture;
  }],
  ["noLeader notDone", "a leadership transfer is in progress", () => {
    const fixture = createLeader();
    fixture.sendRequest("transfer", { type: "TransferRequest", to: 2 });
    fixture.sendRequest("target", write(1, 0));
    return fixture;
  }],
  ["leadershipLost unknown", "leadership is lost before the write commits", () => {
    const fixture = createLeader();
    fixture.sendRequest("target", write(1, 0));
    fixture.receive(3, appendRequest({ term: 2 }));
    return fixture;
  }],
  ["busy notDone", "too many requests are pending", () => {
    const fixture = createLeader(1);
    fixture.sendRequest("first", write(1, 0));
    fixture.sendRequest("target", write(2, 0));
    return fixture;
  }],
  ["badRequest notDone", "a write has sequence number 0", () => {
    const fixture = createLeader();
    fixture.sendRequest("target", write(0, 0));
    return fixture;
  }],
  ["quotaExceeded notDone", "the store is full", () => {
    const fixture = createLeader();
    fixture.replica.store.machine.quota = { effectiveBytes: 1 };
    fixture.sendRequest("target", write(1, 0));
    fixture.acknowledge(2);
    return fixture;
  }],
  ["badRequest unknown", "the state machine returns an oversized result", () => {
    const fixture = createLeader();
    fixture.replica.store.machine.apply = () => new Uint8Array(1 << 20);
    const session = { clientId: new Uint8Array(16), sequence: 1, acknowledgedUpTo: 0 };
    fixture.sendRequest("target", {
      type: "SubmitRequest",
      ...session,
      command: Uint8Array.of(1, 107, 1, 118),
    });
    fixture.acknowledge(2);
    return fixture;
  }],
  ["staleSequence unknown", "an unknown client acknowledges earlier responses", () => {
    const fixture = createLeader();
    fixture.sendRequest("target", write(5, 4));
    fixture.acknowledge(2);
    return fixture;
  }],
  ["outOfOrder notDone", "an ordered write's predecessor is missing", () => {
    const fixture = new Fixture([1]);
    fixture.wait(200);
    const request = { ...write(2, 0), after: 1 };
    fixture.sendRequest("target", request);
    return fixture;
  }],
  ["shuttingDown notDone", "the node has already stopped", () => {
    const fixture = createLeader();
    fixture.replica.stop();
    fixture.sendRequest("target", write(1, 0));
    return fixture;
  }],
  ["shuttingDown unknown", "the node stops with the write in its log", () => {
    const fixture = createLeader();
    fixture.sendRequest("target", write(1, 0));
    fixture.replica.stop();
    return fixture;
  }],
  ["shuttingDown unknown", "the node stops during a transfer", () => {
    const fixture = createLeader();
    fixture.sendRequest("target", { type: "TransferRequest", to: 2 });
    fixture.replica.stop();
    return fixture;
  }],
  ["noSpace notDone", "the leader's disk is full", () => {
    const fixture = createLeader();
    fixture.diskIsFull = true;
    fixture.sendRequest("first blocked write", write(1, 0));
    fixture.sendRequest("target", write(2, 0));
    return fixture;
  }],
  ["failedPrecondition notDone", "the transfer target is unreachable", () => {
    const fixture = createLeader();
    advanceTime(fixture);
    fixture.sendRequest("target", { type: "TransferRequest", to: 3 });
    return fixture;
  }],
  ["failedPrecondition notDone", "removing the voter would lose the quorum", () => {
    const fixture = createLeader();
    const nowhere = { host: "", peerPort: 0, clientPort: 0 };
    fixture.sendRequest("target", { type: "ChangeMembersRequest", change: "deregister", id: 2, ...nowhere });
    return fixture;
  }],
  ["noLeader notDone", "there is nothing to snapshot yet", () => {
    const fixture = new Fixture([1, 2, 3]);
    fixture.sendRequest("target", { type: "SnapshotRequest" });
    return fixture;
  }],
  ["failedPrecondition unknown", "the transfer target is not elected in time", () => {
    const fixture = createLeader();
    fixture.sendRequest("target", { type: "TransferRequest", to: 2 });
    advanceTime(fixture);
    return fixture;
  }],
];

for (const [rejection, condition, trigger] of CASES) {
  Deno.test(`a request is rejected with ${rejection} when ${condition}`, () => {
    assertEquals(trigger().outcome("target"), rejection);
  });
}

Deno.test("docs/reference/protocol.md lists every rejection with its outcome", () => {
  const documented = rowsOf("Error handling").map(([code = "", outcome = ""]) =>
    `${code} ${outcome}`.replaceAll("`", "")
  );
  // These come from the listener; see tests/api/packraft/client_listener_test.ts.
  const fromListener = ["unauthenticated notDone", "forbidden notDone", "clusterMismatch notDone"];
  assertEquals(new Set(documented), new Set([...CASES.map(([rejection]) => rejection), ...fromListener]));
});

Deno.test("a rejection reports the current write block, distinguishing missing files from a full disk", () => {
  const fixture = createLeader();
  const reasonOf = (sequence: number) => {
    const response = fixture.sendRequest("target", write(sequence, 0));
    return response?.type === "ErrorResponse" ? `${response.code} ${response.reason}` : "not rejected";
  };
  fixture.filesAreMissing = true;
  fixture.sendRequest("first blocked write", write(1, 0));
  assertEquals(reasonOf(2), "noSpace displacedFiles");
  fixture.filesAreMissing = false;
  fixture.diskIsFull = true;
  fixture.stall(200);
  assertEquals(reasonOf(2), "noSpace ");
  const writeBlocks = fixture.events.flatMap((event) =>
    event.kind === "writeBlock" ? [event.writeBlock] : []
  );
  assertEquals(writeBlocks, ["displacedFiles", "noSpace"]);
});

// ---------------------------------------------------------------------------------- sequence numbers

Deno.test("any node rejects a write whose acknowledgedUpTo is not below its sequence", () => {
  const follower = new Fixture([1, 2, 3]);
  follower.receive(3, appendRequest({ term: 1 }));
  for (const fixture of [createLeader(), follower]) {
    const { lastLogIndex } = fixture.replica.view();
    for (const [sequence, acknowledgedUpTo] of [[0, 0], [0, 1], [1, 1], [5, 6]] as const) {
      const response = fixture.sendRequest("target", write(sequence, acknowledgedUpTo));
      assertEquals(fixture.outcome("target"), "badRequest notDone");
      const message = response?.type === "ErrorResponse" ? response.message : "";
      golden(`sequence-${sequence}-acknowledged-${acknowledgedUpTo}`, message);
    }
    assertEquals(fixture.replica.view().lastLogIndex, lastLogIndex);
  }
});

Deno.test("after a rejected first write, the next one must still use acknowledgedUpTo 0", () => {
  const fixture = createLeader();
  const tooEarly = new Fixture([1, 2, 3]);
  tooEarly.sendRequest("first", write(1, 0));
  assertEquals(tooEarly.outcome("first"), "noLeader notDone");
  assertEquals(commitWrite(fixture, write(2, 1)), "staleSequence unknown");
  assertEquals(commitWrite(fixture, write(2, 0)), "PutResponse");
  assertEquals(commitWrite(fixture, write(3, 2)), "PutResponse");
});

Deno.test("an abandoned write has no effect once a later write's acknowledgedUpTo covers it", () => {
  const fixture = createLeader();
  assertEquals(commitWrite(fixture, write(1, 0)), "PutResponse");
  assertEquals(commitWrite(fixture, write(3, 2)), "PutResponse");
  const { store } = fixture.replica;
  const value = store.get(KEY);
  assertEquals(commitWrite(fixture, { ...write(2, 1), value: new Uint8Array(3) }), "staleSequence unknown");
  assertEquals(store.get(KEY), value);
});
