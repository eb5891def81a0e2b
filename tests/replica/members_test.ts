/** Client requests for member lists, membership changes and leadership transfers. */
import { assert, assertEquals } from "@std/assert";
import { type ClientRequestOf, encodeMembership } from "../../packraft/mod.ts";
import { Fixture } from "../support/replica/fixture.ts";
import { acknowledgement, appendRequest, createConfiguration, votesFor } from "../support/replica/options.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/members.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const FOURTH = { host: "host4", peerPort: 8004, clientPort: 9004 };

function register(id: number, address = FOURTH): ClientRequestOf<"ChangeMembersRequest"> {
  return { type: "ChangeMembersRequest", change: "register", id, ...address };
}

function deregister(id: number): ClientRequestOf<"ChangeMembersRequest"> {
  return { type: "ChangeMembersRequest", change: "deregister", id, host: "", peerPort: 0, clientPort: 0 };
}

function settled(voters: readonly number[] = VOTERS): Fixture {
  const fixture = new Fixture(voters);
  fixture.leadSettled();
  return fixture;
}

function errorMessage(fixture: Fixture, luid: string): string {
  const [response] = fixture.responses.get(luid) ?? [];
  assert(response?.type === "ErrorResponse");
  return response.message;
}

Deno.test("listing members is a linearizable read of the committed configuration", () => {
  const fixture = settled();
  assertEquals(fixture.sendRequest("list", { type: "MembersRequest" }), undefined);
  fixture.acknowledge(1);
  const { members } = createConfiguration(VOTERS);
  assertEquals(fixture.responses.get("list"), [{
    type: "MembersResponse",
    index: 0,
    term: 0,
    leader: 1,
    clusterId: "drafty",
    clusterUid: "",
    hasAddresses: false,
    members,
  }]);
});

Deno.test("a delayed duplicate of a membership change does not undo a later change", () => {
  const fixture = settled();
  const change = (luid: string, request: ClientRequestOf<"ChangeMembersRequest">) => {
    fixture.sendRequest(luid, request);
    fixture.acknowledge(fixture.replica.view().lastLogIndex);
    return fixture.outcome(luid);
  };
  const removal = { ...deregister(3), ifIndexBelow: 1 };
  assertEquals(change("remove", removal), "MembersResponse");
  assertEquals(change("add again", { ...register(3), ifIndexBelow: 3 }), "MembersResponse");
  assertEquals(change("duplicate", removal), "failedPrecondition notDone");
  assertEquals(fixture.replica.view().configuration.members.map(({ id }) => id), VOTERS);
});

Deno.test("a membership change returns the new members once it commits", () => {
  const fixture = settled();
  assertEquals(fixture.sendRequest("add", register(4)), undefined);
  fixture.sendRequest("list", { type: "MembersRequest" });
  fixture.acknowledge(1);
  const [before] = fixture.responses.get("list") ?? [];
  assert(before?.type === "MembersResponse");
  assertEquals(before.members.length, 3, "not committed yet");
  assertEquals(fixture.outcome("add"), "none");
  fixture.acknowledge(2);
  const fourth = { id: 4, ...FOURTH, role: "learner", incarnation: 2, admission: 0 } as const;
  const members = [...createConfiguration(VOTERS).members, fourth];
  assertEquals(fixture.responses.get("add"), [{
    type: "MembersResponse",
    index: 2,
    term: 1,
    leader: 1,
    clusterId: "drafty",
    clusterUid: "",
    hasAddresses: true,
    members,
  }]);
  assertEquals(fixture.replica.store.configuration?.index, 2);
});

Deno.test("a move updates the member's address", () => {
  const fixture = settled();
  const address = { host: "elsewhere", peerPort: 1, clientPort: 2 };
  fixture.sendRequest("move", { type: "ChangeMembersRequest", change: "move", id: 3, ...address });
  fixture.acknowledge(2);
  assertEquals(fixture.outcome("move"), "MembersResponse");
  const found = fixture.replica.addressOf(3);
  assertEquals([found?.host, found?.peerPort, found?.clientPort], ["elsewhere", 1, 2]);
});

Deno.test("an invalid change returns badRequest with the reason", () => {
  const fixture = settled();
  fixture.sendRequest("twice", register(2));
  fixture.sendRequest("unknown", deregister(9));
  assertEquals(["twice", "unknown"].map((luid) => fixture.outcome(luid)), [
    "badRequest notDone",
    "badRequest notDone",
  ]);
  golden("already-a-member", errorMessage(fixture, "twice"));
  golden("non-member", errorMessage(fixture, "unknown"));
});

Deno.test("a concurrent change is rejected as busy, with a retry delay", () => {
  const fixture = settled();
  fixture.sendRequest("first", register(4));
  const response = fixture.sendRequest("second", deregister(3));
  assert(response?.type === "ErrorResponse");
  assertEquals([response.code, response.outcome, response.retryAfterMs > 0], ["busy", "notDone", true]);
  golden("change-pending", response.message);
});

Deno.test("a change overwritten by a new leader has an unknown outcome", () => {
  const fixture = settled();
  fixture.sendRequest("add", register(4));
  const entries = [{ index: 2, term: 2, kind: "noop" as const, data: new Uint8Array() }];
  fixture.receive(3, appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 1, leaderCommit: 2, entries }));
  assertEquals(fixture.outcome("add"), "leadershipLost unknown");
  assertEquals(fixture.replica.view().configuration.members.length, 3);
});

Deno.test("a leader that removes itself responds before stepping down", () => {
  const fixture = settled([1, 2]);
  fixture.sendRequest("leave", deregister(1));
  assertEquals(fixture.outcome("leave"), "none");
  fixture.acknowledge(2);
  const [response] = fixture.responses.get("leave") ?? [];
  assert(response?.type === "MembersResponse");
  assertEquals([response.index, response.members.map(({ id }) => id)], [2, [2]]);
  assertEquals(fixture.replica.view().role, "follower");
  assertEquals(fixture.events.filter(({ kind }) => kind === "removed"), [{ kind: "removed", index: 2 }]);
});

Deno.test("a follower redirects to the leader, even one that was just added", () => {
  const fixture = new Fixture(VOTERS);
  const members = [...createConfiguration(VOTERS).members, {
    id: 4,
    ...FOURTH,
    role: "voter" as const,
    incarnation: 0,
    admission: 0,
  }];
  const data = encodeMembership({ clusterUid: "", hasAddresses: true, members });
  const entries = [{ index: 1, term: 3, kind: "configuration" as const, data }];
  fixture.receive(4, appendRequest({ term: 3, entries }));
  fixture.sendRequest("change", deregister(2));
  fixture.sendRequest("list", { type: "MembersRequest" });
  fixture.sendRequest("transfer", { type: "TransferRequest", to: 2 });
  const redirect = { type: "RedirectResponse", leader: 4, host: "host4", clientPort: 9004 };
  for (const luid of ["change", "list", "transfer"]) {
    assertEquals<unknown>(fixture.responses.get(luid), [redirect]);
  }
});

// ------------------------------------------------------------------------------------------ transfer

/** Simulates node 2 winning term 2 after TimeoutNow. */
function electSecond(fixture: Fixture): void {
  const { lastLogIndex } = fixture.replica.view();
  const voteRequest = { type: "RequestVoteRequest", lastLogIndex, lastLogTerm: 1, isTransfer: true } as const;
  fixture.receive(2, { ...voteRequest, term: 2 });
  fixture.receive(2, appendRequest({ term: 2, prevLogIndex: lastLogIndex, prevLogTerm: 1 }));
}

Deno.test("a transfer returns the new leader once it is elected", () => {
  const fixture = settled();
  assertEquals(fixture.sendRequest("transfer", { type: "TransferRequest", to: 2 }), undefined);
  assertEquals(fixture.sent.at(-1), { to: 2, message: { type: "TimeoutNowRequest", term: 1 } });
  electSecond(fixture);
  assertEquals(fixture.responses.get("transfer"), [{ type: "TransferResponse", leader: 2 }]);
});

Deno.test("writes during a transfer are rejected as notDone", () => {
  const fixture = settled();
  fixture.sendRequest("transfer", { type: "TransferRequest", to: 2 });
  fixture.put("write", 1);
  fixture.sendRequest("change", register(4));
  fixture.replica.flush();
  assertEquals(
    [fixture.outcome("write"), fixture.outcome("change")],
    ["noLeader notDone", "noLeader notDone"],
  );
});

Deno.test("a failed transfer returns the reason, immediately or after an election timeout", () => {
  const fixture = settled();
  fixture.sendRequest("unknown", { type: "TransferRequest", to: 9 });
  assertEquals(fixture.outcome("unknown"), "badRequest notDone");
  golden("non-member", errorMessage(fixture, "unknown"));
  fixture.sendRequest("transfer", { type: "TransferRequest", to: 2 });
  for (let i = 0; i < 12; i++) {
    fixture.wait(10);
    fixture.acknowledge(1);
  }
  assertEquals(fixture.outcome("transfer"), "failedPrecondition unknown", "node 2 may still be elected");
  golden("transfer-timeout", errorMessage(fixture, "transfer"));
  fixture.put("write", 1);
  fixture.replica.flush();
  fixture.acknowledge(2);
  assertEquals(fixture.outcome("write"), "PutResponse", "the leader accepts writes again");
});

/** Starts a transfer and collects the callback's results: a failure message, or undefined on success. */
function startTransfer(fixture: Fixture): { readonly results: (string | undefined)[] } {
  const results: (string | undefined)[] = [];
  fixture.replica.transferLeadership((failure) => results.push(failure));
  fixture.replica.flush();
  return { results };
}

Deno.test("transferLeadership() completes immediately on a non-leader", () => {
  assertEquals(startTransfer(new Fixture(VOTERS)).results, [undefined]);
});

Deno.test("transferLeadership() completes once, when another node leads", () => {
  const fixture = settled();
  const { results } = startTransfer(fixture);
  assertEquals(results, []);
  electSecond(fixture);
  fixture.wait(1_000);
  assertEquals(results, [undefined]);
});

Deno.test("transferLeadership() reports why it failed", () => {
  const alone = new Fixture([1]);
  alone.wait(1);
  golden("no-transfer-target", String(startTransfer(alone).results));

  const fixture = settled();
  const { results } = startTransfer(fixture);
  for (let i = 0; i < 12; i++) {
    fixture.wait(10);
    fixture.receive(3, acknowledgement(1, 1));
  }
  assertEquals(results.length, 1);
  golden("step-down-timeout", results[0] ?? "");
});

Deno.test("pending transfers complete if the old leader is re-elected", () => {
  const fixture = settled();
  const { results } = startTransfer(fixture);
  fixture.sendRequest("transfer", { type: "TransferRequest", to: 0 });
  fixture.receive(3, {
    type: "PreVoteResponse",
    term: 2,
    requestTerm: 2,
    voteGranted: false,
    rejection: "staleTerm",
    configurationIndex: 0,
  });
  assertEquals(fixture.replica.view().role, "follower");
  fixture.wait(200);
  for (const vote of votesFor(3)) fixture.receive(2, vote);
  assertEquals(fixture.replica.view().role, "leader");
  assertEquals(
    [results, fixture.responses.get("transfer")],
    [
      [undefined],
      [{
        type: "TransferResponse",
        leader: 1,
      }],
    ],
  );
});

Deno.test("an out-of-range node id cannot be registered", () => {
  const response = settled().sendRequest("a", register(65_536));
  golden("id-too-large", String(response?.type === "ErrorResponse" && response.message));
});

Deno.test("a host containing terminal escape sequences cannot be registered", () => {
  const response = settled().sendRequest("a", { ...register(4), host: "a\x1b[2J" });
  assertEquals(response?.type === "ErrorResponse" && response.reason, "badHost");
});
