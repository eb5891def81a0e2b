/**
 * Generates puts at a fixed rate and prints the results as JSON. Runs in a separate process to keep the load
 * off the caller's event loop.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import {
  benchValue,
  defaultConnections,
  LoadClients,
  runLoad,
} from "../../src/cli/commands/bench/load/mod.ts";
import type { ServerAddress } from "../../src/client/mod.ts";

export interface SteadyPuts {
  readonly servers: readonly ServerAddress[];
  readonly perSecond: number;
  /** Maximum number of puts in flight. */
  readonly inflight: number;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly keys: number;
  readonly valueBytes: number;
}

export interface LoadSummary {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly errors: number;
}

const PROGRAM = fileURLToPath(new URL(import.meta.url));

/** Runs this module as a child process. */
export async function runSteadyPuts(puts: SteadyPuts): Promise<LoadSummary> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--allow-all", "--quiet", PROGRAM, JSON.stringify(puts)],
    stdin: "null",
  }).output();
  if (!success) throw new Error(`the puts failed: ${new TextDecoder().decode(stderr)}`);
  return JSON.parse(new TextDecoder().decode(stdout)) as LoadSummary;
}

async function main(puts: SteadyPuts): Promise<void> {
  const { servers, perSecond, inflight, valueBytes } = puts;
  using clients = new LoadClients(servers, defaultConnections(inflight));
  const { perSecond: reached, latencies, errors } = await runLoad(clients, {
    ...puts,
    operation: "put",
    value: benchValue(valueBytes),
    maxPerSecond: perSecond,
  });
  const measurements: LoadSummary = {
    perSecond: reached,
    p50Ms: latencies.percentileMs(0.5),
    p99Ms: latencies.percentileMs(0.99),
    errors,
  };
  console.log(JSON.stringify(measurements));
}

if (import.meta.main) await main(JSON.parse(Deno.args[0] ?? ""));
