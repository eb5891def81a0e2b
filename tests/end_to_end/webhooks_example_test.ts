/** Runs examples/webhooks on three nodes, through a 429 and the loss of a node. */
import { assert, assertEquals, assertGreaterOrEqual, assertLess } from "@std/assert";
import { configure, publish, work } from "../../examples/webhooks/service.ts";
import { connect } from "../../src/client/mod.ts";
import { HttpCluster } from "../support/api/http_node.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";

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
  const ids = await Promise.all(published);

  const stop = new AbortController();
  const working = work(client, stop.signal);
  await eventually("the quiet tenant's events", WAIT_TIMEOUT_MS, () => arrivalsMs.has("quiet/0/2"));
  await cluster.stop((await client.cluster.members()).leader!);
  await eventually(
    "an empty queue",
    WAIT_TIMEOUT_MS,
    async () => (await client.queue("webhooks").stats()).completed === ids.length,
  );
  stop.abort();
  await working;

  const order = [...arrivalsMs.keys()];
  assertLess(order.indexOf("quiet/0/2"), CUSTOMERS);
  for (const events of Map.groupBy(order, (event) => event.slice(0, -2)).values()) {
    assertEquals(events.map((event) => event.at(-1)), ["0", "1", "2"]);
  }
  assertGreaterOrEqual(arrivalsMs.get("limited/0/0")! - limitedAtMs!, 1_900);
  const records = await client.list<{ status: number }>({ prefix: "deliveries/" }).toArray();
  assert(records.length === ids.length && records.every((record) => record.json().status === 200));

  await endpoint.shutdown();
  const id = await publish(client, "gone", "0", { url, event: "refused" });
  const stopAgain = new AbortController();
  const retrying = work(client, stopAgain.signal);
  await eventually(
    "a record of the refused connection",
    WAIT_TIMEOUT_MS,
    async () => "error" in ((await client.get(`deliveries/gone/${id}`))?.json<object>() ?? {}),
  );
  stopAgain.abort();
  await retrying;
});
