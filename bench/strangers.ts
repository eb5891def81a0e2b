/**
 * What strangers can make a leader hold, all at once: 200 who ask for much and read nothing, 600 who send half a frame,
 * and 50 who read all data slowly, while somebody else goes on writing.
 *
 *     deno run -A bench/strangers.ts [--only silent|half|slow] [--seconds 20] [--json]
 *     deno run -A bench/strangers.ts --crowd 10000 [--port client|peer|http] [--seconds 20] [--json]
 *
 * Shown is the memory of the leader before, at its highest, and a minute after they have gone; and how long the writer had
 * to wait at most, for whoever holds up the node's loop holds up everybody. Linux only.
 *
 * With `--crowd` it is ten thousand hostile connections (`hostile_crowd.ts`), and shown is what is left for good clients.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import Table from "cli-table3";
import { type ClientRequest, encodePacket } from "../packraft/mod.ts";
import { DraftyClient } from "../src/client/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";
import type { NodeProcess } from "../tests/chaos/node_process.ts";
import { sleep } from "../tests/chaos/waiting.ts";

const DEFAULT_SECONDS = 20;
const AFTERWARDS_MS = 60_000;
const KEYS = 20_000;
/** Just as long as an answer that is made at once may be. */
const VALUE = new Uint8Array(4_000).fill(120);
const SILENT_ASKERS = 200;
const GETS_EACH = 4_000;
const HALF_SENDERS = 600;
const SLOW_READERS = 50;
const SLOW_READ_BYTES = 64 * 1024;
const SLOW_PAUSE_MS = 100;

export interface StrangersCost {
  readonly beforeMb: number;
  readonly highestMb: number;
  readonly afterwardsMb: number;
  readonly longestAloneMs: number;
  readonly longestWriteMs: number;
  /** How many turns took more than 10 ms: with the writer alone, and beside the strangers. */
  readonly longTurnsAlone: number;
  readonly longTurnsBeside: number;
  readonly terms: number;
}

export async function measureStrangers(seconds: number, only?: string): Promise<StrangersCost> {
  await using cluster = await TestCluster.start({ hasHttp: true });
  const node = cluster.node(await cluster.waitForLeader());
  using client = new DraftyClient({ servers: cluster.servers, timeoutMs: 60_000 });
  for (let at = 0; at < KEYS; at += 500) await putSome(client, at, 500);
  const term = await termOf(cluster, node);
  // What the writer costs by itself is not the strangers' doing.
  const longTurns = () => longTurnsOf(`http://${node.address.host}:${node.address.httpPort}/metrics`);
  const longAtFirst = await longTurns();
  const longestAloneMs = await writeFor(seconds, client);
  const longTurnsAlone = await longTurns() - longAtFirst;
  const beforeMb = memoryMb(node, "VmRSS");
  const strangers: Deno.TcpConn[] = [];
  const kinds = [
    ["silent", SILENT_ASKERS, askAndBeSilent],
    ["half", HALF_SENDERS, sendHalf],
    ["slow", SLOW_READERS, readSlowly],
  ] as const;
  for (const [name, count, use] of kinds) {
    if (only !== undefined && only !== name) continue;
    for (let i = 0; i < count; i++) void befriend(node, use, strangers);
  }
  const longestWriteMs = await writeFor(seconds, client);
  const highestMb = memoryMb(node, "VmHWM");
  const longTurnsBeside = await longTurns() - longAtFirst - longTurnsAlone;
  for (const stranger of strangers) close(stranger);
  await sleep(AFTERWARDS_MS);
  const terms = await termOf(cluster, node) - term;
  return {
    beforeMb,
    highestMb,
    afterwardsMb: memoryMb(node, "VmRSS"),
    longestAloneMs,
    longestWriteMs,
    longTurnsAlone,
    longTurnsBeside,
    terms,
  };
}

/** Returns the longest time that ten writes took. */
async function writeFor(seconds: number, client: DraftyClient): Promise<number> {
  const endMs = performance.now() + seconds * 1_000;
  let longestMs = 0;
  for (let at = 0; performance.now() < endMs; at = (at + 10) % KEYS) {
    const startMs = performance.now();
    await putSome(client, at, 10);
    longestMs = Math.max(longestMs, performance.now() - startMs);
  }
  return longestMs;
}

async function termOf(cluster: TestCluster, node: NodeProcess): Promise<number> {
  return (await cluster.status(node.id))?.term ?? 0;
}

async function putSome(client: DraftyClient, first: number, count: number): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, i) => client.put(`key-${first + i}`, VALUE)));
}

async function befriend(
  { address }: NodeProcess,
  use: (connection: Deno.TcpConn) => Promise<void>,
  strangers: Deno.TcpConn[],
): Promise<void> {
  try {
    const connection = await Deno.connect({ hostname: address.host, port: address.clientPort });
    strangers.push(connection);
    await use(connection);
  } catch {
    // The node has closed the connection, as it may.
  }
}

// Made once: to make them for each stranger would hold up the writer, which is in the same process.
const GET = frameOf({ type: "GetRequest", key: new TextEncoder().encode("key-1"), mode: "leader" });
const GETS = new Uint8Array(GET.length * GETS_EACH).map((_, at) => GET[at % GET.length] ?? 0);
const LONG_PUT = frameOf({
  type: "PutRequest",
  clientId: new Uint8Array(16),
  sequence: 1,
  answeredUpTo: 0,
  key: Uint8Array.of(1),
  value: new Uint8Array(1024 * 1024),
});

function askAndBeSilent(connection: Deno.TcpConn): Promise<void> {
  return writeAll(connection, GETS);
}

function sendHalf(connection: Deno.TcpConn): Promise<void> {
  return writeAll(connection, LONG_PUT.subarray(0, -1_000));
}

async function readSlowly(connection: Deno.TcpConn): Promise<void> {
  await writeAll(connection, frameOf({ type: "DataRequest", mode: "leader" }));
  const buffer = new Uint8Array(SLOW_READ_BYTES);
  while (await connection.read(buffer) !== null) await sleep(SLOW_PAUSE_MS);
}

function frameOf(message: ClientRequest): Uint8Array {
  return encodePacket({ family: "request", envelope: { transactionId: "stranger" }, message });
}

async function writeAll(connection: Deno.TcpConn, bytes: Uint8Array): Promise<void> {
  for (let sent = 0; sent < bytes.length;) sent += await connection.write(bytes.subarray(sent));
}

function close(connection: Deno.TcpConn): void {
  try {
    connection.close();
  } catch {
    // Its own loop has closed it.
  }
}

/** From `/proc/PID/status`: VmRSS is what the process has now, VmHWM the most that it ever had. */
function memoryMb({ pid }: NodeProcess, name: "VmRSS" | "VmHWM"): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, "m").exec(status)?.[1]) / 1024;
}

const GOOD_CLIENTS = 16;

/** How a leader does while something goes on around it. */
interface Stretch {
  readonly when: "before" | "during" | "after";
  /** Puts and gets of good clients, half of each. */
  readonly requestsPerSecond: number;
  readonly longestMs: number;
  readonly memoryMb: number;
  readonly highestMb: number;
  readonly term: number;
  readonly longTurns: number;
}

type PortName = "client" | "peer" | "http";

/** Puts so many hostile connections to one port of the leader, and measures before, meanwhile and a minute later. */
export async function measureCrowd(count: number, port: PortName, seconds: number) {
  await using cluster = await TestCluster.start({ hasHttp: true });
  const node = cluster.node(await cluster.waitForLeader());
  const { host, clientPort, peerPort, httpPort } = node.address;
  const stretch = async (when: Stretch["when"]): Promise<Stretch> => ({
    when,
    ...await loadFor(seconds, cluster),
    memoryMb: memoryMb(node, "VmRSS"),
    highestMb: memoryMb(node, "VmHWM"),
    term: await termOf(cluster, node),
    longTurns: await longTurnsOf(`http://${host}:${httpPort}/metrics`),
  });
  await loadFor(seconds / 2, cluster); // until it is warm
  const stretches = [await stretch("before")];
  const target = [host, { client: clientPort, peer: peerPort, http: httpPort }[port], count].map(String);
  const crowd = new Deno.Command("nice", {
    args: ["-n", "19", Deno.execPath(), "run", "-A", `${import.meta.dirname}/hostile_crowd.ts`, ...target],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const said = crowd.stdout.pipeThrough(new TextDecoderStream()).getReader();
  await said.read(); // all are there
  stretches.push(await stretch("during"));
  await crowd.stdin.close();
  const strangers = JSON.parse((await said.read()).value ?? "{}");
  await sleep(AFTERWARDS_MS);
  stretches.push(await stretch("after"));
  return { strangers, stretches };
}

async function loadFor(seconds: number, cluster: TestCluster) {
  const endMs = performance.now() + seconds * 1_000;
  let [count, longestMs] = [0, 0];
  const value = new Uint8Array(256);
  await Promise.all(Array.from({ length: GOOD_CLIENTS }, async (_, id) => {
    using client = cluster.client({ timeoutMs: 60_000 });
    for (let at = 0; performance.now() < endMs; at++, count++) {
      const startMs = performance.now();
      if (at % 2 === 0) await client.put(`good-${id}-${at % 100}`, value);
      else await client.get(`good-${id}-${at % 100}`);
      longestMs = Math.max(longestMs, performance.now() - startMs);
    }
  }));
  return { requestsPerSecond: count / seconds, longestMs };
}

/** How many steps of the node have held it up for more than 10 ms; -1 if it does not say, as its port is full. */
async function longTurnsOf(url: string): Promise<number> {
  try {
    const text = await (await fetch(url, { signal: AbortSignal.timeout(5_000) })).text();
    return Number(/^drafty_long_turns_total (\d+)$/m.exec(text)?.[1]);
  } catch {
    return -1;
  }
}

function showCrowd({ strangers, stretches }: Awaited<ReturnType<typeof measureCrowd>>): void {
  console.log(`connections of strangers: ${JSON.stringify(strangers)}`);
  const table = new Table({
    head: ["", "requests a second", "longest", "memory now", "at its highest", "term", "turns over 10 ms"],
    style: { head: [], border: [] },
  });
  for (const { when, requestsPerSecond, longestMs, memoryMb, highestMb, term, longTurns } of stretches) {
    const memory = [memoryMb, highestMb].map((mb) => `${mb.toFixed(0)} MB`);
    table.push([
      when,
      requestsPerSecond.toFixed(0),
      `${longestMs.toFixed(0)} ms`,
      ...memory,
      term,
      longTurns,
    ]);
  }
  console.log(table.toString());
}

async function main(): Promise<void> {
  const given = parseArgs(Deno.args, { string: ["seconds", "crowd", "port", "only"], boolean: ["json"] });
  if (given.crowd !== undefined) {
    const seconds = Number(given.seconds ?? DEFAULT_SECONDS);
    const result = await measureCrowd(Number(given.crowd), (given.port ?? "client") as PortName, seconds);
    return given.json ? console.log(JSON.stringify(result)) : showCrowd(result);
  }
  const cost = await measureStrangers(Number(given.seconds ?? DEFAULT_SECONDS), given.only?.toString());
  if (given.json) return console.log(JSON.stringify(cost));
  const { beforeMb, highestMb, afterwardsMb, longestWriteMs, terms } = cost;
  console.log(`memory before ${beforeMb.toFixed(0)} MB, at its highest ${highestMb.toFixed(0)} MB`);
  console.log(`a minute after they have gone ${afterwardsMb.toFixed(0)} MB`);
  console.log(`ten writes took ${longestWriteMs.toFixed(0)} ms at most; ${terms} elections`);
  console.log(`without strangers they took ${cost.longestAloneMs.toFixed(0)} ms at most`);
  console.log(`turns over 10 ms: ${cost.longTurnsBeside}, and ${cost.longTurnsAlone} without strangers`);
}

if (import.meta.main) {
  await main();
  Deno.exit(0);
}
