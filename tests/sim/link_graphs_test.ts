/**
 * Liveness under partial partitions, for every link graph of three or five nodes. If some majority is fully
 * connected, the leader changes at most once and writes stall for at most two seconds.
 *
 * Graphs that differ only in the numbering of the followers run once, and with five nodes only a sample of those. The
 * nightly workflow sets `DRAFTY_GRAPH_SEED`, which runs every graph in every numbering.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { HEALTHY_NETWORK } from "../../sim/platform/network.ts";
import { generateSettings, NO_FAULTS } from "../../sim/settings.ts";
import { World } from "../../sim/world.ts";
import { slowTest } from "../support/slow.ts";
import { countFromEnvironment } from "../support/registration.ts";

const TIMES = { heartbeatMs: 30, electionTimeoutMs: { min: 180, max: 360 } };
const FIRST_SEED = await countFromEnvironment("DRAFTY_GRAPH_SEED", 0);
const SAMPLE_EVERY = 3;
const WATCHED_MS = 4_000;
const MAX_GAP_MS = 2_000;

type Link = readonly [number, number];

function linksOf(nodes: number): Link[] {
  const links: Link[] = [];
  for (let a = 1; a <= nodes; a++) for (let b = a + 1; b <= nodes; b++) links.push([a, b]);
  return links;
}

/** Whether some majority is fully connected. */
function hasMajority(nodes: number, present: readonly Link[]): boolean {
  const linked = (a: number, b: number) =>
    present.some(([x, y]) => (x === a && y === b) || (x === b && y === a));
  for (let set = 0; set < 2 ** nodes; set++) {
    const members = Array.from({ length: nodes }, (_, i) => i + 1).filter((node) => (set >> (node - 1)) & 1);
    if (members.length <= nodes / 2) continue;
    if (members.every((a) => members.every((b) => a >= b || linked(a, b)))) return true;
  }
  return false;
}

function permutations(items: readonly number[]): number[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((item, at) => permutations(items.toSpliced(at, 1)).map((rest) => [item, ...rest]));
}

/** Equal for two graphs exactly if renumbering the followers turns one into the other. Vertex 1 is the leader. */
function canonicalForm(nodes: number, present: readonly Link[]): string | undefined {
  return permutations(Array.from({ length: nodes - 1 }, (_, i) => i + 2)).map((followers) =>
    present.map((link) => link.map((vertex) => followers[vertex - 2] ?? 1).sort().join("-")).sort().join()
  ).sort()[0];
}

interface Outcome {
  readonly changes: number;
  readonly longestGapMs: number;
}

/**
 * Elects a leader, then cuts the links not in `graph` while a client that reaches every node keeps writing.
 */
function watch(nodes: number, graph: number, links: readonly Link[]): Outcome {
  const seed = FIRST_SEED + graph;
  const settings = generateSettings(seed, {
    ...TIMES,
    nodes,
    spares: 0,
    clients: 0,
    keys: 1,
    faults: NO_FAULTS,
    leaderIsolation: 0,
    network: { ...HEALTHY_NETWORK, loss: 0, duplicate: 0, straggle: 0 },
    isBootstrapped: true,
    shortWrite: 0,
  });
  const world = new World({ seed, settings });
  world.setRestarts(false);
  world.advanceUntil(() => world.leader() !== 0, 10_000);
  world.advance(500);
  const client = world.addClient();
  let acknowledgedMs = world.queue.nowMs;
  let longestGapMs = 0;
  const write = () =>
    client.put("x", (outcome) => {
      if (outcome !== "unknown") {
        longestGapMs = Math.max(longestGapMs, world.queue.nowMs - acknowledgedMs);
        acknowledgedMs = world.queue.nowMs;
      }
      world.queue.after(10, write);
    });
  write();
  world.advance(200);
  let changes = 0;
  let leader = world.leader();
  const toNode = (vertex: number) => (vertex + leader - 2) % nodes + 1;
  for (const [bit, [a, b]] of links.entries()) {
    if ((graph >> bit) & 1) continue;
    world.network.cut(toNode(a), toNode(b));
    world.network.cut(toNode(b), toNode(a));
  }
  const untilMs = world.queue.nowMs + WATCHED_MS;
  while (world.queue.nowMs < untilMs) {
    world.advance(5);
    const now = world.leader();
    if (now !== 0 && now !== leader) {
      changes++;
      leader = now;
    }
  }
  return { changes, longestGapMs: Math.max(longestGapMs, world.queue.nowMs - acknowledgedMs) };
}

for (const nodes of [3, 5]) {
  slowTest(
    `link graphs of ${nodes} nodes: at most one leader change and no write gap over two seconds`,
    () => {
      const links = linksOf(nodes);
      const wrong: string[] = [];
      const seen = new Set<string | undefined>();
      let watched = 0;
      for (let graph = 0; graph < 2 ** links.length; graph++) {
        const present = links.filter((_, bit) => (graph >> bit) & 1);
        if (!hasMajority(nodes, present)) continue;
        const form = canonicalForm(nodes, present);
        if (FIRST_SEED === 0 && seen.has(form)) continue;
        seen.add(form);
        if (FIRST_SEED === 0 && nodes === 5 && seen.size % SAMPLE_EVERY !== 0) continue;
        watched++;
        const { changes, longestGapMs } = watch(nodes, graph, links);
        if (changes <= 1 && longestGapMs <= MAX_GAP_MS) continue;
        const shown = present.map(([a, b]) => `${a}-${b}`).join(" ");
        wrong.push(`graph ${graph} (${shown}): ${changes} changes, gap ${Math.round(longestGapMs)} ms`);
      }
      assertEquals(wrong, [], `of ${watched} graphs`);
    },
  );
}
