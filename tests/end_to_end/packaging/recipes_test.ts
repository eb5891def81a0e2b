import { assertEquals, assertStringIncludes } from "@std/assert";
import GUIDE from "../../../docs/guides/recipes.md" with { type: "text" };
import { watchConfig } from "../../../examples/recipes/config_watcher.ts";
import { runCron } from "../../../examples/recipes/cron_job.ts";
import { authenticate, logIn, logOut } from "../../../examples/recipes/login_sessions.ts";
import { admit } from "../../../examples/recipes/rate_limiter.ts";
import { submit, work } from "../../../examples/recipes/work_queue.ts";
import { connect } from "../../../mod.ts";
import { startTestCluster } from "../../../testing.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { ROOT, tidyTest } from "../../support/source_files.ts";

const PATIENT = { timeoutMs: WAIT_TIMEOUT_MS };

tidyTest("the guide shows every recipe", () => {
  const folder = new URL("examples/recipes/", ROOT);
  for (const { name } of Deno.readDirSync(folder)) {
    const source = Deno.readTextFileSync(new URL(name, folder));
    assertStringIncludes(
      GUIDE,
      source.slice(source.indexOf("\n\n"), source.indexOf("\nif (import.meta.main")),
    );
  }
});

testOnProcesses("the config watcher misses no change when the leader is killed", async () => {
  await using cluster = await startTestCluster({ nodes: 3 });
  const leader = await cluster.leader();
  // List the leader first, so that it serves the watch.
  const { servers } = cluster;
  await using client = await connect(
    [...servers.slice(leader - 1), ...servers.slice(0, leader - 1)],
    PATIENT,
  );
  await client.put("config/a", 1);
  await using configs = watchConfig(client, "config/");
  assertEquals((await configs.next()).value, { "config/a": 1 });
  const next = configs.next();
  await cluster.kill(leader);
  await client.put("config/b", 2);
  await client.delete("config/a");
  assertEquals((await next).value, { "config/a": 1, "config/b": 2 });
  assertEquals((await configs.next()).value, { "config/b": 2 });
});

testOnProcesses("the cron job outlives the Raft leader and its own, and repeats no period", async () => {
  await using cluster = await startTestCluster({ nodes: 3 });
  const runs: { stop: AbortController; period: number }[] = [];
  const stops = [new AbortController(), new AbortController()];
  const finished = Promise.all(
    stops.map(async (stop) =>
      runCron(await cluster.connect(PATIENT), 20, (period) => runs.push({ stop, period }), stop.signal)
    ),
  );
  const waitForRun = (index: number) => eventually("a run", WAIT_TIMEOUT_MS, () => runs[index]);
  await waitForRun(0);
  await cluster.kill(await cluster.leader());
  const { stop } = await waitForRun(runs.length + 2);
  stop.abort();
  (await waitForRun(runs.length + 2)).stop.abort();
  assertEquals(await finished, [undefined, undefined]);
  assertEquals(new Set(runs.map(({ period }) => period)).size, runs.length);
});

testOnProcesses(
  "the rate limiter admits exactly 50 of 100 concurrent requests, even if the leader is killed",
  async () => {
    await using cluster = await startTestCluster({ nodes: 3 });
    const clients = await Promise.all(Array.from({ length: 10 }, () => cluster.connect(PATIENT)));
    for (const user of ["healthy", "failover"]) {
      const leader = await cluster.leader();
      // Without a quorum the requests cannot commit, so all of them are in flight when the leader dies.
      if (user === "failover") await cluster.partition([1], [2], [3]);
      const requests = clients.flatMap((client) =>
        Array.from({ length: 10 }, () => admit(client, user, 50, 3_600_000))
      );
      if (user === "failover") await cluster.kill(leader);
      await cluster.heal();
      assertEquals((await Promise.all(requests)).filter(Boolean).length, 50);
      assertEquals((await clients[0]?.get(`rate/${user}`))?.json(), 100);
    }
  },
);

testOnProcesses("the work queue handles every message when the leader is killed", async () => {
  await using cluster = await startTestCluster({ nodes: 3 });
  const client = await cluster.connect(PATIENT);
  await Promise.all(Array.from({ length: 30 }, (_, id) => submit(client, { id: `${id}`, to: "ada" })));
  const leader = await cluster.leader();
  const sent = new Set<string>();
  const stop = new AbortController();
  const workers = [client, await cluster.connect(PATIENT)].map((worker) =>
    work(worker, async ({ id }) => {
      if (sent.add(id).size >= 10) await cluster.kill(leader);
    }, stop.signal)
  );
  await eventually("every mail", WAIT_TIMEOUT_MS, () => sent.size === 30);
  stop.abort();
  await Promise.all(workers);
});

testOnProcesses("a login session outlives the leader, but not a logout", async () => {
  await using cluster = await startTestCluster({ nodes: 3 });
  const client = await cluster.connect(PATIENT);
  const id = await logIn(client, "ada", 600_000);
  await cluster.kill(await cluster.leader());
  assertEquals(await authenticate(client, id), "ada");
  await Promise.all([authenticate(client, id, 3_600_000), logOut(client, id)]);
  assertEquals(await authenticate(client, id), undefined);
});
