/** What calls do when their signal is aborted, and what the library's own signals say, on virtual time. */
import { assert, assertEquals, assertInstanceOf, assertRejects, assertStrictEquals } from "@std/assert";
import {
  ClaimLostError,
  type Client,
  ClientClosedError,
  ClientError,
  ForbiddenError,
} from "../../../src/client/mod.ts";
import { errorResponse } from "../../support/client/fake_server.ts";
import { VirtualHost, type VirtualStore, virtualTest } from "../../support/client/virtual_store.ts";

const hang = () => new Promise(() => {});

/** Starts a job that never finishes. */
async function startJob(client: Client, queue: string) {
  await client.queue(queue).enqueue("job");
  const started = Promise.withResolvers<AbortSignal>();
  const listening = client.queue(queue).listen((_, job) => (started.resolve(job.signal), hang()));
  return { signal: await started.promise, listening };
}

/** Each way to get a signal that closing the client aborts. */
const SIGNALS: Record<string, (client: Client) => AbortSignal | Promise<AbortSignal>> = {
  "client": (client) => client.signal,
  "database": (client) => client.database().signal,
  "job": async (client) => (await startJob(client, "closed")).signal,
  "lease": async (client) => (await client.lease()).signal,
  "lock": async (client) => (await client.lock("lock")).signal,
};

/** Starts a write with `signal`, and returns once it is applied. Its response takes another 900 ms. */
async function applyWrite(store: VirtualStore, key: string, signal: AbortSignal) {
  const { client: observer } = new VirtualHost(store);
  const { client: writer } = Object.assign(new VirtualHost(store), { responseDelayMs: 900 });
  const rejection = assertRejects(() => writer.put(key, "applied", { signal }));
  while (await observer.get(key) === undefined);
  return { rejection };
}

virtualTest("no abort reason of the library denies a write that was applied", async (_, __, store) => {
  for (const [name, getSignal] of Object.entries(SIGNALS)) {
    const host = new VirtualHost(store);
    const signal = await getSignal(host.client);
    const { rejection } = await applyWrite(store, name, signal);
    await host.client.close();
    const error = await rejection;
    assertStrictEquals(error, signal.reason, name);
    assert(!(error instanceof ClientError) || error.mayHaveTakenEffect, `${name}: ${error}`);
    await assertRejects(() => host.client.get(name), ClientClosedError);
    assertEquals(host.warnings, [], name);
  }

  // A consumer also aborts its jobs when the cluster rejects a renewal.
  const worker = new VirtualHost(store);
  const { signal, listening } = await startJob(worker.client, "forbidden");
  await store.pass(3_000); // until shortly before the renewal
  const { rejection } = await applyWrite(store, "forbidden", signal);
  store.intercept = () => errorResponse("forbidden");
  const cause = await assertRejects(() => listening, ForbiddenError);
  const error = await rejection;
  assertInstanceOf(error, ClaimLostError);
  assertStrictEquals(error.cause, cause);
});

virtualTest(
  "elect() prints nothing if its function throws a closed client's reason",
  async (_, __, store) => {
    for (const name of ["client", "job"]) {
      const { client, warnings } = new VirtualHost(store);
      const signal = await SIGNALS[name]!(client);
      await client.elect(name, async () => {
        await client.close();
        signal.throwIfAborted();
      });
      assertEquals(warnings, [], name);
    }
  },
);

/** Calls `use` for each item of a finite listing. */
type Listing = (signal: AbortSignal, use: () => Promise<void>) => Promise<unknown>;

function forEachItem(open: (signal: AbortSignal) => AsyncIterable<unknown>): Listing {
  return async (signal, use) => {
    for await (const _ of open(signal)) await use();
  };
}

virtualTest("an aborted listing rejects before its next item, if it has one", async (client, _, store) => {
  const COUNT = 3;
  const edits = client.database("edits");
  await edits.history.enable();
  for (let i = 0; i < COUNT; i++) {
    await client.atomic().set(`${i}`, "").enqueue("jobs", i).commit();
    await edits.put(["edited"], i);
  }
  const age = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 };
  const page = { type: "QueryResponse", ...age, results: Array(COUNT).fill(Uint8Array.of(1)) } as const;
  const respondWith = (...more: boolean[]) =>
    store.intercept = () => ReadableStream.from(more.map((more) => ({ ...page, more })));
  const listings: Record<string, Listing> = {
    "list": forEachItem((signal) => client.list({}, { signal })),
    "paged list": forEachItem((signal) => client.list({}, { signal, pageSize: 1 })),
    "consistent list": forEachItem((signal) => client.list({}, { signal, consistent: true })),
    "queue.list": forEachItem((signal) => client.queue("jobs").list("ready", { signal })),
    "history.changes": forEachItem((signal) => edits.history.changes(["edited"], { signal })),
    "admin.backup": (signal, use) => {
      respondWith(false);
      return client.admin.backup(use, { signal });
    },
    "queryStream": forEachItem((signal) => {
      respondWith(true, true, false);
      return client.stateMachine.queryStream("query", { signal });
    }),
  };
  for (const [name, list] of Object.entries(listings)) {
    for (let abortAt = 1; abortAt <= COUNT; abortAt++) {
      const stop = new AbortController();
      let count = 0;
      const listing = list(stop.signal, async () => {
        await store.pass(10); // the remaining items arrive in memory
        if (++count === abortAt) stop.abort();
      });
      if (abortAt === COUNT) await listing;
      else assertStrictEquals(await listing.catch((error) => error), stop.signal.reason, name);
      assertEquals(count, abortAt, name);
      store.intercept = undefined;
    }
  }
});
