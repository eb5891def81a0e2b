/**
 * What a client does with very many calls. Three nodes on loopback, default settings.
 *
 *     deno run -A bench/bulk_calls.ts
 *
 * @module
 */
import Table from "cli-table3";
import { Connection } from "../src/client/transport/connection.ts";
import { type CallOptions, connect, type DraftyStore } from "../src/client/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { sleep } from "../tests/chaos/waiting.ts";

/** Says for each of its calls whether it got an answer. */
type Work = (store: DraftyStore, cluster: TestCluster) => Promise<boolean[]>;

const PATIENT = { timeoutMs: 20_000 };

function get(store: DraftyStore, options?: CallOptions): Promise<boolean> {
  return store.get("k", options).then(() => true, () => false);
}

const WORKS: Readonly<Record<string, Work>> = {
  "50,000 gets share a signal": (store) => {
    const { signal } = new AbortController();
    return Promise.all(Array.from({ length: 50_000 }, () => get(store, { ...PATIENT, signal })));
  },
  "160,000 gets in one turn": (store) =>
    Promise.all(Array.from({ length: 160_000 }, () => get(store, PATIENT))),
  "4,000 gets over 8 s, all nodes down": async (store, cluster) => {
    await cluster.killAll();
    const calls: Promise<boolean>[] = [];
    for (const sinceMs = performance.now(); calls.length < 4_000;) {
      if (2 * calls.length > performance.now() - sinceMs) await sleep(1);
      else calls.push(get(store));
    }
    return Promise.all(calls);
  },
};

if (import.meta.main) {
  let attempts = 0;
  const { ask } = Connection.prototype;
  Connection.prototype.ask = function (...args) {
    attempts++;
    return ask.apply(this, args);
  };
  const table = new Table({ head: ["", "seconds", "answered", "attempts"], style: { head: [], border: [] } });
  for (const [name, work] of Object.entries(WORKS)) {
    await using cluster = await TestCluster.start();
    await using store = await connect({ servers: cluster.servers });
    await store.put("k", "v");
    attempts = 0;
    const sinceMs = performance.now();
    const answered = (await work(store, cluster)).filter(Boolean).length;
    table.push([name, ((performance.now() - sinceMs) / 1_000).toFixed(1), answered, attempts]);
  }
  console.log(table.toString());
}
