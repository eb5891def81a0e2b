/**
 * What docs/protocol.md says of refusals, and of the numbers of writes, to whoever writes a client: each row and each
 * rule is brought about in a replica.
 */
import { assertEquals } from "@std/assert";
import type { ClientRequestOf } from "../../../packraft/mod.ts";
import { rowsOf } from "../../packraft/protocol_document.ts";
import { Fixture } from "../fixture.ts";
import { appendRequest } from "../options.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/rejections.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const KEY = new TextEncoder().encode("k");

function led(maxPendingRequests?: number): Fixture {
  const fixture = new Fixture([1, 2, 3], maxPendingRequests);
  fixture.leadSettled();
  return fixture;
}

function write(sequence: number, answeredUpTo: number, client = 1): ClientRequestOf<"PutRequest"> {
  const clientId = new Uint8Array(16).fill(client);
  return { type: "PutRequest", clientId, sequence, answeredUpTo, key: KEY, value: KEY };
}

/** A write, and node 2's word that it has it. */
function done(fixture: Fixture, request: ClientRequestOf<"PutRequest">): string {
  const luid = `write ${fixture.answers.size}`;
  fixture.ask(luid, request);
  fixture.acknowledge(fixture.replica.view().lastLogIndex);
  return fixture.outcome(luid);
}

/** More than an election timeout, in which only node 2 is heard from. */
function passTime(fixture: Fixture): void {
  for (let i = 0; i < 12; i++) {
    fixture.wait(10);
    fixture.acknowledge(1);
  }
}

/** How each refusal comes about. What is refused is called "asked". */
const OCCASIONS: readonly (readonly [refusal: string, occasion: string, bringAbout: () => Fixture])[] = [
  ["noLeader notDone", "no leader is known", () => {
    const fixture = new Fixture([1, 2, 3]);
    fixture.ask("asked", write(1, 0));
    return fixture;
  }],
  ["noLeader notDone", "it hands over", () => {
    const fixture = led();
    fixture.ask("transfer", { type: "TransferRequest", to: 2 });
    fixture.ask("asked", write(1, 0));
    return fixture;
  }],
  ["leadershipLost unknown", "another leads before the write is committed", () => {
    const fixture = led();
    fixture.ask("asked", write(1, 0));
    fixture.receive(3, appendRequest({ term: 2 }));
    return fixture;
  }],
  ["busy notDone", "too much is under way", () => {
    const fixture = led(1);
    fixture.ask("first", write(1, 0));
    fixture.ask("asked", write(2, 0));
    return fixture;
  }],
  ["badRequest notDone", "a write has number 0", () => {
    const fixture = led();
    fixture.ask("asked", write(0, 0));
    return fixture;
  }],
  ["badRequest unknown", "the state machine returns an oversized result", () => {
    const fixture = led();
    fixture.replica.store.machine.apply = () => new Uint8Array(1 << 20);
    const session = { clientId: new Uint8Array(16), sequence: 1, answeredUpTo: 0 };
    fixture.ask("asked", { type: "SubmitRequest", ...session, command: Uint8Array.of(1, 107, 1, 118) });
    fixture.acknowledge(2);
    return fixture;
  }],
  ["staleSequence unknown", "the client is not known, and says that it has answers", () => {
    const fixture = led();
    fixture.ask("asked", write(5, 4));
    fixture.acknowledge(2);
    return fixture;
  }],
  ["shuttingDown notDone", "it stops before it is asked", () => {
    const fixture = led();
    fixture.replica.stop();
    fixture.ask("asked", write(1, 0));
    return fixture;
  }],
  ["shuttingDown unknown", "it stops with the write in its log", () => {
    const fixture = led();
    fixture.ask("asked", write(1, 0));
    fixture.replica.stop();
    return fixture;
  }],
  ["shuttingDown unknown", "it stops while it hands over", () => {
    const fixture = led();
    fixture.ask("asked", { type: "TransferRequest", to: 2 });
    fixture.replica.stop();
    return fixture;
  }],
  ["noSpace notDone", "the leader's disk is full", () => {
    const fixture = led();
    fixture.diskIsFull = true;
    fixture.ask("it finds out too late to refuse", write(1, 0));
    fixture.ask("asked", write(2, 0));
    return fixture;
  }],
  ["failedPrecondition notDone", "a node that is silent is to lead", () => {
    const fixture = led();
    passTime(fixture);
    fixture.ask("asked", { type: "TransferRequest", to: 3 });
    return fixture;
  }],
  ["failedPrecondition notDone", "a voter is to go without which no majority would answer", () => {
    const fixture = led();
    const nowhere = { host: "", peerPort: 0, clientPort: 0 };
    fixture.ask("asked", { type: "ChangeMembersRequest", change: "deregister", id: 2, ...nowhere });
    return fixture;
  }],
  ["failedPrecondition notDone", "nothing has been written that a snapshot could be taken of", () => {
    const fixture = new Fixture([1, 2, 3]);
    fixture.ask("asked", { type: "SnapshotRequest" });
    return fixture;
  }],
  ["failedPrecondition unknown", "a successor that was told to stand is not elected in time", () => {
    const fixture = led();
    fixture.ask("asked", { type: "TransferRequest", to: 2 });
    passTime(fixture);
    return fixture;
  }],
];

for (const [refusal, occasion, bringAbout] of OCCASIONS) {
  Deno.test(`a request is refused with ${refusal} when ${occasion}`, () => {
    assertEquals(bringAbout().outcome("asked"), refusal);
  });
}

Deno.test("docs/protocol.md lists the refusals that there are, each with its outcome", () => {
  const documented = rowsOf("Refusals").map(([code = "", outcome = ""]) =>
    `${code} ${outcome}`.replaceAll("`", "")
  );
  // The last ones are the port's: tests/node/clients/client_listener_test.ts.
  const ofPort = ["unauthenticated notDone", "forbidden notDone", "clusterMismatch notDone"];
  assertEquals(documented, [...new Set(OCCASIONS.map(([refusal]) => refusal)), ...ofPort]);
});

Deno.test("a refusal names the obstacle that the disk has now, and calls files that are gone no full disk", () => {
  const fixture = led();
  const reasonOf = (sequence: number) => {
    const answer = fixture.ask("asked", write(sequence, 0));
    return answer?.type === "ErrorResponse" ? `${answer.code} ${answer.reason}` : "not refused";
  };
  fixture.filesAreGone = true;
  fixture.ask("it finds out too late to refuse", write(1, 0));
  assertEquals(reasonOf(2), "noSpace displacedFiles");
  fixture.filesAreGone = false;
  fixture.diskIsFull = true;
  fixture.standStill(200);
  assertEquals(reasonOf(2), "noSpace ");
  const told = fixture.events.flatMap((event) => event.kind === "writeObstacle" ? [event.obstacle] : []);
  assertEquals(told, ["displacedFiles", "noSpace"]);
});

// ----------------------------------------------------------------------------- the numbers of writes

Deno.test("a write whose answeredUpTo is not below its sequence is refused by any node, and nothing is done", () => {
  const follower = new Fixture([1, 2, 3]);
  follower.receive(3, appendRequest({ term: 1 }));
  for (const fixture of [led(), follower]) {
    const { lastLogIndex } = fixture.replica.view();
    for (const [sequence, answeredUpTo] of [[0, 0], [0, 1], [1, 1], [5, 6]] as const) {
      const answer = fixture.ask("asked", write(sequence, answeredUpTo));
      assertEquals(fixture.outcome("asked"), "badRequest notDone");
      const message = answer?.type === "ErrorResponse" ? answer.message : "";
      golden(`sequence-${sequence}-acknowledged-${answeredUpTo}`, message);
    }
    assertEquals(fixture.replica.view().lastLogIndex, lastLogIndex);
  }
});

Deno.test("after a refused first write the next says answeredUpTo 0, and is done; with 1 it would be refused", () => {
  const fixture = led();
  const tooEarly = new Fixture([1, 2, 3]);
  tooEarly.ask("first", write(1, 0));
  assertEquals(tooEarly.outcome("first"), "noLeader notDone");
  assertEquals(done(fixture, write(2, 1)), "staleSequence unknown");
  assertEquals(done(fixture, write(2, 0)), "PutResponse");
  assertEquals(done(fixture, write(3, 2)), "PutResponse");
});

Deno.test("a write that was given up takes no effect after a later one, which covers it, was answered", () => {
  const fixture = led();
  assertEquals(done(fixture, write(1, 0)), "PutResponse");
  assertEquals(done(fixture, write(3, 2)), "PutResponse");
  const { store } = fixture.replica;
  const value = store.get(KEY);
  assertEquals(done(fixture, { ...write(2, 1), value: new Uint8Array(3) }), "staleSequence unknown");
  assertEquals(store.get(KEY), value);
});
