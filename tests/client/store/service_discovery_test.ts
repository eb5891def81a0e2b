/** The service discovery recipe, on virtual time. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { discover, register } from "../../../src/recipes/discovery.ts";
import { keepRegistered } from "../../../src/recipes/registration.ts";
import { ForbiddenError, pause } from "../../../src/client/mod.ts";
import { errorResponse } from "../../support/client/fake_server.ts";
import { VirtualHost, type VirtualStore, virtualTest } from "../../support/client/virtual_store.ts";

/** A process that registers itself, and another that follows the registrations. */
async function startService(host: VirtualHost, store: VirtualStore) {
  const controller = new AbortController();
  const seen: string[] = [];
  const lines: string[] = [];
  void (async () => {
    for await (const values of discover(new VirtualHost(store).client, "api/")) seen.push(values.join());
  })();
  await store.pass(100);
  const running = keepRegistered(
    host.client,
    { key: "api/1", value: "up", signal: controller.signal, log: (line) => lines.push(line) },
    { sleep: (ms, signal) => pause(host, ms, signal) },
  );
  await store.pass(100);
  const stop = async () => {
    controller.abort();
    await running;
    await store.pass(100);
  };
  return { seen, lines, running, stop };
}

virtualTest(
  "a registration outlasts an outage without flickering, and a clean stop removes it",
  async (_, host, store) => {
    const { seen, lines, stop } = await startService(host, store);
    store.isDown = true;
    await store.pass(30_000);
    store.isDown = false;
    await store.pass(20_000);
    assertEquals(seen, ["", "up", "up"]);
    assertMatch(lines.map((line) => line.split(" ")[0]).join(), /^registered(,cannot){1,2},registered$/);
    assertMatch(host.warnings.join("\n"), /lease lost/);
    await stop();
    assertEquals(seen.at(-1), "");
  },
);

virtualTest(
  "a process registers again after a partition, a freeze, a revocation or a delete",
  async (_, host, store) => {
    const { seen } = await startService(host, store);
    const { client } = new VirtualHost(store);
    const faults = [
      async () => {
        host.partitioned = true;
        await store.pass(15_000);
        host.partitioned = false;
      },
      async () => {
        host.pause(15_000);
        await store.pass(15_000);
      },
      async () => await client.admin.revokeLease((await client.get("api/1"))!.leaseId!),
      () => client.delete("api/1"),
    ];
    for (const fault of faults) {
      seen.length = 0;
      await fault();
      await store.pass(7_000);
      assertEquals(seen, ["", "up"]);
    }
  },
);

virtualTest("no key disappears, whenever an outage ends", async (_, host, store) => {
  const { seen, stop } = await startService(host, store);
  // Before, around and after the moment at which the client gives its lease up.
  for (let outageMs = 4_000; outageMs <= 13_000; outageMs += 1_500) {
    store.isDown = true;
    await store.pass(outageMs);
    store.isDown = false;
    await store.pass(11_000);
  }
  assertEquals(seen.lastIndexOf(""), 0);
  await stop();
});

for (const ending of ["crashes", "closes its client first"]) {
  virtualTest(`the key of a process that ${ending} stays for up to 10 s`, async (client, host, store) => {
    const { seen, running } = await startService(host, store);
    host.partitioned = ending === "crashes";
    if (!host.partitioned) await client.close().then(() => running);
    await store.pass(8_000);
    assertEquals(seen, ["", "up"]);
    await store.pass(2_000);
    assertEquals(seen, ["", "up", ""]);
  });
}

virtualTest("in an outage, a stop and close() each give up after 3 s", async (client, host, store) => {
  const { seen, stop } = await startService(host, store);
  store.isDown = true;
  await store.pass(2_000);
  for (const step of [stop, () => client.close()]) {
    const startMs = host.now();
    await step();
    assertEquals(Math.round((host.now() - startMs) / 1_000), 3);
  }
  store.isDown = false;
  await store.pass(8_000);
  assertEquals(seen, ["", "up"]);
  await store.pass(5_000);
  assertEquals(seen, ["", "up", ""]);
});

virtualTest("a stop removes the key that a lost lease still holds", async (_, host, store) => {
  const { seen, stop } = await startService(host, store);
  store.isDown = true;
  await store.pass(12_000);
  // The next lease is granted, but the key cannot be moved to it.
  store.intercept = (request) => request.type === "GetRequest" ? errorResponse("noLeader") : undefined;
  store.isDown = false;
  await store.pass(6_000);
  assertEquals([seen.at(-1), (await host.client.admin.leases()).length], ["up", 2]);
  await stop();
  assertEquals(seen.at(-1), "");
});

virtualTest(
  "a registration waits for a full store, and fails on a permanent error",
  async (_, host, store) => {
    let attemptCount = 0;
    store.intercept = ({ type }) => {
      if (type !== "SubmitRequest") return undefined;
      attemptCount++;
      return errorResponse("quotaExceeded");
    };
    const { seen, lines, running } = await startService(host, store);
    await store.pass(10_000);
    assert(attemptCount <= 11, `${attemptCount} attempts`);
    assertEquals(lines.length, 1);
    store.intercept = undefined;
    await store.pass(1_500);
    assertEquals(seen.at(-1), "up");
    store.intercept = ({ type }) => type === "GetRequest" ? errorResponse("forbidden") : undefined;
    await assertRejects(() => running, ForbiddenError);
    await store.pass(100);
    assertEquals(seen.at(-1), "");
  },
);

virtualTest("a process registers again after its session was evicted", async (_, host, store) => {
  const { seen, stop } = await startService(host, store);
  host.partitioned = true;
  await store.pass(22_000);
  // The first write to get through is a retry, so the client cannot simply resend it under a new session.
  store.intercept = ({ type }) => {
    if (type !== "SubmitRequest") return;
    store.intercept = undefined;
    return errorResponse("staleSequence");
  };
  host.partitioned = false;
  await store.pass(7_000);
  assertEquals(seen, ["", "up", "", "up"]);
  await stop();
});

virtualTest("a long outage prints each kind of error once", async (_, host, store) => {
  const { lines, stop } = await startService(host, store);
  for (const code of ["noLeader", "noSpace", "noLeader", "noSpace"] as const) {
    store.intercept = () => ({ ...errorResponse(code), retryAfterMs: 500 });
    await store.pass(20_000);
  }
  store.intercept = undefined;
  await store.pass(7_000);
  assertMatch(lines.map((line) => line.split(" ")[0]).join(), /^registered(,cannot){2,3},registered$/);
  await stop();
});

virtualTest("without a signal, a registration lasts until its client is closed", async (_, host, store) => {
  const running = keepRegistered(
    host.client,
    { key: "api/1", value: "up", log() {} },
    { sleep: (ms, signal) => pause(host, ms, signal) },
  );
  await store.pass(30_000);
  assertEquals((await host.client.get("api/1"))?.text, "up");
  await host.client.close();
  await store.pass(1_000);
  await running;
});

virtualTest("register rejects a misspelled option", async (_, host) => {
  const registration = { key: "api/1", value: "up", ttl: 3_000, signal: AbortSignal.abort() };
  await assertRejects(() => register(host.client, registration), Error, 'register(): unknown option "ttl"');
});
