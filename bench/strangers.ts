/**
 * What strangers can make a leader hold, all at once: 200 who ask for much and read nothing, 600 who send half a frame,
 * and 50 who read all data slowly, while somebody else goes on writing.
 *
 *     deno run -A bench/strangers.ts [--only silent|half|slow] [--seconds 20] [--afterwards 60] [--json]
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
import { LONG_MS, standstillsIn } from "./watched_node.ts";

const WATCHED_NODE = `${import.meta.dirname}/watched_node.ts`;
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

/** How a leader did while one client wrote. */
interface Writing {
  /** Of ten writes at once. */
  readonly longestWriteMs: number;
  readonly writesPerSecond: number;
  /** How often the loop stood still for more than 10 ms by the clock, and for how long at most. */
  readonly standstills: number;
  readonly longestStandstillMs: number;
  /** The same for those in which the node itself worked for more than 10 ms. */
  readonly longTurns: number;
  readonly longestTurnMs: number;
}

export interface StrangersCost {
  readonly beforeMb: number;
  readonly highestMb: number;
  readonly afterwardsMb: number;
  /** What the writer costs by itself is not the strangers' doing. */
  readonly alone: Writing;
  readonly beside: Writing;
  readonly terms: number;
}

export async function measureStrangers(
  seconds: number,
  only?: string,
  afterwardsMs = AFTERWARDS_MS,
): Promise<StrangersCost> {
  await using cluster = new TestCluster();
  for (const node of cluster.nodes) {
    Object.assign(node, { program: WATCHED_NODE, permissions: ["--allow-all"] });
  }
  await cluster.startAll();
  const node = cluster.node(await cluster.waitForLeader());
  using client = new DraftyClient({ servers: cluster.servers, timeoutMs: 60_000 });
  for (let at = 0; at < KEYS; at += 500) await putSome(client, at, 500);
  const term = await termOf(cluster, node);
  const alone = await writeFor(seconds, client, node);
  const beforeMb = node.memoryMb("VmRSS");
  Deno.writeTextFileSync(`/proc/${node.pid}/clear_refs`, "5"); // the highest memory counts from now on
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
  const beside = await writeFor(seconds, client, node);
  const highestMb = node.memoryMb("VmHWM");
  for (const stranger of strangers) close(stranger);
  await sleep(afterwardsMs);
  const terms = await termOf(cluster, node) - term;
  return { beforeMb, highestMb, afterwardsMb: node.memoryMb("VmRSS"), alone, beside, terms };
}

async function writeFor(seconds: number, client: DraftyClient, leader: NodeProcess): Promise<Writing> {
  const fromMs = Date.now();
  const endMs = performance.now() + seconds * 1_000;
  let [longestWriteMs, count] = [0, 0];
  for (; performance.now() < endMs; count += 10) {
    const startMs = performance.now();
    await putSome(client, count % KEYS, 10);
    longestWriteMs = Math.max(longestWriteMs, performance.now() - startMs);
  }
  const standstills = standstillsIn(leader.log, fromMs, Date.now());
  return {
    longestWriteMs,
    writesPerSecond: count / seconds,
    standstills: standstills.length,
    longestStandstillMs: Math.max(0, ...standstills.map(({ tookMs }) => tookMs)),
    longTurns: standstills.filter(({ workedMs }) => workedMs > LONG_MS).length,
    longestTurnMs: Math.max(0, ...standstills.map(({ workedMs }) => workedMs)),
  };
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
    memoryMb: node.memoryMb("VmRSS"),
    highestMb: node.memoryMb("VmHWM"),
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
  const given = parseArgs(Deno.args, {
    string: ["seconds", "crowd", "port", "only", "afterwards"],
    boolean: ["json"],
  });
  if (given.crowd !== undefined) {
    const seconds = Number(given.seconds ?? DEFAULT_SECONDS);
    const result = await measureCrowd(Number(given.crowd), (given.port ?? "client") as PortName, seconds);
    return given.json ? console.log(JSON.stringify(result)) : showCrowd(result);
  }
  const afterwardsMs = given.afterwards === undefined ? AFTERWARDS_MS : Number(given.afterwards) * 1_000;
  const cost = await measureStrangers(
    Number(given.seconds ?? DEFAULT_SECONDS),
    given.only?.toString(),
    afterwardsMs,
  );
  if (given.json) return console.log(JSON.stringify(cost));
  const { beforeMb, highestMb, afterwardsMb, alone, beside, terms } = cost;
  console.log(
    `memory before ${beforeMb.toFixed(0)} MB, at its highest ${highestMb.toFixed(0)} MB, ` +
      `${afterwardsMs / 1_000} s after they have gone ${afterwardsMb.toFixed(0)} MB; ${terms} elections`,
  );
  console.log(`alone:          ${wordsOfWriting(alone)}`);
  console.log(`with strangers: ${wordsOfWriting(beside)}`);
}

function wordsOfWriting(writing: Writing): string {
  const ms = (value: number) => `${value.toFixed(0)} ms`;
  return `${writing.writesPerSecond.toFixed(0)} writes/s, the longest ${ms(writing.longestWriteMs)}; ` +
    `${writing.standstills} standstills over ${ms(LONG_MS)} (up to ${ms(writing.longestStandstillMs)}), ` +
    `${writing.longTurns} by its own work (up to ${ms(writing.longestTurnMs)})`;
}

if (import.meta.main) {
  await main();
  Deno.exit(0);
}
