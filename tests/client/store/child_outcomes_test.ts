/** `job.getOutcomes()`, with the real client and state machine on virtual time. */
import { assertEquals, assertInstanceOf, assertMatch } from "@std/assert";
import { type Client, type Job, RejectedError } from "../../../src/client/mod.ts";
import { virtualTest } from "../../support/client/virtual_store.ts";

const KEY = "reports/acme";
const outcome = (key: string) => ({ outcome: { key, ttlMs: 600_000 } });
const getResult = (outcome: object | undefined) => Reflect.get(outcome!, "result");

/** Enqueues a child with the key `KEY`, and a parent that has retries. */
function startRun(client: Client, month: string) {
  return client.atomic().enqueue("reports", month, outcome(KEY))
    .enqueue("mail", month, { ...outcome(month), after: { keys: [KEY], timeoutMs: 60_000 } }).commit();
}

/** Runs the parents with a handler that returns what `read` does. Returns their errors. */
function runParents(client: Client, read = ({ getOutcomes }: Job) => getOutcomes([KEY])): unknown[] {
  const errors: unknown[] = [];
  void client.queue("mail").listen(async (_, job) => getResult((await read(job))[0]), {
    onError: (error) => errors.push(error),
  });
  return errors;
}

function listReasons(errors: unknown[]): string[] {
  return errors.map((error) => (assertInstanceOf(error, RejectedError), error.reason));
}

virtualTest("a parent whose child's key a later run has taken fails at its first attempt", async (client) => {
  for (const month of ["may", "june"]) await startRun(client, month);
  void client.queue("reports").listen((month) => `${month}.pdf`);
  const errors = runParents(client);
  const [may, june] = [await client.waitForOutcome("may"), await client.waitForOutcome("june")];
  assertMatch(
    may.state === "failed" ? may.error : "",
    /^RejectedError: .* has taken the key "reports\/acme"/,
  );
  assertEquals([getResult(june), listReasons(errors)], ["june.pdf", ["keyTaken"]]);
  await client.close();
});

virtualTest("a parent gets the result of its child's successor, which is a later job", async (client) => {
  await startRun(client, "may");
  void client.queue("reports").listen(async (message, job) => {
    if (message !== "may") return "second draft";
    await client.atomic().enqueue("reports", "again", outcome(KEY)).complete(job).commit();
  });
  runParents(client);
  assertEquals(getResult(await client.waitForOutcome("may")), "second draft");
  await client.close();
});

virtualTest("a parent whose child's result is lost fails at its first attempt", async (client) => {
  await startRun(client, "may");
  void client.queue("reports").listen(() => 1n, { onError() {} });
  const errors = runParents(client);
  assertEquals([(await client.waitForOutcome("may")).state, listReasons(errors)], ["failed", ["resultLost"]]);
  assertEquals((await client.getOutcomes([KEY]))[0]!.state, "completed");
  await client.close();
});

virtualTest("a handler can catch the error, and any other rejection is retried", async (client, _, store) => {
  await startRun(client, "may");
  void client.queue("reports").listen(() => 1n, { onError() {} });
  const errors = runParents(
    client,
    (job) => job.getOutcomes([KEY]).catch(() => job.getOutcomes([job.attempt === 1 ? "missing" : "may"])),
  );
  await store.pass(1_000);
  assertEquals(
    [(await client.waitForOutcome("may")).state, listReasons(errors)],
    ["completed", ["keyNotFound"]],
  );
  await client.close();
});
