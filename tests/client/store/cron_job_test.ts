/** The cron recipe in outages, on virtual time. `tests/end_to_end/packaging/recipes_test.ts` runs it on real nodes. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { getEventListeners } from "node:events";
import { Cron } from "croner";
import { runCron, type Schedule } from "../../../src/recipes/cron.ts";
import { runSchedule } from "../../../src/recipes/cron_scheduler.ts";
import { pause, QuotaExceededError } from "../../../src/client/mod.ts";
import { errorResponse } from "../../support/client/fake_server.ts";
import { VirtualHost, virtualTest } from "../../support/client/virtual_store.ts";

const HOUR_MS = 3_600_000;

/** Starts a schedule with a run every 10 s. The host's clock starts at the Unix epoch. */
function startSchedule(
  host: VirtualHost,
  graceMs?: number,
  pattern = "*/10 * * * * *",
  options?: Partial<Schedule>,
) {
  const controller = new AbortController();
  const errors: Error[] = [];
  const running = runSchedule(host.client, {
    name: "report",
    pattern,
    timeZone: "UTC",
    graceMs,
    signal: controller.signal,
    onError: (error: Error) => errors.push(error),
    ...options,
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
  assertEquals(getEventListeners(client.signal, "abort").length, 0);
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

const [EARLY, LATE] = ["10 * * * * *", "20 * * * * *"];
const toTime = (seconds: number) => new Date(seconds * 1_000).toISOString();

/** Runs a pattern until the virtual time `seconds`. Resolves to all runs so far, and to the missed ranges. */
async function runUntil(host: VirtualHost, seconds: number, pattern: string, graceMs?: number) {
  const { stop, errors } = startSchedule(host, graceMs, pattern);
  await pause(host, seconds * 1_000 - host.now());
  const missed = errors.map(({ message }) => message.match(/\S+Z/g)?.map((time) => Date.parse(time) / 1_000));
  return { runs: await stop(), missed };
}

for (const graceMs of [undefined, HOUR_MS]) {
  virtualTest(`a rollback repeats no period, and reports its run (graceMs: ${graceMs})`, async (_, host) => {
    await runUntil(host, 30, EARLY, graceMs);
    await runUntil(host, 90, LATE, graceMs);
    assertEquals(await runUntil(host, 135, EARLY, graceMs), { runs: [10, 80, 130], missed: [[70, 70]] });
  });

  virtualTest(`a rollback catches up after the last punctual run (graceMs: ${graceMs})`, async (_, host) => {
    await runUntil(host, 30, EARLY, graceMs);
    await runUntil(host, 135, LATE, graceMs);
    assertEquals(await runUntil(host, 136, EARLY, graceMs), { runs: [10, 80, 130], missed: [[70, 70]] });
  });
}

virtualTest("a restart that makes two patterns late loses neither's run", async (_, host, store) => {
  await Promise.all([runUntil(host, 30, EARLY), runUntil(host, 30, LATE)]);
  await store.pass(51_000);
  await runUntil(host, 82, LATE);
  assertEquals(await runUntil(host, 83, EARLY), { runs: [10, 20, 80, 70], missed: [] });
});

virtualTest("a restart loses no run to a frequent pattern that is back first", async (_, host, store) => {
  const frequent = "*/15 * * * * *";
  await Promise.all([runUntil(host, 61, EARLY), runUntil(host, 61, frequent)]);
  await store.pass(19_000);
  await runUntil(host, 95, frequent);
  assertEquals((await runUntil(host, 96, EARLY)).runs.slice(-3), [75, 90, 70]);
});

virtualTest("a run that an outage has delayed is not punctual", async (_, host, store) => {
  await runUntil(host, 30, EARLY);
  const running = runUntil(host, 115, LATE);
  await store.pass(45_000);
  store.intercept = ({ type }) => type === "SubmitRequest" ? errorResponse("forbidden") : undefined;
  await store.pass(25_000);
  store.intercept = undefined;
  await running;
  assertEquals((await runUntil(host, 116, EARLY)).runs, [10, 80, 70]);
});

virtualTest("a pattern that is slow to reconnect after a restart loses nothing", async (_, host, store) => {
  const frequent = "*/15 * * * * *";
  await Promise.all([runUntil(host, 20, EARLY), runUntil(host, 20, frequent)]);
  await store.pass(60_000);
  const slow = new VirtualHost(store);
  slow.partitioned = true;
  const running = runUntil(slow, 120, EARLY);
  await runUntil(host, 95, frequent);
  slow.partitioned = false;
  assertEquals((await running).runs, [10, 15, 75, 90, 70]);
});

for (const [when, fromMs] of [["before it has reached the cluster", 0], ["while it runs", 1_000]] as const) {
  virtualTest(`a process that is cut off ${when} loses no run to another pattern`, async (_, host, store) => {
    const slow = new VirtualHost(store);
    const running = runUntil(slow, 50, EARLY);
    if (fromMs > 0) await store.pass(fromMs);
    slow.partitioned = true;
    await runUntil(host, 25, LATE);
    slow.partitioned = false;
    assertEquals((await running).runs, [20, 10]);
  });
}

virtualTest(
  "a process finishes catching up while another pattern runs punctually",
  async (_, host, store) => {
    await runUntil(host, 1, EARLY);
    await store.pass(198_000);
    const slow = new VirtualHost(store);
    slow.requestDelayMs = 300;
    const [{ runs }] = await Promise.all([runUntil(slow, 220, EARLY, HOUR_MS), runUntil(host, 210, LATE)]);
    assertEquals(runs.toSorted((a, b) => a - b), [10, 70, 130, 190, 200]);
  },
);

virtualTest("no pattern repeats the runs that 0.1.0 has recorded", async (client, host, store) => {
  for (const pattern of [EARLY, LATE]) await client.put(`cron/report/since/UTC ${pattern}`, toTime(0));
  await client.put("cron/report/last", toTime(80));
  await store.pass(135_000);
  await runUntil(host, 136, EARLY, HOUR_MS);
  assertEquals(await runUntil(host, 145, LATE, HOUR_MS), { runs: [130, 140], missed: [] });
});

for (const [outcome, runs] of [["enqueued", []], ["missed", [70]]] as const) {
  virtualTest(`a rollback understands a run that 0.2.0 has ${outcome}`, async (client, host, store) => {
    const [since, last] = [toTime(0), toTime(80)];
    const patterns = [
      { timeZone: "UTC", pattern: EARLY, since, upTo: toTime(10) },
      {
        timeZone: "UTC",
        pattern: LATE,
        since,
        upTo: last,
        ...outcome === "missed" && { missed: [last, last] },
      },
    ];
    await client.atomic().set(`cron/report/since/UTC ${EARLY}`, since).set("cron/report/last", last)
      .set("cron/report/patterns", { last, floor: "", patterns }).commit();
    await store.pass(90_000);
    assertEquals((await runUntil(host, 91, EARLY)).runs, [...runs]);
  });
}

virtualTest("each run's job has the schedule's options", async (client, host, store) => {
  const deduplication = { id: "run", until: "finished" } as const;
  const options = { tenant: "t", group: "a", priority: 3, backoffScheduleMs: [], deduplication };
  const { stop, errors } = startSchedule(host, undefined, undefined, options);
  await store.pass(35_000);
  assertEquals([await stop(), errors], [[10], []]);
  const jobs: unknown[] = [];
  void client.queue("report").listen((_, job) =>
    jobs.push([job.tenant, job.group, job.priority, job.isLastAttempt])
  );
  await store.pass(100);
  assertEquals(jobs, [["t", "a", 3, true]]);
  await client.close();
});

virtualTest("runCron rejects an invalid job option at its start", async (client) => {
  const schedule = { name: "a", pattern: "* * * * *", timeZone: "UTC", signal: AbortSignal.abort() };
  const { message } = await assertRejects(() => runCron(client, { ...schedule, priority: 0.5 }), Error);
  assertMatch(message, /^cron a: .*priority.*0\.5/);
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
