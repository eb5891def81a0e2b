/** Runs examples/webhooks on three nodes, through a 429, the loss of a node and an outage. */
import { assert, assertEquals, assertGreaterOrEqual, assertLess, assertObjectMatch } from "@std/assert";
import { configure, publish, work } from "../../examples/webhooks/service.ts";
import { connect } from "../../src/client/mod.ts";
import { HttpCluster } from "../support/api/http_node.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually, sleep, WAIT_TIMEOUT_MS } from "../support/waiting.ts";

const [CUSTOMERS, EVENTS] = [100, 3];

testOnProcesses("the webhook service keeps each customer's order, and isolates its tenants", async () => {
  await using cluster = new HttpCluster(3);
  await cluster.startAll();
  await using client = await connect({ servers: cluster.servers, timeoutMs: 60_000 });
  /** When each event first arrived, in the order of arrival. */
  const arrivalsMs = new Map<string, number>();
  let limitedAtMs: number | undefined;
  await using endpoint = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const event: string = await request.json();
    if (event === "limited/0/0" && limitedAtMs === undefined) {
      limitedAtMs = performance.now();
      return new Response(null, { status: 429, headers: { "retry-after": "2" } });
    }
    if (!arrivalsMs.has(event)) arrivalsMs.set(event, performance.now());
    return new Response();
  });
  const url = `http://127.0.0.1:${endpoint.addr.port}`;
  await configure(client);
  const published = [];
  for (const [tenant, customerCount] of [["busy", CUSTOMERS], ["quiet", 1], ["limited", 1]] as const) {
    for (let number = 0; number < EVENTS * customerCount; number++) {
      const [customer, step] = [number % customerCount, Math.floor(number / customerCount)];
      published.push(publish(client, tenant, `${customer}`, { url, event: `${tenant}/${customer}/${step}` }));
    }
  }
  const keys = await Promise.all(published);

  const stop = new AbortController();
  const working = work(client, stop.signal);
  await eventually("the quiet tenant's events", WAIT_TIMEOUT_MS, () => arrivalsMs.has("quiet/0/2"));
  await cluster.stop((await client.cluster.members()).leader!);
  const outcomes = await Promise.all(
    keys.map((key) => client.waitForOutcome<{ status: number }>(key, { timeoutMs: WAIT_TIMEOUT_MS })),
  );
  stop.abort();
  await working;

  const order = [...arrivalsMs.keys()];
  assertLess(order.indexOf("quiet/0/2"), CUSTOMERS);
  for (const events of Map.groupBy(order, (event) => event.slice(0, -2)).values()) {
    assertEquals(events.map((event) => event.at(-1)), ["0", "1", "2"]);
  }
  assertGreaterOrEqual(arrivalsMs.get("limited/0/0")! - limitedAtMs!, 1_900);
  assert(outcomes.every((outcome) => outcome.state === "completed" && outcome.result?.status === 200));
});

testOnProcesses("an outage neither repeats an accepted event nor ignores a 429", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.startAll();
  await using client = await connect({ servers: cluster.servers });
  const queue = client.queue("webhooks");
  const requested: number[] = [];
  const outage = Promise.withResolvers<void>();
  await using endpoint = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const status: number = await request.json();
    requested.push(status);
    await outage.promise;
    return new Response(null, { status, headers: { "retry-after": "600" } });
  });
  const url = `http://127.0.0.1:${endpoint.addr.port}`;
  const accepted = await publish(client, "a", "0", { url, event: 200 });
  await publish(client, "b", "0", { url, event: 429 });
  const stop = new AbortController();
  const working = work(client, stop.signal);
  await eventually("both requests", WAIT_TIMEOUT_MS, () => requested.length === 2);
  await cluster.stop(1);
  outage.resolve();
  await sleep(3_000); // longer than the service tries to pause the tenant
  await cluster.start(1);

  const outcome = await client.waitForOutcome(accepted, { timeoutMs: WAIT_TIMEOUT_MS });
  assertObjectMatch(outcome, { result: { status: 200, attempt: 1 } });
  const findPutOff = async () => (await Array.fromAsync(queue.list("delayed")))[0];
  const { attempts, time } = await eventually("the event to be put off", WAIT_TIMEOUT_MS, findPutOff);
  assertEquals([attempts, requested.toSorted()], [0, [200, 429]]);
  assertGreaterOrEqual(time!.getTime(), Date.now() + 500_000);
  stop.abort();
  await working;
});

testOnProcesses("a start of the webhook service keeps the limits that an operator has set", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.startAll();
  await using client = await connect({ servers: cluster.servers });
  const queue = client.queue("webhooks");
  await configure(client);
  await queue.configure({ concurrency: 7, tenantMaxJobs: null });
  await configure(client);
  assertObjectMatch(await queue.settings(), { concurrency: 7, tenantConcurrency: 10, tenantMaxJobs: null });
});
