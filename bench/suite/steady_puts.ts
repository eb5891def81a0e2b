/**
 * Puts at a steady rate, in a process of its own, so that the one that measures something else meanwhile has its processor
 * to itself. Prints its figures as JSON.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { benchValue, connectionsFor, LoadClients, runLoad } from "../../src/cli/commands/bench/load/mod.ts";
import type { ServerAddress } from "../../src/client/mod.ts";

export interface SteadyPuts {
  readonly servers: readonly ServerAddress[];
  readonly perSecond: number;
  /** The most that are under way at once. */
  readonly inflight: number;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly keys: number;
  readonly valueBytes: number;
}

export interface SteadyFigures {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly errors: number;
}

const PROGRAM = fileURLToPath(new URL(import.meta.url));

/** Runs this program. */
export async function runSteadyPuts(puts: SteadyPuts): Promise<SteadyFigures> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--allow-all", "--quiet", PROGRAM, JSON.stringify(puts)],
    stdin: "null",
  }).output();
  if (!success) throw new Error(`the puts failed: ${new TextDecoder().decode(stderr)}`);
  return JSON.parse(new TextDecoder().decode(stdout)) as SteadyFigures;
}

async function main(puts: SteadyPuts): Promise<void> {
  const { servers, perSecond, inflight, valueBytes } = puts;
  using clients = new LoadClients(servers, connectionsFor(inflight));
  const { perSecond: reached, latencies, errors } = await runLoad(clients, {
    ...puts,
    work: "put",
    value: benchValue(valueBytes),
    mostPerSecond: perSecond,
  });
  const figures: SteadyFigures = {
    perSecond: reached,
    p50Ms: latencies.percentileMs(0.5),
    p99Ms: latencies.percentileMs(0.99),
    errors,
  };
  console.log(JSON.stringify(figures));
}

if (import.meta.main) await main(JSON.parse(Deno.args[0] ?? ""));
