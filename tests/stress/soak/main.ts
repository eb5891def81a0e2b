/**
 * Soak test: mixed traffic on all APIs, with snapshots and leader kills, and then faults that last. See
 * `deno task stress soak --help`.
 *
 * A kill resets a process's memory and would hide a leak, so under traffic one node, the survivor, is never killed.
 *
 * @module
 */
import { assert } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { connect } from "../../../src/client/public.ts";
import type { NodeCluster } from "../../support/processes/cluster.ts";
import { stopAndVerify } from "../../support/processes/agreement.ts";
import { exitOnSignals } from "../chaos/settings.ts";
import { eventually, sleep, transferLeadership, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { Connections } from "./connections.ts";
import { type Credentials, Deployment } from "./deployment.ts";
import { FAULTS } from "./faults.ts";
import { type FaultResult, findProblems, runFault } from "./lasting_fault.ts";
import { Traffic } from "./traffic.ts";
import { averageRate, CRITERION, findGrowth, PERIOD_COUNT, sampleNode, WARM_UP_PERIODS } from "./usage.ts";

const SURVIVOR = 1;
const STORAGE = { segmentBytes: 64 * 1024, snapshotAfterBytes: 128 * 1024 };
const MAX_CYCLE_MS = 60_000;
const SAMPLE_MS = 1_000;
const PROGRESS_SAMPLES = 30;
const COLUMNS = [
  "state",
  "process",
  "private MB",
  "live heap MB",
  "descriptors",
  "CPU %",
  "log lines/min",
  "ok / failed",
  "resumed in s",
];
const HELD_RESOURCES =
  /^drafty_(watches|leases|locks|lock_waiters|queue_messages|pending_writes|pending_reads)\b.* [1-9]\d*$/gm;

const USAGE = `usage: deno task stress soak [--minutes 30] [--states traffic,faults] [--rate 1]

Runs three nodes with TLS and tokens for --minutes in each state. Linux only.

traffic  Mixed traffic on all APIs, with snapshots and leader kills. Node ${SURVIVOR} is never killed,
         and is the one measured. --rate multiplies the traffic.
faults   All of the following side by side, each on its own cluster, with clients that keep retrying:
         ${Object.keys(FAULTS).join("\n         ")}
         Every node and application is measured, and service must resume when the fault ends.

${CRITERION}
A run of a few minutes may fail because it is still warming up.

Example: deno task stress soak --minutes 10 --states no-quorum,full-disk
Exit codes: 0 success, 1 failure, 2 usage error.`;

/** Prints a table, and returns the problems. */
async function soakFaults(
  deployment: Deployment,
  names: readonly string[],
  minutes: number,
): Promise<string[]> {
  console.log(`faults: ${minutes} min of ${names.join(", ")}`);
  const runs: Promise<FaultResult>[] = [];
  // One at a time, because starting takes far more CPU time than running.
  for (const name of names) {
    const begun = Promise.withResolvers<void>();
    const run = runFault(deployment, FAULTS[name]!, minutes * 60_000, begun.resolve);
    runs.push(run);
    await Promise.race([begun.promise.then(() => console.log(`${name} has begun`)), run.catch(() => {})]);
  }
  const outcomes = await Promise.allSettled(runs);
  const rows = [COLUMNS, COLUMNS.map(() => "---")];
  const problems = outcomes.flatMap((outcome, i) => {
    if (outcome.status === "rejected") return `${names[i]}: ${Deno.inspect(outcome.reason)}`;
    rows.push(...formatRows(names[i]!, outcome.value));
    const found = findProblems(FAULTS[names[i]!]!, outcome.value).map((problem) => `${names[i]}, ${problem}`);
    return found.length === 0 ? [] : [outcome.value.lastLines, ...found];
  });
  const widths = COLUMNS.map((_, i) => Math.max(...rows.map((row) => row[i]!.length)));
  for (const row of rows) console.log(`| ${row.map((cell, i) => cell.padEnd(widths[i]!)).join(" | ")} |`);
  return problems;
}

function formatRows(state: string, { usage, succeeded, failed, resumedMs }: FaultResult): string[][] {
  return [...usage].map(([process, periods], i) => [
    i === 0 ? state : "",
    process,
    ...(["privateMb", "liveHeapMb", "descriptors"] as const).map((name) =>
      `${periods[WARM_UP_PERIODS]![name]} → ${periods.at(-1)![name]}`
    ),
    averageRate(periods, "cpuPercent").toFixed(1),
    averageRate(periods, "logLinesPerMinute").toFixed(1),
    ...i === 0 ? [`${succeeded} / ${failed}`, (resumedMs / 1_000).toFixed(1)] : ["", ""],
  ]);
}

async function soakTraffic(
  cluster: NodeCluster,
  credentials: Credentials,
  minutes: number,
  rate: number,
): Promise<void> {
  const { address } = cluster.node(SURVIVOR);
  const usage = sampleNode(cluster.node(SURVIVOR));
  console.log(
    `traffic: ${minutes} min at rate ${rate}; node ${SURVIVOR} has an inspector at ${usage.inspectorAddress}`,
  );
  await cluster.startAll();
  await cluster.waitForLeader();
  const survivor = new Connections(address, credentials);
  const client = await connect({ servers: cluster.servers, ...credentials });
  const traffic = new Traffic(cluster, survivor, client);
  await traffic.start(rate);

  // Every period has the same number of cycles, so that the survivor leads for the same part of each.
  const periodMs = minutes * 60_000 / PERIOD_COUNT;
  const cycleCount = Math.ceil(periodMs / MAX_CYCLE_MS);
  const startMs = performance.now();
  let kills = 0;
  const runPeriods = async () => {
    for (let period = 1; period <= PERIOD_COUNT; period++) {
      for (let cycle = 0; cycle < cycleCount; cycle++, kills++) {
        await runCycle(cluster, 2 + kills % 2, periodMs / cycleCount);
      }
      await usage.endPeriod();
      console.log(`period ${period} of ${PERIOD_COUNT}:`, usage.periods.at(-1));
      printWorkloads(traffic);
    }
  };
  const monitor = async () => {
    for (let count = 1; usage.periods.length < PERIOD_COUNT; count++) {
      assert(cluster.unexpectedExits.length === 0, "a node exited");
      for (const workload of traffic.workloads) workload.check();
      const sample = usage.sample();
      const elapsedMinutes = ((performance.now() - startMs) / 60_000).toFixed(1);
      if (count % PROGRESS_SAMPLES === 0) {
        console.log(`${elapsedMinutes} min: ${sample}, ${kills} leader kills`);
      }
      await sleep(SAMPLE_MS);
    }
  };
  await Promise.all([runPeriods(), monitor()]);
  console.table(Object.fromEntries(usage.periods.map((period, i) => [`period ${i + 1}`, period])));

  await traffic.stop();
  for (const counter of traffic.counters) console.log(await counter.check());
  await client.close();
  await checkReleased(survivor);
  await survivor[Symbol.asyncDispose]();
  const problems = [
    ...findGrowth(usage.periods).map((name) => `${name} is not flat`),
    ...await stopAndVerify(cluster, []),
    ...cluster.unexpectedExits.splice(0),
  ];
  assert(problems.length === 0, problems.join("; "));
  console.log(`passed: ${kills} leader kills, flat memory and descriptors, identical replicas`);
}

/** Makes `victim` the leader, kills and restarts it, and lets the survivor lead for the second half. */
async function runCycle(cluster: NodeCluster, victim: number, cycleMs: number): Promise<void> {
  const startMs = performance.now();
  const sleepUntil = (fraction: number) =>
    sleep(Math.max(0, startMs + fraction * cycleMs - performance.now()));
  using client = cluster.client();
  await transferLeadership(client, victim);
  await sleepUntil(0.2);
  await transferLeadership(client, victim); // a busy host may have caused an election
  await cluster.node(victim).kill();
  await sleepUntil(0.5);
  await transferLeadership(client, SURVIVOR);
  await cluster.node(victim).start();
  await cluster.waitUntilFollows(victim);
  await sleepUntil(1);
}

/** The connections are still open, so this also finds what only a disconnect would release. */
async function checkReleased(survivor: Connections): Promise<void> {
  let metrics = "";
  await eventually("idle metrics", WAIT_TIMEOUT_MS, async () => {
    metrics = await survivor.text("/metrics");
    return metrics.match(HELD_RESOURCES) === null;
  }).catch((cause) => {
    throw new Error(`not released after the traffic stopped: ${metrics.match(HELD_RESOURCES)}`, { cause });
  });
  console.log(
    metrics.match(/^drafty_(snapshot_events|leader_changes|connections_accepted)_total.*/gm)?.join("\n"),
  );
}

function printWorkloads({ workloads }: Traffic): void {
  for (const { name, operations, errors, lastError } of workloads) {
    const counts = `${`${operations}`.padStart(7)} operations ${`${errors}`.padStart(4)} errors`;
    console.log(`  ${name.padEnd(28)} ${counts}  ${lastError.slice(0, 100)}`.trimEnd());
  }
}

const { minutes = 30, rate = 1, states = "traffic,faults", help, _: positional, ...unknown } = parseArgs(
  Deno.args,
  {},
);
const chosen = new Set(
  `${states}`.split(",").flatMap((name) => name === "faults" ? Object.keys(FAULTS) : name),
);
const hasTraffic = chosen.delete("traffic");
if (
  help || positional.length + Object.keys(unknown).length > 0 ||
  ![...chosen].every((name) => Object.hasOwn(FAULTS, name)) ||
  ![minutes, rate].every((value) => typeof value === "number" && value > 0)
) {
  console.log(USAGE);
  Deno.exit(help ? 0 : 2);
}
exitOnSignals();
// Unload handlers kill the nodes and remove the files.
const inherited = Deployment.inherit();
if (inherited !== undefined) {
  const cluster = inherited.createCluster(STORAGE);
  await soakTraffic(cluster, inherited.credentials, Number(minutes), Number(rate)).catch((error) => {
    console.error([cluster.lastLines(), ...cluster.unexpectedExits, "FAILED:"].join("\n"), error);
    Deno.exit(1);
  });
  Deno.exit(0);
}
console.log(CRITERION);
const deployment = await Deployment.create();
if (hasTraffic) {
  const args = ["run", "--allow-all", import.meta.url, ...Deno.args];
  const child = new Deno.Command(Deno.execPath(), { args, env: deployment.environment }).spawn();
  const stop = () => child.kill("SIGTERM");
  addEventListener("unload", stop);
  const { success } = await child.status;
  removeEventListener("unload", stop);
  if (!success) Deno.exit(1);
}
if (chosen.size > 0) {
  const problems = await soakFaults(deployment, [...chosen], Number(minutes));
  console.log(problems.length === 0 ? "passed: every fault" : ["FAILED:", ...problems].join("\n"));
  if (problems.length > 0) Deno.exit(1);
}
Deno.exit(0);
