/** What healthy clients get while vanished watchers hold all the memory that events may use. */
import { assertEquals } from "@std/assert";
import { connect } from "../../src/client/mod.ts";
import { readChanges } from "../support/api/api_cluster.ts";
import { EtcdClient } from "../support/api/etcd_client.ts";
import { HttpCluster } from "../support/api/http_node.ts";
import { holdEventMemory } from "../support/listeners.ts";
import { testOnLoopback } from "../support/loopback.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";

testOnLoopback("on every API, only large events wait for the memory of vanished watchers", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  const share = cluster.capacities[0]!.responses.share();
  await using client = await connect({ servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS });
  using etcd = new EtcdClient(`http://127.0.0.1:${cluster.address(1).httpPort}`);
  const db = client.database("etcd");
  const { version } = await db.put("start", "");
  // The watches start in the past, so that all these changes are pending together.
  await db.put("large", "x".repeat(60_000));
  for (let count = 0; count < 5; count++) await db.put("small", "x".repeat(4_096));
  for (let count = 0; count < 5; count++) await db.put("mixed", "x".repeat(count < 4 ? 2_000 : 60_000));

  const watchOnEveryApi = (key: string, count: number) => [
    (async () => {
      let seenCount = 0;
      for await (const _ of db.watch({ keys: [key] }, { after: version })) if (++seenCount === count) break;
    })(),
    cluster.fetch(1, `/v1/watch/${key}?db=etcd&after=${version}`).then((events) =>
      readChanges(events, count)
    ),
    (async () => {
      const stream = etcd.open("watch");
      stream.send({ create_request: { key: btoa(key), start_revision: 1 } });
      let seenCount = 0;
      for await (const { events = [] } of stream.responses) if ((seenCount += events.length) === count) break;
    })(),
  ];
  // While there are only a few vanished watchers, an event of medium size overtakes.
  await db.put("medium", "x".repeat(20_000));
  const few = holdEventMemory(share, 0.3);
  await Promise.all(watchOnEveryApi("medium", 1));
  few.close();

  const vanished = holdEventMemory(share);
  let largeCount = 0;
  const large = [...watchOnEveryApi("large", 1), ...watchOnEveryApi("mixed", 5)]
    .map((watch) => watch.then(() => largeCount++));
  await Promise.all(watchOnEveryApi("small", 5));
  assertEquals((await db.get("large"))?.value.length, 60_000);
  assertEquals((await cluster.get(1, "/v1/kv/large?db=etcd")).status, 200);
  // A watcher that held memory while it waits would be evicted as stalled.
  await eventually("the waiting watchers to hold nothing", WAIT_TIMEOUT_MS, () => share.accounts.size === 0);
  assertEquals([largeCount, share.events.hasWaiters], [0, true]);
  vanished.close();
  await Promise.all(large);
});
