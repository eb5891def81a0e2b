/** An operation of several writes that stops partway must not claim to have had no effect, through any API. */
import { assert, assertEquals, assertRejects, assertStrictEquals } from "@std/assert";
import { type ClientRequest, type ClientResponse, STORE_COMMANDS } from "../../packraft/mod.ts";
import { errorReply } from "../../src/api/json/errors.ts";
import { asPartlyDone, encodeCommand, settleWrites } from "../../src/calls/mod.ts";
import {
  type Client,
  ClientError,
  CompactedError,
  connect,
  FailedPreconditionError,
  ForbiddenError,
  NoLeaderError,
  NonRetryableError,
  OutcomeUnknownError,
  QuotaExceededError,
  TimeoutError,
} from "../../src/client/mod.ts";
import { permitted, runWith } from "../support/cli/capture.ts";
import { errorResponse } from "../support/client/fake_server.ts";
import { StoreCluster } from "../support/client/store_cluster.ts";
import { virtualTest } from "../support/client/virtual_store.ts";

const { isAllowed, named } = await permitted("net", "read", "env");

const NO_MEMBERS = {
  type: "MembersResponse",
  index: 1,
  term: 1,
  leader: 1,
  members: [],
  hasAddresses: false,
  clusterId: "drafty",
  clusterUid: "",
} as const;

/** Lets `count` commands of this kind through, and rejects the later ones. */
function forbidAfter(count: number, name: keyof typeof STORE_COMMANDS) {
  return (request: ClientRequest): ClientResponse | undefined => {
    const number = request.type === "SubmitRequest" ? request.command[1] : undefined;
    const isOfKind = number === STORE_COMMANDS[name].number;
    return isOfKind && count-- <= 0 ? errorResponse("forbidden") : undefined;
  };
}

async function fillQueue(client: Client): Promise<void> {
  const jobs = client.atomic();
  for (let n = 0; n < 300; n++) jobs.enqueue("mail", n);
  await jobs.commit();
}

Deno.test("the error keeps its class and fields, drops its denial, and leaves the original alone", () => {
  const original = new TimeoutError({ problem: "timed out after 5 s", denial: "nothingChanged" }, "slow");
  assertEquals(original.message, "timed out after 5 s: nothing was changed");
  const error = asPartlyDone(original, "deleting 2 keys");
  assert(error instanceof TimeoutError);
  assertEquals(
    [error.message, error.code, error.reason, error.mayHaveTakenEffect, original.mayHaveTakenEffect],
    ["stopped partway, after deleting 2 keys: timed out after 5 s", "timeout", "slow", true, false],
  );
  assertStrictEquals(error.cause, original);
  assertEquals((asPartlyDone(new CompactedError(7), "a write") as CompactedError).revision, 7);
  assert((asPartlyDone(new FailedPreconditionError("not yet"), "a write") as ClientError).mayHaveTakenEffect);
});

Deno.test("of concurrent writes, one with an unknown outcome speaks for all", async () => {
  const errors = [new NoLeaderError("no leader"), new OutcomeUnknownError("timed out")];
  await assertRejects(() => settleWrites(errors.map((error) => Promise.reject(error))), OutcomeUnknownError);
});

virtualTest(
  "retryAll() denies an effect only if its first write fails",
  async (client, _, store) => {
    await fillQueue(client);
    const queue = client.queue("mail");
    const stop = new AbortController();
    let failedCount = 0;
    await queue.listen(() => {
      throw new NonRetryableError("expected");
    }, {
      concurrency: 100,
      signal: stop.signal,
      onError: () => void (++failedCount === 300 && stop.abort()),
    });
    for (const writeCount of [0, 1]) {
      store.intercept = forbidAfter(writeCount, "changeMessages");
      const error = await assertRejects(() => queue.retryAll(), ForbiddenError);
      assertEquals([error.operation, error.mayHaveTakenEffect], ["queue.retryAll", writeCount > 0]);
    }
  },
);

virtualTest(
  "a purge that a lost lock aborts rejects with that reason, which denies nothing",
  async (client, _, store) => {
    await fillQueue(client);
    const { signal } = await client.lock("a", { ttlMs: 1_000 });
    const onProgress = () => void (store.isDown = true);
    const error = await assertRejects(() => client.queue("mail").purge({ signal, onProgress }), ClientError);
    assertStrictEquals(error, signal.reason);
    assert(error.mayHaveTakenEffect);
  },
);

virtualTest("dropDatabase() and history.enable() admit their first write", async (client, _, store) => {
  store.intercept = forbidAfter(0, "deleteRange");
  assert((await assertRejects(() => client.dropDatabase("shop"), ForbiddenError)).mayHaveTakenEffect);
  let hasWritten = false;
  store.intercept = ({ type }) => {
    if (hasWritten) return errorResponse("forbidden");
    hasWritten = type === "SubmitRequest";
  };
  assert((await assertRejects(() => client.history.enable(), ForbiddenError)).mayHaveTakenEffect);
});

virtualTest("repeating a dropDatabase() that stopped partway finishes the work", async (client, _, store) => {
  const shop = client.database("shop");
  await shop.atomic().set("k", 1).enqueue("mail", 1).commit();
  const countJobs = async () => (await shop.queue("mail").stats()).ready;
  store.intercept = forbidAfter(0, "deleteRange");
  await assertRejects(() => client.dropDatabase("shop"), ForbiddenError);
  store.intercept = undefined;
  assertEquals(await countJobs(), 1);
  await client.dropDatabase("shop");
  assertEquals(await countJobs(), 0);
});

Deno.test("the JSON API keeps the code, unless that itself denies an effect", () => {
  const describe = (error: unknown) => {
    const { status, body } = errorReply(error);
    const { code, outcome } = JSON.parse(
      typeof body === "string" ? body : new TextDecoder().decode(body as Uint8Array),
    );
    return `${status} ${code} ${outcome}`;
  };
  const errors = [
    new QuotaExceededError("full"),
    new ForbiddenError("denied"),
    new NoLeaderError("no leader"),
  ];
  assertEquals(errors.map(describe), [
    "413 quotaExceeded not_done",
    "403 forbidden not_done",
    "503 notDone not_done",
  ]);
  assertEquals(errors.map((error) => describe(asPartlyDone(error, "a write"))), [
    "413 quotaExceeded unknown",
    "403 forbidden unknown",
    "504 outcomeUnknown unknown",
  ]);
});

Deno.test(named("import, revert and lease revoke deny an effect only if their first write fails"), {
  ignore: !isAllowed,
}, async () => {
  await using cluster = new StoreCluster();
  await using client = await connect(cluster.addresses);
  const { revision } = await client.history.enable();
  for (let n = 0; n < 3; n++) {
    const { timeMs, elapsedMs } = cluster;
    const entry = {
      index: ++cluster.index,
      digest: 1,
      timeMs,
      elapsedMs,
      principal: { name: "shop", isAdmin: false },
    };
    cluster.machine.apply(encodeCommand("grantLease", { ttlMs: 600_000 }), entry);
  }
  const lines = Array.from({ length: 1_001 }, (_, n) => `{"key":"k${n}","value":"v"}\n`).join("");
  const io = { stream: () => ReadableStream.from([new TextEncoder().encode(lines)]) };
  const commands = [
    ["atomic", "import", "-"],
    ["atomic", "revert", "--prefix", "k", "--to", `${revision}`, "--yes"],
    ["revokeLease", "lease", "revoke", "--owner", "shop", "--yes"],
  ] as const;
  for (const [write, ...words] of commands) {
    for (const writeCount of [0, 1]) {
      const forbid = forbidAfter(writeCount, write);
      cluster.intercept = (request) => {
        if (request.type === "MembersRequest") {
          return NO_MEMBERS;
        }
        // A revert asks how much space is left, and carries on without a response.
        return request.type === "StatusRequest" ? errorResponse("forbidden") : forbid(request);
      };
      const { err } = await runWith(io, ...words, "--json", "--server", cluster.addresses[0]!);
      const { code, outcome } = JSON.parse(err.trim().split("\n").at(-1)!);
      assertEquals(
        [code, outcome],
        ["forbidden", writeCount === 0 ? "not_done" : "unknown"],
        `${words}: ${err}`,
      );
    }
  }
});
