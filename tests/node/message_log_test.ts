/** Which peer messages a running node logs. */
import { assertEquals, assertGreater } from "@std/assert";
import { InProcessCluster } from "../support/in_process_cluster.ts";
import { testOnLoopback } from "../support/loopback.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";

const HEARTBEAT = { text: /heartbeat in term/ };

testOnLoopback("log_messages logs heartbeats, which the classroom lesson is about", async () => {
  await using cluster = new InProcessCluster(2, { settings: "log_messages = true" });
  await cluster.startAll();
  await eventually("a heartbeat", WAIT_TIMEOUT_MS, () => cluster.log.count(HEARTBEAT) > 0);
});

testOnLoopback("--server-msgs logs one-shot connections, and no heartbeats", async () => {
  await using cluster = new InProcessCluster(2, { settings: "linger_ms = 0" });
  const [node] = await cluster.startAll({ serverMsgs: true });
  await using client = await node!.client();
  await client.put("k", "v", { timeoutMs: WAIT_TIMEOUT_MS });
  // The leader confirms a linearizable read with a round of heartbeats.
  await client.get("k", { timeoutMs: WAIT_TIMEOUT_MS });
  assertEquals(cluster.log.count(HEARTBEAT), 0);
  assertGreater(cluster.log.count({ event: "one_shot_connection" }), 0);
});
