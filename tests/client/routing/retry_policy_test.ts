import { assert, assertEquals, assertInstanceOf } from "@std/assert";
import type { ClientResponse } from "../../../packraft/mod.ts";
import { isWrite } from "../../../src/client/routing/response_types.ts";
import {
  type Attempt,
  type Decision,
  isNotLeader,
  RetryPolicy,
} from "../../../src/client/routing/retry_policy.ts";
import {
  FailedPreconditionError,
  OutcomeUnknownError,
  RequestError,
  SessionLostError,
} from "../../../src/calls/errors.ts";
import { errorResponse } from "../../support/client/fake_server.ts";

const [A, B, C] = ["a", "b", "c"].map((host) => ({ host, port: 1 })) as [Server, Server, Server];
type Server = { host: string; port: number };
const SERVERS = [A, B, C];
const REFUSED: Attempt = { kind: "unreachable", reason: "connection refused" };
const SILENT: Attempt = { kind: "noResponse", reason: "no response in 1000 ms" };

function responded(response: ClientResponse): Attempt {
  return { kind: "responded", response };
}

function redirectTo(server: Server): Attempt {
  return responded({ type: "RedirectResponse", leader: 7, host: server.host, clientPort: server.port });
}

function write(servers = SERVERS): RetryPolicy {
  return new RetryPolicy(true, servers, () => 0.5);
}

/** "try b", "pause 7.5 then c", "done", "fail". */
function formatDecision(decision: Decision): string {
  switch (decision.kind) {
    case "try":
      return `try ${decision.server.host}`;
    case "pause":
      return `pause ${decision.pauseMs} then ${decision.server.host}`;
    default:
      return decision.kind;
  }
}

Deno.test("RetryPolicy finishes on a successful response", () => {
  assertEquals(formatDecision(write().after(A, responded({ type: "PutResponse", index: 3 }))), "done");
});

Deno.test("RetryPolicy follows a redirect immediately and reports the leader", () => {
  const decision = write().after(A, redirectTo(C));
  assertEquals(decision, { kind: "try", server: C, leader: 7 });
});

for (const [name, attempt] of [["refused", REFUSED], ["silent", SILENT]] as const) {
  Deno.test(`RetryPolicy skips ${name} servers immediately and backs off after trying all of them`, () => {
    const policy = write();
    assertEquals(formatDecision(policy.after(A, attempt)), "try b");
    assertEquals(formatDecision(policy.after(B, attempt)), "try c");
    assertEquals(formatDecision(policy.after(C, attempt)), "pause 7.5 then a");
    assertEquals(formatDecision(policy.after(A, attempt)), "try b");
  });
}

Deno.test("RetryPolicy's initial backoff grows up to 20 ms", () => {
  const policy = write([A]);
  const pauses = Array.from({ length: 5 }, () => formatDecision(policy.after(A, REFUSED)));
  assertEquals(pauses, [7.5, 15, 15, 15, 15].map((ms) => `pause ${ms} then a`));
});

Deno.test("RetryPolicy backs off further in a long outage, by at most 10% of the time waited", () => {
  const policy = write([A]);
  let waitedMs = 0;
  let attempts = 0;
  for (; waitedMs < 5_000; attempts++) {
    const decision = policy.after(A, REFUSED);
    assert(decision.kind === "pause");
    assert(decision.pauseMs <= Math.max(20, waitedMs / 10), `${decision.pauseMs} ms after ${waitedMs} ms`);
    waitedMs += decision.pauseMs;
  }
  assert(attempts < 80, `${attempts} times in 5 s`);
});

Deno.test("RetryPolicy ignores a redirect to a server tried since the last backoff", () => {
  const policy = write();
  policy.after(A, REFUSED);
  assertEquals(formatDecision(policy.after(B, redirectTo(A))), "try c");
  assertEquals(formatDecision(policy.after(C, redirectTo(A))), "pause 7.5 then a");
  // The leader may have recovered during the backoff.
  assertEquals(formatDecision(policy.after(B, redirectTo(A))), "try a");
});

Deno.test("RetryPolicy does not follow a server that redirects to itself", () => {
  assertEquals(formatDecision(write([A]).after(A, redirectTo(A))), "pause 7.5 then a");
});

Deno.test("RetryPolicy follows at most ten consecutive redirects, even to distinct servers", () => {
  const policy = write([A]);
  let server = A;
  for (let i = 1; i <= 10; i++) {
    const next = { host: `new-${i}`, port: 1 };
    assertEquals(formatDecision(policy.after(server, redirectTo(next))), `try new-${i}`);
    server = next;
  }
  assertEquals(
    formatDecision(policy.after(server, redirectTo({ host: "new-11", port: 1 }))),
    "pause 7.5 then a",
  );
});

Deno.test("RetryPolicy honours retryAfterMs and retries the same server", () => {
  const decision = write().after(B, responded(errorResponse("busy", { retryAfterMs: 20 })));
  assertEquals(formatDecision(decision), "pause 25 then b");
});

for (const code of ["noLeader", "leadershipLost", "shuttingDown"] as const) {
  Deno.test(`RetryPolicy tries the next server after ${code}`, () => {
    assertEquals(formatDecision(write().after(A, responded(errorResponse(code)))), "try b");
    assert(isNotLeader(responded(errorResponse(code))));
  });
}

Deno.test("isNotLeader() is about leadership, not about whether the request was served", () => {
  assert(isNotLeader(REFUSED));
  assert(isNotLeader(redirectTo(B)));
  assert(!isNotLeader(responded(errorResponse("busy"))));
  assert(!isNotLeader(responded(errorResponse("badRequest"))));
  assert(!isNotLeader(responded({ type: "PutResponse", index: 1 })));
});

/** An attempt, and whether a write may have taken effect after it. */
const EFFECTS: readonly (readonly [name: string, attempt: Attempt, mayHaveTakenEffect: boolean])[] = [
  ["a refused connection", REFUSED, false],
  ["silence", SILENT, true],
  ["a redirect", redirectTo(B), false],
  ["noLeader", responded(errorResponse("noLeader")), false],
  ["busy", responded(errorResponse("busy")), false],
  ["leadershipLost", responded(errorResponse("leadershipLost", { outcome: "unknown" })), true],
  ["shuttingDown before it was proposed", responded(errorResponse("shuttingDown")), false],
  [
    "shuttingDown after it was proposed",
    responded(errorResponse("shuttingDown", { outcome: "unknown" })),
    true,
  ],
];

for (const [name, attempt, expected] of EFFECTS) {
  Deno.test(`RetryPolicy: after ${name} a write ${expected ? "may" : "cannot"} have taken effect`, () => {
    const policy = write();
    policy.after(A, attempt);
    assertEquals(policy.mayHaveTakenEffect, expected);
    const read = new RetryPolicy(false, SERVERS, () => 0.5);
    read.after(A, attempt);
    assertEquals(read.mayHaveTakenEffect, false);
  });
}

Deno.test("RetryPolicy keeps mayHaveTakenEffect set across later attempts", () => {
  const policy = write();
  policy.after(A, SILENT);
  policy.after(B, REFUSED);
  policy.after(C, responded(errorResponse("noLeader")));
  assert(policy.mayHaveTakenEffect);
});

Deno.test("RetryPolicy fails on a bad request, with an unknown outcome if an earlier attempt may have applied", () => {
  const bad = responded(errorResponse("badRequest"));
  const first = write();
  const second = write();
  const decision = first.after(A, bad);
  assert(decision.kind === "fail");
  assertInstanceOf(decision.error, RequestError);
  assertEquals([decision.error.code, decision.error.fault], ["badRequest", "caller"]);
  second.after(A, SILENT);
  const later = second.after(B, bad);
  assert(later.kind === "fail");
  assertInstanceOf(later.error, OutcomeUnknownError);
});

Deno.test("RetryPolicy distinguishes a failed precondition from a bad request", () => {
  const decision = write().after(A, responded(errorResponse("failedPrecondition")));
  assert(decision.kind === "fail");
  assertInstanceOf(decision.error, FailedPreconditionError);
  assertEquals(decision.error.code, "failedPrecondition");
});

function transfer(): RetryPolicy {
  return new RetryPolicy(isWrite({ type: "TransferRequest", to: 2 }), SERVERS, () => 0.5);
}

Deno.test("RetryPolicy reports an unknown transfer outcome if the target may still be elected", () => {
  for (const outcome of ["unknown", "notDone"] as const) {
    const decision = transfer().after(
      A,
      responded(errorResponse("failedPrecondition", { outcome, reason: "transferTimeout" })),
    );
    assert(decision.kind === "fail");
    assertInstanceOf(decision.error, FailedPreconditionError);
    assertEquals(decision.error.mayHaveTakenEffect, outcome === "unknown");
  }
});

Deno.test("RetryPolicy reports an unknown transfer outcome if an earlier attempt timed out", () => {
  const policy = transfer();
  policy.after(A, SILENT);
  const decision = policy.after(B, responded(errorResponse("failedPrecondition")));
  assert(decision.kind === "fail");
  assertInstanceOf(decision.error, OutcomeUnknownError);
});

Deno.test("RetryPolicy fails with SessionLostError on an evicted session", () => {
  const decision = write().after(A, responded(errorResponse("staleSequence", { outcome: "unknown" })));
  assert(decision.kind === "fail");
  assertInstanceOf(decision.error, SessionLostError);
});

Deno.test("a request fails without waiting once every server has proved to be the wrong kind of port", () => {
  const wrong: Attempt = { kind: "unreachable", reason: "this is an HTTP port", isWrongPort: true };
  for (const [first, name] of [[REFUSED, "UnreachableError"], [SILENT, "OutcomeUnknownError"]] as const) {
    const policy = write([A, B]);
    assertEquals([policy.after(A, first).kind, policy.after(B, wrong).kind], ["try", "pause"]);
    const decision = policy.after(A, wrong);
    assert(decision.kind === "fail");
    assertEquals([decision.error.name, decision.error.reason], [name, "wrongPort"]);
  }
});
