/** The cron recipe in random histories of deploys, overlapping replicas, crash loops, rollbacks and outages. */
import { assert, assertEquals } from "@std/assert";
import { pause } from "../../../src/client/mod.ts";
import { runSchedule } from "../../../src/recipes/cron_scheduler.ts";
import { VirtualHost, VirtualStore } from "../../support/client/virtual_store.ts";
import fc from "../../support/fast_check.ts";
import { slowTest } from "../../support/slow.ts";

/** The patterns, as seconds of a period of ten. The last one shares a time with two others. */
const PATTERNS = [[2], [4], [7], [2, 7]] as const;
const LONG_GRACE_MS = 3_600_000;

/**
 * Time passes in whole seconds. Runs fall due on the second, and processes start and stop in between, so the
 * history alone decides which were up for a run.
 */
interface Step {
  /** The indexes of the patterns that a new process runs. With none, no process starts. */
  readonly deploy: readonly number[];
  /** Whether the newest process stays up beside it. */
  readonly overlaps: boolean;
  readonly isClusterDown: boolean;
  readonly seconds: number;
  /** Whether the new process starts its patterns a second apart. */
  readonly isStaggered?: boolean;
}

/** A process, which is up for the runs after `from` and up to `to`. */
interface Life {
  readonly patterns: readonly number[];
  readonly from: number;
  to: number;
}

function histories(isClusterDown: fc.Arbitrary<boolean>) {
  const step = fc.record({
    deploy: fc.subarray([...PATTERNS.keys()], { maxLength: 2 }),
    overlaps: fc.boolean(),
    isClusterDown,
    seconds: fc.integer({ min: 1, max: 14 }),
  });
  return fc.array(step, { minLength: 3, maxLength: 9 });
}

function listTimes(pattern: number, after: number, upTo: number): number[] {
  const times = Array.from({ length: Math.max(0, upTo - after) }, (_, at) => after + at + 1);
  return times.filter((time) => PATTERNS[pattern]?.some((second) => second === time % 10));
}

/** Runs a history. Returns its processes, the enqueued runs, and the ranges that were reported as missed. */
async function play(steps: readonly Step[], graceMs: number | undefined) {
  const store = new VirtualStore();
  const pass = (durationMs: number) => store.run(durationMs, () => {});
  const lives: Life[] = [];
  const missed: number[][] = [];
  const up: { life: Life; host: VirtualHost }[] = [];
  const onError = ({ message, cause }: Error) => {
    if (cause === undefined) missed.push(message.match(/\S+Z/g)!.map((time) => Date.parse(time) / 1_000));
  };
  let now = 0;
  await pass(500);
  for (const { deploy, overlaps, isClusterDown, seconds, isStaggered } of steps) {
    store.isDown = isClusterDown;
    for (const { host } of up.splice(0, up.length - Number(overlaps))) void host.client.close();
    if (deploy.length > 0) {
      const host = new VirtualHost(store);
      const life = { patterns: deploy, from: now, to: now };
      const clock = { now: host.now, sleep: (ms: number, signal?: AbortSignal) => pause(host, ms, signal) };
      for (const [at, index] of deploy.entries()) {
        const pattern = `${PATTERNS[index]?.map((second) => `${second}-59/10`)} * * * * *`;
        const schedule = { name: "job", pattern, timeZone: "UTC", graceMs, onError };
        void pause(host, isStaggered ? at * 1_000 : 0).then(() => runSchedule(host.client, schedule, clock));
      }
      lives.push(life);
      up.push({ life, host });
    }
    await pass(seconds * 1_000);
    now += seconds;
    for (const { life } of up) life.to = now;
  }
  for (const { host } of up) void host.client.close();
  store.isDown = false;
  const jobs = new VirtualHost(store).client.queue<{ dueAt: string }>("job").list("ready");
  const runs = Array.fromAsync(jobs, ({ message }) => Date.parse(message.dueAt) / 1_000);
  await pass(200);
  return { lives, missed, runs: (await runs).toSorted((a, b) => a - b) };
}

/**
 * The guide's rules, for a cluster that stays up. Of two replicas, either may enqueue a run, and a late run spares
 * patterns that were deployed with it earlier. So it returns the runs that must be enqueued, and those that may be.
 */
function predict(lives: readonly Life[], graceMs: number | undefined) {
  const must = new Set<number>();
  const may = new Set<number>();
  const lateRuns: { time: number; pattern: number; life: Life; isCertain: boolean }[] = [];
  const listOwnTimes = ({ patterns, from, to }: Life) =>
    patterns.flatMap((each) => listTimes(each, from, to));
  for (const [at, life] of lives.entries()) {
    for (const time of listOwnTimes(life)) must.add(time);
    const earlier = lives.slice(0, at);
    const recordedAt = Math.max(...earlier.flatMap(listOwnTimes).filter((time) => time <= life.from));
    const recorders = earlier.filter((other) => listOwnTimes(other).includes(recordedAt));
    for (const pattern of life.patterns) {
      const runsIt = (other: Life) => other.patterns.includes(pattern);
      const previous = earlier.findLast(runsIt);
      if (previous === undefined) continue;
      const downFrom = Math.max(...earlier.filter(runsIt).map(({ to }) => to));
      const laterRecorders = recordedAt > previous.from ? recorders : [];
      const otherLateRuns = lateRuns.filter((run) =>
        run.time > previous.from && !runsIt(run.life) && !previous.patterns.includes(run.pattern)
      );
      const isSurelyReplaced = (laterRecorders.length > 0 && !laterRecorders.some(runsIt)) ||
        otherLateRuns.some((run) =>
          run.isCertain && run.time > downFrom &&
          !earlier.some((other) => runsIt(other) && other.patterns.includes(run.pattern))
        );
      if (isSurelyReplaced) continue;
      const isCertain = laterRecorders.every(runsIt) && otherLateRuns.length === 0;
      const overdue = listTimes(pattern, downFrom, life.from);
      for (const time of graceMs === undefined ? overdue.slice(-1) : overdue) {
        (isCertain ? must : may).add(time);
        lateRuns.push({ time, pattern, life, isCertain });
      }
    }
  }
  return { must, may };
}

slowTest("a schedule enqueues the runs that the guide's rules predict, and reports the others", async () => {
  const grace = fc.constantFrom(undefined, LONG_GRACE_MS);
  await fc.assert(
    fc.asyncProperty(histories(fc.constant(false)), grace, async (steps, graceMs) => {
      const { lives, runs, missed } = await play(steps, graceMs);
      const { must, may } = predict(lives, graceMs);
      assertEquals(runs, [...must.union(may.intersection(new Set(runs)))].toSorted((a, b) => a - b));
      for (const pattern of PATTERNS.keys()) {
        const own = lives.filter(({ patterns }) => patterns.includes(pattern));
        for (const time of listTimes(pattern, own[0]?.from ?? 0, own.at(-1)?.to ?? 0)) {
          const isReported = missed.some(([first = 0, last = 0]) => first <= time && time <= last);
          assert(runs.includes(time) || isReported, `the run at ${time} s was dropped silently`);
        }
      }
    }),
    { numRuns: 60 },
  );
});

slowTest("outages of the cluster repeat no run, and cost none of a process that outlasts them", async () => {
  const recovery = { deploy: [], overlaps: true, isClusterDown: false, seconds: 30 };
  await fc.assert(
    fc.asyncProperty(histories(fc.boolean()), async (steps) => {
      // Deploy every pattern once, since a new one starts only when a process has reached the cluster.
      const first = { deploy: [...PATTERNS.keys()], overlaps: false, isClusterDown: false, seconds: 1 };
      const { lives, runs } = await play([first, ...steps, recovery], LONG_GRACE_MS);
      assertEquals(runs, [...new Set(runs)]);
      const end = [first, ...steps, recovery].reduce((sum, { seconds }) => sum + seconds, 0);
      for (const { patterns, from } of lives.filter(({ to }) => to === end)) {
        const lost = patterns.flatMap((each) => listTimes(each, from, end)).filter((time) =>
          !runs.includes(time)
        );
        assertEquals(lost, []);
      }
    }),
    { numRuns: 30 },
  );
});

/** The patterns of each day, in the order in which they start. They share no time. */
const DAYS = fc.array(
  fc.tuple(
    fc.shuffledSubarray([0, 1, 2], { minLength: 1, maxLength: 2 }),
    fc.array(fc.boolean(), {
      minLength: 1,
      maxLength: 3,
    }),
  ),
  { minLength: 2, maxLength: 4 },
).map((deploys) =>
  deploys.flatMap(([patterns, flips]) =>
    flips.map((isFlipped) => isFlipped ? patterns.toReversed() : patterns)
  )
);

/**
 * Checks a service that is down whenever a run is due, except perhaps on its first day. A day has ten seconds.
 * `expect` returns whether a pattern's run of last night is enqueued today, or undefined if either is fine.
 */
async function checkNights(
  expect: (pattern: number, today: number[], earlier: number[][]) => boolean | undefined,
) {
  const step = { deploy: [], overlaps: false, isClusterDown: false, isStaggered: true, seconds: 7 };
  const grace = fc.constantFrom(undefined, LONG_GRACE_MS);
  await fc.assert(
    fc.asyncProperty(DAYS, fc.boolean(), grace, async (days, startsEarly, graceMs) => {
      const steps: Step[] = days.flatMap((deploy) => [step, { ...step, deploy, seconds: 3 }]);
      if (startsEarly) steps[0] = { ...step, deploy: days[0]! };
      const { runs } = await play(steps, graceMs);
      for (const [day, today] of days.entries()) {
        for (const pattern of today) {
          const time = day * 10 + PATTERNS[pattern]![0];
          const expected = expect(pattern, today, days.slice(0, day));
          if (expected !== undefined) assertEquals(runs.includes(time), expected, `the run at ${time} s`);
        }
      }
    }),
    { numRuns: 25 },
  );
}

slowTest("patterns that stay deployed catch up, though their service is never up for a run", async () => {
  await checkNights((_, today, earlier) =>
    today.every((pattern) => earlier.at(-1)?.includes(pattern)) ? true : undefined
  );
});

slowTest("a rollback does not catch up after another pattern has run late", async () => {
  await checkNights((pattern, _, earlier) => {
    const isStranger = (other: number) =>
      !earlier.some((day) => day.includes(other) && day.includes(pattern));
    const [before = [], yesterday = []] = earlier.slice(-2);
    const hasOtherRun = yesterday.every((other) => before.includes(other)) && yesterday.some(isStranger);
    return hasOtherRun ? false : undefined;
  });
});
