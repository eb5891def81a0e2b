/** Runs examples/refunds on virtual time, and its program on a real node. */
import { fileURLToPath } from "node:url";
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { placeOrder, settleOrders } from "../../examples/refunds/refunds.ts";
import { type Client, NonRetryableError } from "../../src/client/mod.ts";
import { runInDeno } from "../support/api/kv_clients.ts";
import { VirtualHost, virtualTest } from "../support/client/virtual_store.ts";
import { withCluster } from "../support/processes/cluster.ts";
import { testOnProcesses } from "../support/registration.ts";

const EXAMPLE = fileURLToPath(new URL("../../examples/refunds/refunds.ts", import.meta.url));
const QUIET = { onError() {} };

const readId = async (client: Client, order: string) =>
  (await client.getOutcomes([`orders/${order}`]))[0]!.id;

/** Starts to settle orders, and returns the list of those that it refunds. */
function recordRefunds(client: Client): string[] {
  const refunded: string[] = [];
  void settleOrders(client, (order) => refunded.push(order), QUIET);
  return refunded;
}

/** Starts to ship orders, and returns the list of those that it ships. The others fail for good. */
function recordShipments(client: Client, isInStock: (order: string) => boolean): string[] {
  const shipped: string[] = [];
  void client.queue<string>("orders").listen((order) => {
    if (!isInStock(order)) throw new NonRetryableError("out of stock");
    shipped.push(order);
  }, QUIET);
  return shipped;
}

virtualTest("only an order that fails or is cancelled is refunded, once", async (client, _, store) => {
  const orders = ["cancelled", "failed", "shipped"];
  for (const order of orders) assert(await placeOrder(client, order));
  await client.queue("orders").cancel(await readId(client, "cancelled"));
  const [shipped, refunded] = [
    recordShipments(client, (order) => order === "shipped"),
    recordRefunds(client),
  ];
  await store.pass(1_000);
  for (const order of orders) assertEquals(await placeOrder(client, order), false);
  assertEquals([shipped, refunded], [["shipped"], ["cancelled", "failed"]]);
  assertEquals(await client.queue("orders").retryAll(), 0);
});

for (const retrySucceeds of [true, false]) {
  const name = `an order is either shipped or refunded, whenever a retry ${
    retrySucceeds ? "ships it" : "fails again"
  }`;
  virtualTest(name, async (client, _, store) => {
    // The settlements' link is slow, so that a whole retry fits between any two of their requests.
    const settler = Object.assign(new VirtualHost(store), { requestDelayMs: 20, responseDelayMs: 20 });
    const [orders, settlements] = [client.queue("orders"), client.queue("settlements")];
    const inStock = new Set<string>();
    const [shipped, refunded] = [
      recordShipments(client, (order) => inStock.has(order)),
      recordRefunds(settler.client),
    ];
    const placed = [];
    for (let delayMs = 0; delayMs <= 300; delayMs += 15) {
      const order = `${delayMs}`;
      placed.push(order);
      await placeOrder(client, order);
      const { id } = await client.waitForOutcome(`orders/${order}`);
      await store.pass(delayMs);
      // The pause keeps the retried job pending for a while.
      await orders.pause({ forMs: 20 });
      if (retrySucceeds) inStock.add(order);
      await orders.retry(id);
      await store.pass(400);
      // The operator tries once more, and a settlement that was put off becomes due.
      inStock.add(order);
      await orders.retry(id);
      for await (const { id } of settlements.list("delayed")) await settlements.retry(id);
      await store.pass(400);
    }
    assertEquals([...shipped, ...refunded].sort(), placed.sort());
    assert(shipped.length > 0 && refunded.length > 0, "the retry must both win and lose the race");
    assertEquals((await settlements.stats()).completed, placed.length);
  });
}

virtualTest("a settlement puts itself off while the order is pending", async (client, _, store) => {
  const [settlements, refunded] = [client.queue("settlements"), recordRefunds(client)];
  await placeOrder(client, "a");
  const [settlement] = await Array.fromAsync(settlements.list("delayed"));
  const skipWait = () => settlements.retry(settlement!.id).then(() => store.pass(1_000));
  await skipWait();
  assertEquals([refunded, (await settlements.get(settlement!.id))?.waitsFor], [[], { reason: "delay" }]);
  assert(await client.queue("orders").cancel(await readId(client, "a")));
  await skipWait();
  assertEquals(refunded, ["a"]);
});

virtualTest("an imported pending outcome has no job, and is not refunded", async (client, _, store) => {
  await client.put("orders/a", JSON.stringify({ state: "pending", id: "f".repeat(20) }));
  await client.queue("settlements").enqueue("a");
  const refunded = recordRefunds(client);
  await store.pass(1_000);
  assertEquals([refunded, (await client.queue("settlements").stats()).delayed], [[], 1]);
});

virtualTest("a settlement fails if the outcome is gone", async (client, _, store) => {
  await placeOrder(client, "a");
  await client.queue("orders").purge();
  await client.delete("orders/a");
  const refunded = recordRefunds(client);
  await store.pass(1_000);
  const [failed] = await Array.fromAsync(client.queue("settlements").list("failed"));
  assertStringIncludes(`${failed?.error}`, "order a has no outcome");
  assertEquals(refunded, []);
});

virtualTest("a refund outlasts two crashes and a payment service's outage", async (client, _, store) => {
  recordShipments(client, () => false);
  await placeOrder(client, "a");
  for (let crash = 0; crash < 2; crash++) {
    const host = new VirtualHost(store);
    await new Promise((resolve) => settleOrders(host.client, () => resolve(host.partitioned = true), QUIET));
  }
  const endMs = store.events.nowMs + 120_000;
  await new Promise((resolve) => {
    const refund = () =>
      store.events.nowMs < endMs ? Promise.reject(new Error("unavailable")) : resolve(true);
    void settleOrders(client, refund, QUIET);
  });
  await store.pass(1_000);
  assertEquals((await client.queue("settlements").stats()).completed, 1);
});

testOnProcesses("the program refunds an order, and exits", async () => {
  await withCluster({ nodeCount: 1 }, async ({ servers }) => {
    const output = await runInDeno(EXAMPLE, servers.map(({ host, port }) => `${host}:${port}`).join());
    assertStringIncludes(output, "refunded order");
  });
});

Deno.test("the guide shows the example's own code", () => {
  const guide = Deno.readTextFileSync(new URL("../../docs/guides/jobs.md", import.meta.url));
  const unindent = (text: string) => text.replaceAll(/^ +/gm, "");
  for (const pattern of [/^const \{ ok \} = [^`]+/m, /^export function settleOrders[^]+?^\}/m]) {
    const excerpt = pattern.exec(guide)?.[0] ?? `no ${pattern}`;
    assertStringIncludes(unindent(Deno.readTextFileSync(EXAMPLE)), unindent(excerpt));
  }
});
