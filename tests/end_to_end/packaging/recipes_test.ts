import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import GUIDE from "../../../docs/guides/recipes.md" with { type: "text" };
import { watchConfig } from "../../../examples/recipes/config_watcher.ts";
import { runCron, type Schedule } from "../../../src/recipes/cron.ts";
import { serve } from "../../../examples/recipes/graceful_shutdown.ts";
import { createSessions } from "../../../examples/recipes/login_sessions.ts";
import { admit } from "../../../examples/recipes/rate_limiter.ts";
import { discover, register } from "../../../src/recipes/discovery.ts";
import { submit, work } from "../../../examples/recipes/work_queue.ts";
import { QuotaExceededError } from "../../../src/client/mod.ts";
import { type Client, connect, createClient } from "../../../mod.ts";
import { startTestCluster } from "../../../testing.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { readCodeBlocks } from "../../support/processes/sandbox.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { ROOT, tidyTest } from "../../support/source_files.ts";

const PATIENT = { timeoutMs: WAIT_TIMEOUT_MS };

/** The guides teach these subjects with examples of their own. */
const LINKED_RECIPES = ["graceful_shutdown.ts", "work_queue.ts"];

tidyTest("the guide shows every recipe, or links to it", () => {
  const folder = new URL("examples/recipes/", ROOT);
  for (const { name } of Deno.readDirSync(folder)) {
    const source = Deno.readTextFileSync(new URL(name, folder));
    const body = source.slice(source.indexOf("\n\n"), source.indexOf("\nif (import.meta.main"));
    assertStringIncludes(GUIDE, LINKED_RECIPES.includes(name) ? `examples/recipes/${name})` : body);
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

testOnProcesses("a service registers and deregisters while the leader is killed", async () => {
  await using cluster = await startTestCluster({ nodes: 3 });
  const client = await cluster.connect(PATIENT);
  await using instances = discover(client, "api/");
  assertEquals((await instances.next()).value, []);
  await cluster.kill(await cluster.leader());
  const stop = new AbortController();
  const running = register(client, {
    key: "api/1",
    value: "up",
    ttlMs: 600_000,
    signal: stop.signal,
    log() {},
  });
  assertEquals((await instances.next()).value, ["up"]);
  stop.abort();
  await running;
  assertEquals((await instances.next()).value, []);
});

const EACH_SECOND = { pattern: "* * * * * *", timeZone: "UTC" };

function waitFor(what: string, condition: () => boolean | Promise<boolean>) {
  return eventually(what, WAIT_TIMEOUT_MS, condition);
}

testOnProcesses(
  "two cron schedules outlive the leader, a redeploy and jobs that throw, and repeat no run",
  async () => {
    await using cluster = await startTestCluster({ nodes: 3 });
    const client = await cluster.connect(PATIENT);
    const clients = [client, await cluster.connect(PATIENT)];
    /** The due time of each job, by schedule and id. */
    const runs = { a: new Map<string, string>(), b: new Map<string, string>() };
    for (const [name, jobs] of Object.entries(runs)) {
      void client.queue<{ dueAt: string }>(name).listen(({ dueAt }, { id }) => {
        jobs.set(id, dueAt);
        throw new Error("expected");
      }, { onError() {} });
    }
    // Kathmandu is 5:45 ahead of UTC, so there these minutes start now, and in the host's time zone they would not.
    const minutes = [45, 46, 47, 48, 49].map((offset) => (new Date().getUTCMinutes() + offset) % 60);
    for (const schedule of [EACH_SECOND, { pattern: `*/2 ${minutes} * * * *`, timeZone: "Asia/Kathmandu" }]) {
      const stop = new AbortController();
      const running = clients.flatMap((each) =>
        ["a", "b"].map((name) => runCron(each, { name, ...schedule, signal: stop.signal, onError() {} }))
      );
      if (schedule === EACH_SECOND) await cluster.kill(await cluster.leader());
      const since = new Date().toISOString();
      await waitFor(
        "a run of both",
        () => [...runs.a.values()].some((dueAt) => dueAt > since && [...runs.b.values()].includes(dueAt)),
      );
      stop.abort();
      await Promise.all(running);
    }
    for (const jobs of Object.values(runs)) {
      assertEquals(new Set(jobs.values()).size, jobs.size);
    }
    // For each schedule, its last run, its progress and its two patterns.
    assertEquals(await client.count({ prefix: "cron/" }), 8);
  },
);

testOnProcesses("the guide's schedule per tenant gives each tenant its runs", async () => {
  await using cluster = await startTestCluster({ nodes: 1 });
  const client = await cluster.connect(PATIENT);
  const example = readCodeBlocks("guides/recipes", "Cron jobs", "js")[1]!.replace(
    "30 3 * * *",
    "* * * * * *",
  );
  const running = new Function("client", "runCron", `return (async () => { ${example} })()`)(client, runCron);
  await waitFor("a run for each", async () => (await client.queue("invoices").tenants()).length === 2);
  await client.close();
  await running;
});

testOnProcesses("a cron schedule catches up within its grace period, unless it is new", async () => {
  await using cluster = await startTestCluster({ nodes: 1 });
  const client = await cluster.connect(PATIENT);
  const HOUR_MS = 3_600_000;
  // Hourly runs, of which the latest was half an hour ago.
  const latestMs = Math.floor(Date.now() / 60_000) * 60_000 - HOUR_MS / 2;
  const pattern = `${new Date(latestMs).getUTCMinutes()} * * * *`;
  const hoursAgo = (hours: number) => new Date(latestMs - hours * HOUR_MS).toISOString();
  await client.put(`cron/known/since/UTC ${pattern}`, hoursAgo(100));
  await client.put("cron/known/last", hoursAgo(5));
  await client.put("cron/changed/last", hoursAgo(5));
  await client.put("cron/skewed/last", hoursAgo(-100));
  const errors: string[] = [];
  const deploy = async (graceMs: number, isDone: () => Promise<boolean>) => {
    const stop = new AbortController();
    const onError = ({ message, cause }: Error) => errors.push(`${cause ?? message}`);
    const running = ["known", "known", "new", "changed", "skewed"].map((name) =>
      runCron(client, { name, pattern, timeZone: "UTC", graceMs, signal: stop.signal, onError })
    );
    await waitFor("the schedules to catch up", isDone);
    stop.abort();
    await Promise.all(running);
  };
  const listRuns = (name: string) =>
    Array.fromAsync(client.queue<{ dueAt: string }>(name).list("ready"), ({ message }) => message.dueAt);
  const countSkews = () => errors.filter((error) => error.includes("check the hosts' clocks")).length;
  await deploy(2 * HOUR_MS, async () => countSkews() === 1 && (await listRuns("known")).length >= 2);
  // A longer grace period repeats nothing.
  await deploy(
    48 * HOUR_MS,
    async () => countSkews() === 2 && await client.count({ prefix: "cron/" }) === 10,
  );
  assertEquals(await Promise.all(["known", "new", "changed"].map(listRuns)), [
    [hoursAgo(1), hoursAgo(0)],
    [],
    [],
  ]);
  const missed = errors.filter((error) => error.includes("missed"));
  assertEquals(missed.map((error) => error.split(" to ")[0]), [
    `cron known: missed the runs from ${hoursAgo(4)}`,
  ]);
});

testOnProcesses(
  "a cron schedule reports a full queue and an outage, and carries on",
  async () => {
    await using cluster = new HttpCluster(1, "[storage]\nquota_bytes = 300000");
    await cluster.start(1);
    await using client = await connect({ servers: cluster.servers, ...PATIENT });
    const queue = client.queue("report");
    for (const length of [50_000, 2_000, 0]) {
      await assertRejects(async () => {
        for (;;) await queue.enqueue("x".repeat(length));
      }, QuotaExceededError);
    }
    const causes: unknown[] = [];
    const schedule: Schedule = {
      name: "report",
      ...EACH_SECOND,
      graceMs: 900,
      onError: ({ cause }) => cause && causes.push(cause),
    };
    await assertRejects(
      () => runCron(client, { ...schedule, pattern: "0 0 30 2 *" }),
      Error,
      "no future time",
    );
    await assertRejects(() => runCron(client, { ...schedule, timeZone: "Mars" }), Error, "Mars");
    for (const graceMs of [0, 30 * 86_400_000, Infinity, NaN]) {
      const signal = AbortSignal.abort();
      await assertRejects(() => runCron(client, { ...schedule, graceMs, signal }), Error, "graceMs");
    }
    // It reports an outage when a call times out.
    const impatient = createClient({ servers: cluster.servers, timeoutMs: 1_000 });
    const running = runCron(impatient, schedule);
    await waitFor("a report of the full queue", () => causes.at(-1) instanceof QuotaExceededError);
    await cluster.stop(1);
    await waitFor("a report of the outage", () => !(causes.at(-1) instanceof QuotaExceededError));
    await cluster.start(1, { newCluster: false });
    await queue.purge();
    await waitFor("a run", async () => (await queue.stats()).ready > 0);
    await impatient.close();
    await running;
  },
);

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
        Array.from({ length: 10 }, () => admit(client, { name: "api", limit: 50, windowMs: 3_600_000 }, user))
      );
      if (user === "failover") await cluster.kill(leader);
      await cluster.heal();
      assertEquals((await Promise.all(requests)).filter(Boolean).length, 50);
      assertEquals((await clients[0]?.get(`rate/api/3600000/${user}`))?.json(), 100);
    }
  },
);

testOnProcesses("the work queue handles every message when the leader is killed", async () => {
  await using cluster = await startTestCluster({ nodes: 3 });
  const client = await cluster.connect(PATIENT);
  await Promise.all(
    Array.from({ length: 30 }, (_, id) => submit(client, "mail", { id: `${id}`, to: "ada" })),
  );
  const leader = await cluster.leader();
  const sent = new Set<string>();
  const stop = new AbortController();
  const workers = [client, await cluster.connect(PATIENT)].map((worker) =>
    work(worker, "mail", async ({ id }) => {
      if (sent.add(id).size >= 10) await cluster.kill(leader);
    }, stop.signal)
  );
  await eventually("every mail", WAIT_TIMEOUT_MS, () => sent.size === 30);
  stop.abort();
  await Promise.all(workers);
});

testOnProcesses(
  "a service outlives the leader, and finishes its job and resigns if a part fails",
  async () => {
    await using cluster = await startTestCluster({ nodes: 3 });
    const client = await cluster.connect(PATIENT);
    using cleanup = new DisposableStack();
    cleanup.adopt(console.log, (original) => console.log = original);
    // The part that follows the settings does nothing but print their keys.
    console.log = (line) => assert(line !== "config/mailer/broken", "expected");
    const isLeading = async () => await client.lockHolder("mailer") !== undefined;
    const serving = serve([...cluster.servers], "mailer", async () => {
      await client.put("config/mailer/broken", "");
      await waitFor("the service to resign", async () => !await isLeading());
    });
    const failure = assertRejects(() => serving, Error, "expected");
    await waitFor("the service to lead", isLeading);
    await cluster.kill(await cluster.leader());
    await client.queue("mailer").enqueue("ada");
    await failure;
    assertEquals([(await client.queue("mailer").stats()).completed, await isLeading()], [1, false]);
  },
);

testOnProcesses("a login session outlives the leader, but not a logout", async () => {
  await using cluster = await startTestCluster({ nodes: 3 });
  const client = await cluster.connect(PATIENT);
  const id = await createSessions(client, "shop", 600_000).logIn("ada");
  const sessions = createSessions(client, "shop");
  await cluster.kill(await cluster.leader());
  assertEquals(await sessions.authenticate(id), "ada");
  await Promise.all([createSessions(client, "shop", 3_600_000).authenticate(id), sessions.logOut(id)]);
  assertEquals(await sessions.authenticate(id), undefined);
});

testOnProcesses(
  "the other recipes survive a second use, changed arguments and a callback that throws",
  async () => {
    await using cluster = await startTestCluster({ nodes: 1 });
    const client = await cluster.connect(PATIENT);
    for (
      const check of [checkRateLimits, checkSessions, checkWorkQueues, checkConfigs, checkUniqueJobs]
    ) await check(client);
  },
);

async function checkRateLimits(client: Client): Promise<void> {
  const login = { name: "login", limit: 1, windowMs: 86_400_000 };
  const limits = [
    login,
    login,
    { ...login, name: "api" },
    { ...login, windowMs: 60_000 },
    { ...login, limit: 3 },
  ];
  assertEquals(await Array.fromAsync(limits, (limit) => admit(client, limit, "ada")), [
    true,
    false,
    true,
    true,
    true,
  ]);
}

async function checkSessions(client: Client): Promise<void> {
  const id = await createSessions(client, "shop/eu").logIn("ada");
  for (const cookie of [id, `eu/${id}`, "x".repeat(4_000)]) {
    assertEquals(await createSessions(client, "shop").authenticate(cookie), undefined);
  }
  assertEquals(await createSessions(client, "shop/eu", 300_000).authenticate(id), "ada");
  assert((await client.get(`sessions/shop/eu/${id}`))!.ttlMs! <= 300_000, "the shorter TTL applies");
}

/** The first deploy's handler throws, and the second's gets the same mail. */
async function checkWorkQueues(client: Client): Promise<void> {
  for (const queue of ["news", "receipts"]) await submit(client, queue, { id: "1", to: queue });
  const seen: string[] = [];
  for (const queue of ["receipts", "receipts", "news"]) {
    const stop = new AbortController();
    await work(client, queue, ({ to }) => {
      stop.abort();
      if (seen.push(to) === 1) throw "expected";
    }, stop.signal);
  }
  assertEquals(seen, ["receipts", "receipts", "news"]);
}

/** An `onError` that throws makes the caller's loop throw, and leaves other watchers alone. */
async function checkConfigs(client: Client): Promise<void> {
  await using lenient = watchConfig(client, "web/");
  await using strict = watchConfig(client, "mail/", () => {
    throw new Error("expected");
  });
  await Promise.all([lenient.next(), strict.next()]);
  await client.atomic().set("web/size", 1).set("mail/size", new TextEncoder().encode("[1,]")).commit();
  await assertRejects(() => strict.next(), Error, "expected");
  assertEquals((await lenient.next()).value, { "web/size": 1 });
}

async function checkUniqueJobs(client: Client): Promise<void> {
  const source = /^async function enqueueOnce[^]*?^}/m.exec(GUIDE)?.[0];
  const enqueueOnce = new Function("client", `return ${source}`)(client);
  const calls = [["digests", "ada", 600_000], ["invoices", "ada", 600_000], ["digests", "ada", 300_000]];
  assertEquals(await Array.fromAsync(calls, (args) => enqueueOnce(...args)), [true, true, false]);
}
