/**
 * Nodes as a database for Deno's own client of Deno KV, beside the same door with nothing behind it, and beside a file that
 * the client opens in its own process: SQLite, one copy.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import {
  benchValue,
  fillKv,
  KV_WORKS,
  type KvFigures,
  type KvWork,
  runKvLoad,
} from "../../src/cli/commands/bench/load/mod.ts";
import { USUAL_VALUE_BYTES, withCluster } from "./cluster_load.ts";
import { type Context, type Figure, type Goal, loadName } from "./figures.ts";

const INFLIGHTS = [1, 16, 64, 256];
const KEYS = 10_000;
/** Below it a write waits for disks and messages, and not for its turn. */
const MANY = 64;
/** There are 48 loads here, and nobody waits minutes for them. */
const MAX_SECONDS = 1;
const CONSTANT_DATABASE = fileURLToPath(new URL("../constant_database.ts", import.meta.url));

export async function measureConnect({ seconds: wantedSeconds, say }: Context): Promise<Figure[]> {
  const seconds = Math.min(wantedSeconds, MAX_SECONDS);
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any-token-will-do");
  return await withCluster(async (cluster) => {
    await using constant = await startConstantDatabase();
    const open = [
      Deno.openKv(`http://127.0.0.1:${cluster.node(1).address.httpPort}`),
      Deno.openKv(`http://127.0.0.1:${constant.port}`),
      Deno.openKv(`${cluster.directory}/beside.sqlite`),
    ] as const;
    const [nodes, door, file] = await Promise.all(open);
    const value = benchValue(USUAL_VALUE_BYTES);
    for (const kv of [nodes, file]) await fillKv(kv, { keys: KEYS, value });
    const figures: Figure[] = [];
    for (const work of KV_WORKS) {
      for (const inflight of INFLIGHTS) {
        const name = loadName(work, inflight);
        say(name);
        const load = { work, inflight, seconds, keys: KEYS, value };
        // In turns: what else the machine does disturbs all of them.
        const ofNodes = await runKvLoad(nodes, load);
        figures.push(
          { name: `${name}: throughput`, value: ofNodes.perSecond, unit: "/s" },
          { name: `${name}: p50`, value: ofNodes.latencies.percentileMs(0.5), unit: "ms" },
          { name: `${name}: p99`, value: ofNodes.latencies.percentileMs(0.99), unit: "ms" },
          ratio(`${name} / the door alone`, ofNodes, await runKvLoad(door, load), doorGoal(work)),
          ratio(`${name} / SQLite`, ofNodes, await runKvLoad(file, load), fileGoal(work, inflight)),
        );
      }
    }
    for (const kv of [nodes, door, file]) kv.close();
    return figures;
  }, { hasHttp: true });
}

function doorGoal(work: KvWork): Goal | undefined {
  return work === "get" ? { atLeast: 0.7 } : undefined;
}

function fileGoal(work: KvWork, inflight: number): Goal | undefined {
  return work === "set" && inflight >= MANY ? { atLeast: 2 } : undefined;
}

function ratio(name: string, ours: KvFigures, others: KvFigures, goal: Goal | undefined): Figure {
  const figure = { name, value: ours.perSecond / others.perSecond, unit: "×" } as const;
  return goal === undefined ? figure : { ...figure, goal };
}

/** A process of its own, as nodes are. */
async function startConstantDatabase(): Promise<AsyncDisposable & { readonly port: number }> {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--allow-net", CONSTANT_DATABASE],
    stdout: "piped",
  }).spawn();
  const reader = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  const { value: port = "" } = await reader.read();
  return {
    port: Number(port),
    async [Symbol.asyncDispose]() {
      child.kill();
      await reader.cancel();
      await child.status;
    },
  };
}
