/**
 * Runs the codec and Raft core microbenchmarks.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import type { Context, Measurement } from "./measurements.ts";

const FILES = ["codec_bench.ts", "server_bench.ts"];

/** A subset of the output of `deno bench --json`. */
interface BenchReport {
  readonly benches: readonly {
    readonly name: string;
    readonly results: readonly { readonly ok?: { readonly avg: number } }[];
  }[];
}

export async function measureMicro({ log }: Context): Promise<Measurement[]> {
  log(FILES.join(", "));
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["bench", "--quiet", "--no-check", "--allow-all", "--json", ...FILES.map(resolvePath)],
    stdin: "null",
    env: { NO_COLOR: "1" },
  }).output();
  if (!success) throw new Error(`deno bench failed: ${new TextDecoder().decode(stderr)}`);
  const { benches } = JSON.parse(new TextDecoder().decode(stdout)) as BenchReport;
  return benches.flatMap(({ name, results }) => {
    const ok = results[0]?.ok;
    if (ok === undefined) throw new Error(`${name} failed`);
    return [{ name, value: ok.avg / 1_000, unit: "µs" as const }];
  });
}

function resolvePath(file: string): string {
  return fileURLToPath(new URL(`../${file}`, import.meta.url));
}
