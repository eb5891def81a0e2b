/**
 * The conditions under which a cluster must stay available, and how each is judged.
 *
 * @module
 */
import { Random } from "../../../sim/platform/random.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { timeMs } from "../../../bench/suite/measurement.ts";
import { HUNG_MS, startProxy } from "./faults.ts";
import { Load, type Sample } from "./load.ts";
import { findLeader, type Node, readTerm, type System, type SystemName, SYSTEMS } from "./systems.ts";

export interface Timing {
  /** How long a fault lasts, in most rows. */
  readonly faultMs: number;
  /** A request that takes longer has failed. Recovery from a dead leader may take twice as long. */
  readonly timeoutMs: number;
}

/** The timeout is the default of both drafty's client and etcdctl. */
export const FULL_TIMING: Timing = { faultMs: 12_000, timeoutMs: 5_000 };
const MAX_ROW_MS = 180_000;
const WARM_UP_MS = 1_000;

export interface Finding {
  readonly ok: boolean;
  readonly text: string;
  readonly details?: readonly string[];
}

export interface Row {
  readonly condition: string;
  readonly requirement: string;
  /** Depends on the host's speed, so a miss does not fail the task. */
  readonly isTarget?: boolean;
  readonly roundTripMs?: number;
  run(system: System, timing: Timing): Promise<Finding[]>;
}

export const ROWS: Readonly<Record<string, Row>> = {
  "leader-200ms": oneSlowDisk("leader", 200),
  "leader-2s": oneSlowDisk("leader", 2_000),
  "leader-hung": oneSlowDisk("leader", HUNG_MS),
  "follower-200ms": oneSlowDisk("follower", 200),
  "follower-2s": oneSlowDisk("follower", 2_000),
  "follower-hung": oneSlowDisk("follower", HUNG_MS),
  "spikes": {
    condition: "2% of all fsyncs take 400 ms",
    requirement: "No request fails, and no leader is lost to a timeout",
    run: runSpikes,
  },
  "kill-150ms": killOnSlowDisks(150),
  "kill-500ms": killOnSlowDisks(500),
  "rtt-150ms": slowLinks(150),
  "rtt-300ms": slowLinks(300),
  "pauses": {
    condition: "Each node pauses for 100 to 500 ms about every 3 s",
    requirement: "No request fails, and the second minute has at most two elections",
    run: runPauses,
  },
  "target-latency": {
    condition: "The leader's fsync takes 200 ms",
    requirement: "Put and get p50 are at most twice the healthy cluster's",
    isTarget: true,
    run: compareLatency,
  },
  "target-failover": {
    condition: "The leader of a calm cluster is killed",
    requirement: "Writes resume within 300 ms",
    isTarget: true,
    run: measureFailover,
  },
};

/** Runs a row on a new cluster. */
export async function runRow(
  { run, roundTripMs }: Row,
  name: SystemName,
  options: Timing & { readonly program: string; readonly folder: string },
): Promise<Required<Finding> & { readonly logs: string }> {
  using stack = new DisposableStack();
  await using system = SYSTEMS[name]({ ...options, isProxied: roundTripMs !== undefined });
  if (roundTripMs !== undefined) {
    for (const port of system.nodes.flatMap(({ ports }) => ports)) stack.use(startProxy(port, roundTripMs));
  }
  const { promise: overdue, reject } = Promise.withResolvers<never>();
  stack.adopt(
    setTimeout(reject, MAX_ROW_MS, new Error(`not finished after ${formatMs(MAX_ROW_MS)}`)),
    clearTimeout,
  );
  const findings = await Promise.race([system.start().then(() => run(system, options)), overdue])
    .catch((error): Finding[] => [{ ok: false, text: error.message }]);
  findings.push(...system.crashes.map((text) => ({ ok: false, text })));
  return {
    ok: findings.every(({ ok }) => ok),
    text: findings.map(({ text }) => text).join("; "),
    details: findings.flatMap(({ details }) => details ?? []),
    logs: system.formatLogs(),
  };
}

function oneSlowDisk(role: "leader" | "follower", delayMs: number): Row {
  const isHung = delayMs === HUNG_MS;
  return {
    condition: `${role === "leader" ? "The" : "A"} ${role}'s fsync ${
      isHung ? "hangs" : `takes ${formatMs(delayMs)}`
    }`,
    requirement: `No request fails at the other nodes or the native client${
      isHung ? ", and the node fails `/readyz`" : ""
    }`,
    async run(system, { faultMs, timeoutMs }) {
      await using load = await Load.start(system, timeoutMs);
      await load.run(WARM_UP_MS);
      const leader = await findLeader(system);
      const slow = role === "leader" ? leader : system.nodes.find((node) => node !== leader)!;
      slow.disk.setDelay(delayMs);
      await load.run(faultMs);
      requireDelays([slow]);
      return await Promise.all([
        load.finish(slow).then(judgeRequests),
        ...isHung ? [judgeUnready(slow, timeoutMs)] : [],
      ]);
    },
  };
}

async function runSpikes(system: System, { faultMs, timeoutMs }: Timing): Promise<Finding[]> {
  await using load = await Load.start(system, timeoutMs);
  await load.run(WARM_UP_MS);
  const term = await readTerm(system);
  const transfersBefore = system.countTransfers();
  for (const { disk } of system.nodes) disk.setDelay(400, 2);
  await load.run(2 * faultMs);
  requireDelays(system.nodes);
  const requests = judgeRequests(await load.finish());
  const elections = await readTerm(system) - term;
  const transfers = system.countTransfers() - transfersBefore;
  const text = `elections: ${elections}${transfers > 0 ? ` (${transfers} by leadership transfer)` : ""}`;
  return [requests, { ok: elections <= transfers, text }];
}

function killOnSlowDisks(delayMs: number): Row {
  return {
    condition: `All fsyncs take ${formatMs(delayMs)}, and the leader is killed`,
    requirement: "Writes resume within 10 s",
    async run(system, { faultMs, timeoutMs }) {
      await using load = await Load.start(system, timeoutMs);
      for (const { disk } of system.nodes) disk.setDelay(delayMs);
      await load.run(faultMs / 3);
      requireDelays(system.nodes);
      await (await findLeader(system)).kill();
      const killedMs = performance.now();
      const { endMs } = await eventually(
        "a write to succeed",
        4 * timeoutMs,
        () =>
          load.samples.find(({ operation, startMs, error }) =>
            operation === "put" && startMs > killedMs && !error
          ),
      );
      return [{ ok: endMs - killedMs <= 2 * timeoutMs, text: formatMs(endMs - killedMs) }];
    },
  };
}

function slowLinks(roundTripMs: number): Row {
  return {
    condition: `${roundTripMs} ms round-trip time`,
    requirement: "A leader is elected, and no request fails at any node",
    roundTripMs,
    async run(system, { faultMs, timeoutMs }) {
      await using load = await Load.start(system, timeoutMs);
      await load.run(faultMs);
      const samples = await load.finish();
      const putMs = medianMs(samples, "put");
      const getMs = medianMs(samples, "get");
      // A faster put would have bypassed the proxies.
      return [judgeRequests(samples), {
        ok: putMs > 0.9 * roundTripMs,
        text: `put p50 ${formatMs(putMs)}, get p50 ${formatMs(getMs)}`,
      }];
    },
  };
}

async function runPauses(system: System, { timeoutMs }: Timing): Promise<Finding[]> {
  await using load = await Load.start(system, timeoutMs);
  const terms = [await readTerm(system)];
  for (const minute of [1, 2]) {
    const endMs = performance.now() + 60_000;
    await Promise.all(system.nodes.map(async (node) => {
      const random = new Random(minute, node.name); // the same schedule for both systems
      for (
        let gapMs = random.below(3_000);
        performance.now() + gapMs < endMs;
        gapMs = random.between(1_700, 3_700)
      ) {
        await sleep(gapMs);
        node.signal("SIGSTOP");
        await sleep(random.between(100, 500));
        node.signal("SIGCONT");
      }
      await sleep(Math.max(0, endMs - performance.now()));
    }));
    terms.push(await readTerm(system));
  }
  const first = terms[1]! - terms[0]!;
  const second = terms[2]! - terms[1]!;
  return [judgeRequests(await load.finish()), {
    ok: second <= 2,
    text: `elections: ${first}, then ${second}`,
  }];
}

async function compareLatency(system: System, { faultMs, timeoutMs }: Timing): Promise<Finding[]> {
  await using load = await Load.start(system, timeoutMs);
  await load.run(faultMs / 2); // cold code would inflate the baseline
  const isHealthy = await load.run(faultMs / 2);
  const leader = await findLeader(system);
  leader.disk.setDelay(200);
  const isSlow = await load.run(faultMs);
  requireDelays([leader]);
  const clients = Map.groupBy(await load.finish(), ({ node }) => node === undefined ? "native " : "");
  return [...clients].flatMap(([client, samples]) =>
    (["put", "get"] as const).map((operation) => {
      const healthyMs = medianMs(samples.filter(isHealthy), operation);
      const slowMs = medianMs(samples.filter(isSlow), operation);
      return {
        ok: slowMs <= 2 * healthyMs && slowMs < 200, // an overloaded baseline must not hide the fsync
        text: `${client}${operation} ${formatMs(healthyMs)} → ${formatMs(slowMs)}`,
      };
    })
  );
}

async function measureFailover(system: System): Promise<Finding[]> {
  const timesMs: number[] = [];
  while (timesMs.length < 5) {
    await system.start();
    await sleep(2 * WARM_UP_MS);
    const leader = await findLeader(system);
    await system.write(); // resets the election timers, as a steady load would
    timesMs.push(await timeMs(() => leader.kill().then(system.write)));
  }
  const text = `median ${formatMs(median(timesMs))}, slowest of five ${formatMs(Math.max(...timesMs))}`;
  return [{ ok: median(timesMs) <= 300, text }];
}

/** A system that synced by other means than fsync would pass without being tested. */
function requireDelays(nodes: readonly Node[]): void {
  if (nodes.every(({ disk }) => disk.delayedCount === 0)) throw new Error("no fsync was delayed");
}

function judgeRequests(samples: readonly Sample[]): Finding {
  const failed = samples.filter(({ error }) => error !== undefined);
  const groups = Map.groupBy(
    failed,
    ({ node, operation }) => `${operation} at ${node?.name ?? "the native client"}`,
  );
  const slowestMs = Math.max(...samples.map(({ startMs, endMs }) => endMs - startMs));
  return {
    ok: failed.length === 0,
    text: `${failed.length} of ${samples.length} failed${
      failed.length === 0 ? `, slowest ${formatMs(slowestMs)}` : ""
    }`,
    details: [...groups].map(([name, group]) => {
      const { startMs, error } = group[0]!;
      const time = new Date(performance.timeOrigin + startMs).toISOString().slice(11);
      return `${group.length} × ${name}, first sent at ${time}: ${error}`;
    }),
  };
}

/** As for Kubernetes, a probe that times out has failed. */
async function judgeUnready({ url }: Node, timeoutMs: number): Promise<Finding> {
  const response = await fetch(`${url}/readyz`, { signal: AbortSignal.timeout(timeoutMs) }).catch(() =>
    undefined
  );
  await response?.body?.cancel();
  return {
    ok: response === undefined || response.status >= 500,
    text: `\`/readyz\` ${response?.status ?? "does not respond"}`,
  };
}

/** A failed request counts as infinitely slow. */
function medianMs(samples: readonly Sample[], operation: Sample["operation"]): number {
  const matching = samples.filter((sample) => sample.operation === operation);
  return median(matching.map(({ startMs, endMs, error }) => error ? Infinity : endMs - startMs));
}

function median(values: readonly number[]): number {
  return Float64Array.from(values).sort()[values.length >> 1] ?? NaN;
}

function formatMs(ms: number): string {
  if (ms === Infinity) return "failed";
  return ms >= 1_000 ? `${Number((ms / 1_000).toFixed(1))} s` : `${ms.toFixed(ms < 10 ? 1 : 0)} ms`;
}
