/** The cron recipe in outages, on virtual time. `tests/end_to_end/packaging/recipes_test.ts` runs it on real nodes. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { getEventListeners } from "node:events";
import { Cron } from "croner";
import { runCron } from "../../../src/recipes/cron.ts";
import { runSchedule } from "../../../src/recipes/cron_scheduler.ts";
import { pause, QuotaExceededError } from "../../../src/client/mod.ts";
import { errorResponse } from "../../support/client/fake_server.ts";
import { VirtualHost, virtualTest } from "../../support/client/virtual_store.ts";

const HOUR_MS = 3_600_000;

/** Starts a schedule with a run every 10 s. The host's clock starts at the Unix epoch. */
function startSchedule(host: VirtualHost, graceMs?: number, pattern = "*/10 * * * * *") {
  const controller = new AbortController();
  const errors: Error[] = [];
  const running = runSchedule(host.client, {
    name: "report",
    pattern,
    timeZone: "UTC",
    graceMs,
    signal: controller.signal,
    onError: (error: Error) => errors.push(error),
  }, { now: host.now, sleep: (ms, signal) => pause(host, ms, signal) });
  /** Resolves to the due times of the jobs, in seconds and in the queue's order. */
  const stop = async () => {
    controller.abort();
    await running;
    const jobs = host.client.queue<{ dueAt: string }>("report").list("ready");
    return await Array.fromAsync(jobs, ({ message }) => Date.parse(message.dueAt) / 1_000);
  };
  return { errors, stop, running, controller };
}

virtualTest(
  "an outage is reported while it lasts, and its runs follow it in order",
  async (_, host, store) => {
    const { errors, stop } = startSchedule(host, 3_600_000);
    await store.pass(15_000);
    store.isDown = true;
    await store.pass(20_000);
    assertMatch(errors.join(), /could not schedule/);
    await store.pass(15_000);
    store.isDown = false;
    await store.pass(25_000);
    assertEquals(await stop(), [10, 20, 30, 40, 50, 60, 70]);
  },
);

virtualTest("the runs that an outage makes too late are reported once", async (_, host, store) => {
  const { errors, stop } = startSchedule(host, 20_000);
  await store.pass(15_000);
  store.isDown = true;
  await store.pass(47_000);
  store.isDown = false;
  await store.pass(13_000);
  assertEquals(await stop(), [10, 50, 60, 70]);
  const missed = errors.filter(({ cause }) => cause === undefined);
  assertMatch(missed.join("\n"), /^.*missed the runs from \S+T00:00:20\S+ to \S+T00:00:4\S+$/);
});

virtualTest("a run whose response is lost in an outage is not repeated", async (_, host, store) => {
  const { stop } = startSchedule(host, 60_000);
  await store.pass(5_000);
  store.onRequest = () => store.isDown = true;
  await store.pass(20_000);
  assertEquals(store.machine.reportQueues().queues[0]?.ready, 1);
  store.onRequest = undefined;
  store.isDown = false;
  await store.pass(20_000);
  assertEquals(await stop(), [10, 20, 30, 40]);
});

virtualTest("a schedule that starts in a full store reports it, and catches up", async (_, host, store) => {
  store.intercept = ({ type }) =>
    type === "SubmitRequest" ? errorResponse("quotaExceeded", { reason: "storeFull" }) : undefined;
  const { errors, stop } = startSchedule(host, 60_000);
  await store.pass(25_000);
  assertEquals(errors.length, 5, "one attempt every 6 s");
  assert(errors.every(({ cause }) => cause instanceof QuotaExceededError));
  store.intercept = undefined;
  await store.pass(10_000);
  assertEquals(await stop(), [10, 20, 30]);
});

virtualTest("an abort or close() ends a schedule at once, whatever it is doing", async (_, __, store) => {
  /** Each of these brings a schedule that has just been started into its phase. */
  const phases: Record<string, (host: VirtualHost) => unknown> = {
    "reading": () => {},
    "sleeping": () => store.pass(100),
    "writing": async (host) => {
      await store.pass(100);
      await new Promise((resolve) => store.onRequest = () => resolve(host.partitioned = true));
    },
    "pausing after a failure": async () => {
      store.intercept = () => errorResponse("forbidden");
      await store.pass(100);
    },
  };
  for (const [phase, reach] of Object.entries(phases)) {
    for (const ending of ["abort", "close"]) {
      const host = new VirtualHost(store);
      const { errors, running, controller } = startSchedule(host, 60_000);
      await reach(host);
      const errorCount = errors.length;
      const endMs = host.now();
      if (ending === "abort") controller.abort();
      else await host.client.close();
      await running;
      assertEquals([host.now(), errors.length], [endMs, errorCount], `${ending} while ${phase}`);
      for (const signal of [controller.signal, host.client.signal]) {
        assertEquals(getEventListeners(signal, "abort").length, 0, `${ending} while ${phase}`);
      }
      await host.client.close();
      assertEquals(host.timers.size, 0, `${ending} while ${phase}`);
      store.intercept = store.onRequest = undefined;
      await new VirtualHost(store).client.deleteRange({ prefix: "cron/" });
    }
  }
});

virtualTest("schedules add no listener to their client, and end if it is closed", async (client, host) => {
  const schedules = [startSchedule(host, 60_000), startSchedule(host, 60_000)];
  await startSchedule(host, 60_000).stop(); // must not affect the other two
  assertEquals(getEventListeners(client.signal, "abort").length, 0); // Node 20 warns above ten
  await client.close();
  schedules.push(startSchedule(host, 60_000));
  await Promise.all(schedules.map(({ running }) => running));
  assertEquals(schedules.flatMap(({ errors }) => errors), []);
});

/** Returns the UTC times of the runs in Berlin during four hours, on a clock that jumps instead of sleeping. */
async function listRuns({ client }: VirtualHost, pattern: string, start: string): Promise<string> {
  const controller = new AbortController();
  const { signal } = controller;
  const name = `${start} ${pattern}`;
  const errors: Error[] = [];
  let nowMs = Date.parse(start);
  const sleep = (durationMs: number) => {
    nowMs += durationMs;
    if (nowMs >= Date.parse(start) + 4 * HOUR_MS) controller.abort();
    return Promise.resolve();
  };
  const onError = (error: Error) => errors.push(error);
  const schedule = { name, pattern, timeZone: "Europe/Berlin", signal, onError };
  await runSchedule(client, schedule, { now: () => nowMs, sleep });
  assertEquals(errors, []);
  const jobs = client.queue<{ dueAt: string }>(name).list("ready");
  return (await Array.fromAsync(jobs, ({ message }) => message.dueAt.slice(11, 16))).join(" ");
}

virtualTest("the nights on which the clocks change have the runs that the guide lists", async (_, host) => {
  // Both changes are at 01:00 UTC. In March, that is 03:00 in Berlin. In October, it is the second 02:00.
  const expected = {
    "30 2 * * *": ["01:00", "00:30"],
    "15,45 2,14 * * *": ["01:00", "00:15 00:45"],
    "30 1-3 * * *": ["00:30 01:00 01:30", "23:30 00:30 02:30"],
    "0 */2 * * *": ["02:00", "00:00 01:00 03:00"],
    "30 * * * *": ["23:30 00:30 01:30 02:30", "23:30 00:30 01:30 02:30"],
  };
  for (const [pattern, runs] of Object.entries(expected)) {
    const march = await listRuns(host, pattern, "2031-03-29T23:10:00Z");
    const october = await listRuns(host, pattern, "2031-10-25T23:10:00Z");
    assertEquals([march, october], runs, pattern);
  }
});

virtualTest("a start in the repeated hour enqueues no past run", async (_, host) => {
  assertEquals(await listRuns(host, "30 * * * *", "2031-10-26T01:05:00Z"), "01:30 02:30 03:30 04:30");
});

virtualTest(
  "by default, the latest missed run is enqueued, and the others are reported",
  async (_, host, store) => {
    const pattern = "0 */2 * * * *";
    const first = startSchedule(host, undefined, pattern);
    await store.pass(1_000);
    await first.stop();
    await store.pass(450_000);
    const schedules = [startSchedule(host, undefined, pattern), startSchedule(host, undefined, pattern)];
    await store.pass(1_000);
    for (const { stop } of schedules) assertEquals(await stop(), [360]);
    assertMatch(
      schedules.flatMap(({ errors }) => errors).join(),
      /^[^,]*from \S+T00:02:00\S+ to \S+T00:04:00\S+$/,
    );
  },
);

virtualTest("patterns under one name keep their runs, and share a common time", async (_, host, store) => {
  /** Runs each pattern briefly, one after the other. */
  const deploy = async (...patterns: string[]) => {
    let runs: number[] = [];
    for (const pattern of patterns) {
      const { stop } = startSchedule(host, undefined, pattern);
      await store.pass(100);
      runs = await stop();
    }
    return runs;
  };
  const patterns = ["10,30 * * * * *", "10 * * * * *", "5 * * * * *", "5,30 * * * * *"];
  await deploy(...patterns);
  await store.pass(40_000);
  // The first pattern misses second 10, which the second one then enqueues.
  assertEquals(await deploy(...patterns), [30, 10, 5]);
});

virtualTest("a process of 0.1.0 and a current one enqueue each run once", async (client, host, store) => {
  const time = (seconds: number) => new Date(seconds * 1_000).toISOString();
  /** The transaction of 0.1.0, for a process that read the key `last` just before. */
  const enqueueAsOld = async (seconds: number) => {
    const last = await client.get("cron/report/last");
    if (last !== undefined && last.text >= time(seconds)) return;
    await client.atomic().check("cron/report/last", last?.version ?? null).set(
      "cron/report/last",
      time(seconds),
    )
      .enqueue("report", { dueAt: time(seconds) }).commit();
  };
  await client.put("cron/report/since/UTC */10 * * * * *", time(0));
  await enqueueAsOld(10);
  const { stop, errors } = startSchedule(host);
  await store.pass(25_000);
  await enqueueAsOld(20); // too late
  await enqueueAsOld(30); // its clock is ahead
  await store.pass(20_000);
  assertEquals([await stop(), errors], [[10, 20, 30, 40], []]);
});

virtualTest("runCron refuses a croner before 11.1", async (client) => {
  const describe = Object.getOwnPropertyDescriptor(Cron.prototype, "describe")!;
  Reflect.deleteProperty(Cron.prototype, "describe");
  try {
    const schedule = { name: "a", pattern: "* * * * *", timeZone: "UTC", signal: AbortSignal.abort() };
    await assertRejects(() => runCron(client, schedule), Error, "needs croner 11.1");
  } finally {
    Object.defineProperty(Cron.prototype, "describe", describe);
  }
});

virtualTest("runCron rejects a misspelled option", async (_, host) => {
  const schedule = {
    name: "a",
    pattern: "* * * * *",
    timeZone: "UTC",
    grace: 1,
    signal: AbortSignal.abort(),
  };
  await assertRejects(() => runCron(host.client, schedule), Error, 'runCron(): unknown option "grace"');
});
