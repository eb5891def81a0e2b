/** Runs the client guide's worker through a shutdown, on virtual time. */
import { assertAlmostEquals, assertEquals } from "@std/assert";
import GUIDE from "../../../docs/guides/client.md" with { type: "text" };
import { VirtualHost, type VirtualStore, virtualTest } from "../../support/client/virtual_store.ts";

/** Starts the worker as a process of its own. Its `fetch` never settles, and ignores its signal. */
function startWorker(store: VirtualStore) {
  const [, example] = /\/\/ worker\.mjs\nimport .*\n([^]*?)```/.exec(GUIDE)!;
  const host = new VirtualHost(store);
  const listeners = new Map<string, () => void>();
  const fetches: { url: string; signal: AbortSignal }[] = [];
  const globals = {
    createClient: () => host.client,
    process: { env: {}, on: listeners.set.bind(listeners), exit() {} },
    fetch: (url: string, { signal }: { signal: AbortSignal }) =>
      new Promise(() => fetches.push({ url, signal })),
  };
  const run = new Function(...Object.keys(globals), `return (async () => { ${example} })()`);
  const exited: Promise<void> = run(...Object.values(globals));
  return { host, fetches, exited, terminate: listeners.get("SIGTERM")! };
}

virtualTest(
  "the worker starts before the cluster, and returns its job 7 s after SIGTERM",
  async (client, host, store) => {
    const reports = client.queue<{ url: string }>("reports");
    await reports.enqueue({ url: "running" });
    store.isDown = true;
    const worker = startWorker(store);
    await store.pass(20_000);
    store.isDown = false;
    await store.pass(3_000);
    const startMs = host.now();
    worker.terminate();
    await reports.enqueue({ url: "later" });
    await store.pass(6_900);
    assertEquals(worker.fetches.map(({ url, signal }) => [url, signal.aborted]), [["running", false]]);
    await worker.exited;
    assertAlmostEquals(host.now() - startMs, 7_000, 50);
    assertEquals(worker.fetches[0]?.signal.aborted, true);
    assertEquals(
      await Array.fromAsync(reports.list("ready"), ({ message, attempts }) => [message.url, attempts]),
      [
        ["running", 0],
        ["later", 0],
      ],
    );
  },
);

virtualTest(
  "the worker exits within the 10 s of docker stop, even in an outage",
  async (client, host, store) => {
    await client.queue("reports").enqueue({ url: "running" });
    const worker = startWorker(store);
    await store.pass(100);
    store.isDown = true;
    const startMs = host.now();
    worker.terminate();
    await worker.exited;
    assertAlmostEquals(host.now() - startMs, 9_000, 100);
  },
);

virtualTest(
  "closing the worker's client early leaves its job claimed, as a crash would",
  async (client, _, store) => {
    const reports = client.queue("reports");
    await reports.enqueue({ url: "running" });
    const worker = startWorker(store);
    await store.pass(100);
    await worker.host.client.close();
    assertEquals(worker.fetches[0]?.signal.aborted, true);
    await worker.exited;
    const next = startWorker(store);
    await store.pass(5_000);
    assertEquals([(await reports.stats()).claimed, next.fetches.length], [1, 0]);
    await store.pass(10_000);
    assertEquals(next.fetches.length, 1);
  },
);
