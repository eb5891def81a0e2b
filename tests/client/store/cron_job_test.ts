/** The cron recipe in outages, on virtual time. `tests/end_to_end/packaging/recipes_test.ts` runs it on real nodes. */
import { assert, assertEquals, assertMatch, assertObjectMatch, assertRejects } from "@std/assert";
import { getEventListeners } from "node:events";
import { Cron } from "croner";
import { runCron, type Schedule } from "../../../src/recipes/cron.ts";
import { runSchedule } from "../../../src/recipes/cron_scheduler.ts";
import { type Client, pause, QuotaExceededError } from "../../../src/client/mod.ts";
import { errorResponse } from "../../support/client/fake_server.ts";
import { VirtualHost, virtualTest } from "../../support/client/virtual_store.ts";

const HOUR_MS = 3_600_000;

/** Starts a schedule with a run every 10 s. The host's clock starts at the Unix epoch. */
function startSchedule(
  host: VirtualHost,
  graceMs?: number,
  pattern = "*/10 * * * * *",
  options?: Partial<Schedule>,
  client = host.client,
) {
  const controller = new AbortController();
  const errors: Error[] = [];
  const running = runSchedule(
    client,
    {
      name: "report",
      pattern,
      timeZone: "UTC",
      graceMs,
      signal: controller.signal,
      onError: (error: Error) => errors.push(error),
      ...options,
    },
    { now: host.now, sleep: (ms, signal) => pause(host, ms, signal) },
  );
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
  await Promise.all(patterns.map((pattern) => deploy(pattern)));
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

  virtualTest(`a rollback to a later time repeats no period (graceMs: ${graceMs})`, async (_, host) => {
    await runUntil(host, 30, LATE, graceMs);
    await runUntil(host, 90, EARLY, graceMs);
    assertEquals(await runUntil(host, 91, LATE, graceMs), { runs: [20, 70], missed: [[80, 80]] });
    assertEquals(await runUntil(host, 145, LATE, graceMs), { runs: [20, 70, 140], missed: [] });
  });

  virtualTest(`a rollback before the first run costs none (graceMs: ${graceMs})`, async (_, host) => {
    await runUntil(host, 30, EARLY, graceMs);
    await runUntil(host, 75, LATE, graceMs);
    assertEquals(await runUntil(host, 76, EARLY, graceMs), { runs: [10, 70], missed: [] });
  });
}

virtualTest("a restart that makes two patterns late loses neither's run", async (_, host, store) => {
  await Promise.all([runUntil(host, 30, EARLY), runUntil(host, 30, LATE)]);
  await store.pass(51_000);
  await runUntil(host, 82, LATE);
  assertEquals(await runUntil(host, 83, EARLY), { runs: [10, 20, 80, 70], missed: [] });
});

const FREQUENT = "*/15 * * * * *";

virtualTest("a restart loses no run to a frequent pattern that catches up first", async (_, host, store) => {
  await Promise.all([runUntil(host, 61, EARLY), runUntil(host, 61, FREQUENT)]);
  await store.pass(19_000);
  await runUntil(host, 85, FREQUENT);
  assertEquals((await runUntil(host, 86, EARLY)).runs.slice(-2), [75, 70]);
});

virtualTest("a run records its client's patterns, even if an outage delays it", async (_, host, store) => {
  await runUntil(host, 30, EARLY);
  const running = runUntil(host, 115, LATE);
  await store.pass(45_000);
  store.intercept = ({ type }) => type === "SubmitRequest" ? errorResponse("forbidden") : undefined;
  await store.pass(25_000);
  store.intercept = undefined;
  await running;
  assertEquals(await runUntil(host, 116, EARLY), { runs: [10, 80], missed: [[70, 70]] });
});

for (const [wasReplaced, runs] of [[false, [75, 90, 70]], [true, [75, 90]]] as const) {
  virtualTest(
    `a pattern that starts slowly is ${wasReplaced ? "still" : "not"} replaced`,
    async (_, host, store) => {
      await Promise.all([runUntil(host, wasReplaced ? 12 : 61, EARLY), runUntil(host, 61, FREQUENT)]);
      await store.pass(19_000);
      // Its first read fails, and it then sleeps through a run of the other pattern in its client.
      const clock = { now: host.now, sleep: () => store.pass(15_000) };
      const schedule = { name: "report", pattern: EARLY, timeZone: "UTC", onError() {} };
      store.intercept = () => errorResponse("forbidden");
      void runSchedule(host.client, schedule, clock);
      await store.pass(100);
      store.intercept = undefined;
      assertEquals((await runUntil(host, 100, FREQUENT)).runs.slice(5), [...runs]);
      await host.client.close();
    },
  );
}

virtualTest("a run that arrives late does not replace a later run's pattern", async (_, host, store) => {
  const slow = new VirtualHost(store);
  const running = runUntil(slow, 50, EARLY);
  await store.pass(1_000);
  slow.partitioned = true;
  await runUntil(host, 25, LATE);
  slow.partitioned = false;
  await running;
  await store.pass(35_000);
  assertEquals(await runUntil(host, 86, LATE), { runs: [20, 10, 80], missed: [] });
});

virtualTest("a time that two clients share records the patterns of both", async (_, host, store) => {
  const patterns = ["10,30 * * * * *", "10,40 * * * * *"];
  await Promise.all(patterns.map((pattern) => runUntil(new VirtualHost(store), 15, pattern)));
  await store.pass(30_000);
  for (const [at, pattern] of patterns.entries()) await runUntil(host, 46 + at, pattern);
  assertEquals((await runUntil(host, 48, EARLY)).runs, [10, 30, 40]);
});

virtualTest("a replica that starts takes no run from one that is cut off", async (_, host, store) => {
  await runUntil(host, 30, LATE);
  const slow = new VirtualHost(store);
  const running = runUntil(slow, 110, EARLY);
  await store.pass(1_000);
  slow.partitioned = true;
  await store.pass(44_000);
  await runUntil(host, 76, EARLY);
  slow.partitioned = false;
  assertEquals((await running).runs, [20, 70]);
});

virtualTest("a run that a replaced pattern gave up is still another pattern's", async (_, host, store) => {
  await runUntil(host, 15, EARLY);
  const slow = new VirtualHost(store);
  const running = runUntil(slow, 170, "10,20 * * * * *", HOUR_MS);
  await store.pass(10_000);
  slow.partitioned = true;
  await store.pass(50_000);
  await runUntil(host, 135, EARLY);
  slow.partitioned = false;
  assertEquals((await running).runs, [10, 20, 130, 70, 80, 140]);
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
  "a process finishes catching up while another client records a run",
  async (_, host, store) => {
    await runUntil(host, 1, EARLY);
    await store.pass(198_000);
    const slow = new VirtualHost(store);
    slow.requestDelayMs = 300;
    const [{ runs }] = await Promise.all([runUntil(slow, 220, EARLY, HOUR_MS), runUntil(host, 210, LATE)]);
    assertEquals(runs.toSorted((a, b) => a - b), [10, 70, 130, 190, 200]);
  },
);

/** Stores a schedule's keys as earlier releases do. Both patterns were deployed at time 0. */
async function storeOldState(
  client: Client,
  last: number,
  state?: { floor?: string; patterns: object[]; deployment?: object | null },
) {
  for (const pattern of [EARLY, LATE]) await client.put(`cron/report/since/UTC ${pattern}`, toTime(0));
  await client.put("cron/report/last", toTime(last));
  if (state === undefined) return;
  const patterns = state.patterns.map((each) => ({ timeZone: "UTC", since: toTime(0), ...each }));
  await client.put("cron/report/patterns", { ...state, last: toTime(last), patterns });
}

for (const state of [undefined, { floor: toTime(80), patterns: [] }]) {
  const how = state ? "as a later release's floor" : "itself";
  virtualTest(`no pattern repeats the runs that 0.1.0 has recorded, ${how}`, async (client, host, store) => {
    await storeOldState(client, 80, state);
    await store.pass(135_000);
    await runUntil(host, 136, EARLY, HOUR_MS);
    assertEquals(await runUntil(host, 145, LATE, HOUR_MS), { runs: [130, 140], missed: [] });
  });
}

for (const [outcome, runs] of [["enqueued", []], ["missed", [70]]] as const) {
  virtualTest(`a rollback understands a run that 0.2.0 has ${outcome}`, async (client, host, store) => {
    const upTo = toTime(80);
    const late = { pattern: LATE, upTo, ...outcome === "missed" && { missed: [upTo, upTo] } };
    await storeOldState(client, 80, { floor: "", patterns: [{ pattern: EARLY, upTo: toTime(10) }, late] });
    await store.pass(90_000);
    assertEquals((await runUntil(host, 91, EARLY)).runs, [...runs]);
  });
}

virtualTest("patterns that 0.3.0 ran side by side both catch up", async (client, host, store) => {
  const patterns = [
    { pattern: EARLY, upTo: toTime(10), punctual: toTime(10) },
    { pattern: LATE, upTo: toTime(20), punctual: "", outage: ["", toTime(25)] },
  ];
  await storeOldState(client, 20, { floor: "", patterns });
  await store.pass(85_000);
  await runUntil(host, 86, LATE);
  assertEquals(await runUntil(host, 87, EARLY), { runs: [80, 70], missed: [] });
});

virtualTest("a pattern that has not run on 0.3.0 yet catches up", async (client, host, store) => {
  await storeOldState(client, 10, { floor: "", patterns: [{ pattern: EARLY, upTo: toTime(10) }] });
  await store.pass(85_000);
  await runUntil(host, 86, EARLY);
  assertEquals((await runUntil(host, 87, LATE)).runs, [70, 80]);
});

virtualTest("a pattern that comes with the upgrade replaces 0.3.0's", async (client, host, store) => {
  await storeOldState(client, 10, { floor: "", patterns: [{ pattern: EARLY, upTo: toTime(10) }] });
  for (const seconds of [15, 75]) {
    await store.pass(seconds * 1_000 - host.now());
    await runUntil(host, seconds + 1, "12 * * * * *");
  }
  assertEquals(await runUntil(host, 77, EARLY), { runs: [72], missed: [[70, 70]] });
});

for (const [recorded, runs] of [[null, [80, 70]], [[EARLY, LATE], [80, 70]], [[LATE], [80]]] as const) {
  virtualTest(`0.4.0's record decides what catches up: ${recorded}`, async (client, host, store) => {
    const patternIds = recorded?.map((pattern) => `UTC ${pattern}`);
    const patterns = [{ pattern: EARLY, upTo: toTime(10) }, { pattern: LATE, upTo: toTime(20) }];
    await storeOldState(client, 20, { patterns, deployment: recorded && { dueAt: toTime(20), patternIds } });
    await store.pass(85_000);
    await runUntil(host, 86, LATE);
    assertEquals((await runUntil(host, 87, EARLY)).runs, [...runs]);
  });
}

virtualTest("the keys keep the form that a process of 0.5.0 reads", async (client, host) => {
  await runUntil(host, 15, EARLY);
  const [last, state] = await client.getMany(["cron/report/last", "cron/report/patterns"]);
  assertObjectMatch(
    { ...state?.json<object>(), key: last?.text },
    {
      key: toTime(10),
      last: toTime(10),
      patterns: [{ timeZone: "UTC", pattern: EARLY, since: toTime(0), upTo: toTime(10) }],
      deployment: { all: [{ patternIds: [`UTC ${EARLY}`], seenAt: toTime(10) }] },
    },
  );
});

virtualTest("schedules with a name each fill one queue for their tenants", async (client, host, store) => {
  const schedules = ["north", "south"].map((tenant) =>
    startSchedule(host, undefined, undefined, { name: `report-${tenant}`, queue: "report", tenant })
  );
  await store.pass(25_000);
  for (const { stop, errors } of schedules) assertEquals([await stop(), errors], [[10, 10, 20, 20], []]);
  assertEquals((await client.queue("report").tenant("south").stats()).ready, 2);
});

for (const option of ["tenant", "group", "queue"]) {
  virtualTest(
    `a client refuses a second ${option} under one name, while the first runs`,
    async (client, host) => {
      const start = (name: string, handle = client) =>
        startSchedule(host, undefined, LATE, { [option]: name }, handle);
      const first = start("north");
      const { message } = await assertRejects(() => start("south\u202e").running, Error);
      assertMatch(
        message,
        new RegExp(`${option} "south\\\\xe2.*${option} "north"; give each its own name.*queue option`),
      );
      const others = [start("north"), start("south", client.database("other"))];
      for (const { controller } of [first, ...others]) controller.abort();
      await Promise.all([first, ...others, start("south")].map(({ stop }) => stop()));
    },
  );

  for (const pattern of [EARLY, "10,50 * * * * *"]) {
    virtualTest(`"${pattern}" reports a run that it loses to another ${option}`, async (_, host, store) => {
      const slow = new VirtualHost(store);
      slow.requestDelayMs = 50;
      const winner = startSchedule(host, undefined, EARLY, { [option]: "north" });
      const loser = startSchedule(slow, undefined, pattern, { [option]: "south" });
      await store.pass(15_000);
      await Promise.all([winner.stop(), loser.stop()]);
      assertEquals([winner.errors.length, loser.errors.length], [0, 1]);
      assertMatch(
        loser.errors.join(),
        /T00:00:10\S+ went to .*"north", not .*"south"; give each its own name/,
      );
    });
  }
}

virtualTest("a redeploy can change a schedule's tenant without a report", async (_, host, store) => {
  for (const tenant of ["north", "south"]) {
    const { stop, errors } = startSchedule(host, undefined, undefined, { tenant });
    await store.pass(12_000);
    await stop();
    assertEquals(errors, []);
  }
});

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
  await assertRejects(() => runCron(client, { ...schedule, queue: "" }), Error, "queue");
  await assertRejects(
    () => runCron(client, { ...schedule, name: "a".repeat(5_000), queue: "a" }),
    Error,
    "key",
  );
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
