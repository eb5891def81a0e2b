/**
 * Measures the connection rate and CPU usage of an idle three-node cluster with default settings. Linux only.
 *
 *     unshare --net sh -c 'ip link set lo up; deno run -A bench/idle.ts [--seconds 30] [--json]'
 *
 * The kernel counts connections per network namespace, so run it in its own.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import Table from "cli-table3";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { sleep } from "../tests/chaos/waiting.ts";

const DEFAULT_SECONDS = 30;
/** V8 takes about a minute to compile code that runs only a few times per second. */
const SETTLE_MS = 60_000;
/** The unit of CPU time in `/proc/PID/stat`. */
const TICKS_PER_SECOND = 100;

export interface IdleCost {
  readonly connectionsPerSecond: number;
  /** Fraction of one core per node, leader first. */
  readonly cpuUsage: readonly number[];
}

export async function measureIdle(seconds: number): Promise<IdleCost> {
  await using cluster = await TestCluster.start();
  const leader = await cluster.waitForLeader();
  await sleep(SETTLE_MS);
  const pids = [...cluster.nodes].sort((a, b) => Number(b.id === leader) - Number(a.id === leader))
    .map(({ pid }) => pid);
  const before = { ticks: pids.map(readCpuTicks), connections: connectionsOpened(), ms: performance.now() };
  await sleep(seconds * 1_000);
  const elapsedSeconds = (performance.now() - before.ms) / 1_000;
  return {
    connectionsPerSecond: (connectionsOpened() - before.connections) / elapsedSeconds,
    cpuUsage: pids.map((pid, at) =>
      (readCpuTicks(pid) - (before.ticks[at] ?? 0)) / TICKS_PER_SECOND / elapsedSeconds
    ),
  };
}

/** CPU time of all threads of a process. */
function readCpuTicks(pid: number): number {
  const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
  // Skip the parenthesized program name, which may contain spaces. utime and stime are fields 14 and 15.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return Number(fields[11]) + Number(fields[12]);
}

/** Total outgoing TCP connections of this network namespace. */
function connectionsOpened(): number {
  const [names = "", values = ""] = Deno.readTextFileSync("/proc/net/snmp").split("\n")
    .filter((line) => line.startsWith("Tcp:"));
  return Number(values.split(" ")[names.split(" ").indexOf("ActiveOpens")]);
}

async function main(): Promise<void> {
  const flags = parseArgs(Deno.args, { string: ["seconds"], boolean: ["json"] });
  const seconds = Number(flags.seconds ?? DEFAULT_SECONDS);
  if (!(seconds >= 1)) throw new RangeError(`--seconds must be at least 1, got ${flags.seconds}`);
  const cost = await measureIdle(seconds);
  if (flags.json) return console.log(JSON.stringify({ seconds, ...cost }));
  const table = new Table({
    head: ["connections/s", "CPU: leader", ...cost.cpuUsage.slice(1).map(() => "follower")],
    style: { head: [], border: [] },
  });
  const percentages = cost.cpuUsage.map((fraction) => `${(fraction * 100).toFixed(2)} %`);
  table.push([cost.connectionsPerSecond.toFixed(1), ...percentages]);
  console.log(table.toString());
}

if (import.meta.main) {
  await main();
  Deno.exit(0);
}
