/** Runs the circuit breaker of the application guide through outages, on virtual time. */
import { assert, assertEquals } from "@std/assert";
import GUIDE from "../../../docs/guides/applications.md" with { type: "text" };
import { errorResponse } from "../../support/client/fake_server.ts";
import { type VirtualHost, type VirtualStore, virtualTest } from "../../support/client/virtual_store.ts";

const NO_MEMBERS = {
  type: "MembersResponse",
  index: 1,
  term: 1,
  leader: 1,
  members: [],
  hasAddresses: true,
  clusterId: "",
  clusterUid: "",
} as const;

async function startSite(host: VirtualHost, store: VirtualStore) {
  const source = /export (function createBreaker[^]*?)```/.exec(GUIDE)![1]! +
    /const breaker = createBreaker[^`]*/.exec(GUIDE)![0];
  const lines: string[] = [];
  const globals = {
    client: host.client,
    setTimeout: (run: () => void, delayMs: number) => host.after(delayMs, run),
    console: { error: (line: string) => lines.push(line) },
  };
  const cluster = { hasLeader: true };
  store.intercept = ({ type }) => {
    if (!cluster.hasLeader) return errorResponse("noLeader");
    return type === "MembersRequest" ? NO_MEMBERS : undefined;
  };
  await host.client.put("banner", "Sale");
  const run = new Function(...Object.keys(globals), `${source}; return getBanner;`);
  const getBanner: () => Promise<string> = run(...Object.values(globals));
  return { cluster, lines, getBanner };
}

for (const outage of ["frozen", "without a quorum"]) {
  virtualTest(`a site falls back within 5 s if the cluster is ${outage}`, async (client, host, store) => {
    const { cluster, lines, getBanner } = await startSite(host, store);
    const setDown = (isDown: boolean) =>
      outage === "frozen" ? store.isDown = isDown : cluster.hasLeader = !isDown;
    await store.pass(20); // the worst moment: a probe has just succeeded
    setDown(true);
    const downMs = host.now();
    await store.pass(3_000);
    assertEquals(await getBanner(), "Welcome");
    assert(host.now() - downMs <= 5_000, "a waiting request is released");
    await store.pass(30_000);
    const startMs = host.now();
    assertEquals([await getBanner(), host.now() - startMs, lines.length], ["Welcome", 0, 1]);
    setDown(false);
    await store.pass(3_000);
    assertEquals(await getBanner(), "Sale");
    await client.close();
    await store.pass(1_000);
    assertEquals([host.timers.size, lines.length], [0, 1]);
  });
}

virtualTest("a failover of three seconds makes no request fall back", async (_, host, store) => {
  const { cluster, getBanner } = await startSite(host, store);
  const requests = [];
  for (let elapsedMs = 0; elapsedMs < 5_000; elapsedMs += 250) {
    cluster.hasLeader = elapsedMs >= 3_000;
    requests.push(getBanner());
    await store.pass(250);
  }
  assertEquals(new Set(await Promise.all(requests)), new Set(["Sale"]));
});
