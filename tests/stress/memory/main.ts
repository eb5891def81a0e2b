/**
 * Checks that nodes with default settings survive within a memory limit that the kernel enforces. Needs Linux and root.
 *
 * ```sh
 * deno task stress memory [LOAD...] [--limit-mib 512] [--writes 2000] [--program ./drafty]
 * ```
 *
 * @module
 */
import { assert } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { SMALL_HOST_BYTES } from "../../../src/runtime/memory/memory_budget.ts";
import { build } from "../../../tools/build.ts";
import { fillAndRestart } from "./fill.ts";
import { applyLargeJobs } from "./large_jobs.ts";
import { LimitedCluster } from "./limited_cluster.ts";
import { applyCrowd, applyPressure, ETCD, NATIVE } from "./pressure.ts";
import { applySmallObjects } from "./small_objects.ts";

const LOADS = ["fill", "jobs", "native", "native-tls", "etcd", "etcd-tls", "crowd-tls", "small-tls"];

if (import.meta.main) {
  const args = parseArgs(Deno.args, { string: ["limit-mib", "writes", "program"] });
  const limitBytes = args["limit-mib"] === undefined ? SMALL_HOST_BYTES : Number(args["limit-mib"]) * 2 ** 20;
  const writeCount = Number(args.writes ?? 2_000);
  using cleanup = new DisposableStack();
  const executable = args.program?.toString() ??
    cleanup.adopt(Deno.makeTempFileSync({ prefix: "drafty-" }), Deno.removeSync);
  if (args.program === undefined) await build(executable);
  for (const name of args._.length > 0 ? args._.map(String) : LOADS) {
    assert(LOADS.includes(name), `unknown load ${name}; choose from ${LOADS.join(", ")}`);
    await LimitedCluster.run({ executable, limitBytes, hasTls: name.endsWith("-tls") }, (cluster) => {
      console.log(`${name}: limit ${limitBytes / 2 ** 20} MiB, quota ${cluster.budget.quotaBytes / 1e6} MB`);
      if (name === "jobs") return applyLargeJobs(cluster, writeCount);
      if (name === "fill") return fillAndRestart(cluster);
      if (name === "crowd-tls") return applyCrowd(cluster);
      if (name === "small-tls") return applySmallObjects(cluster);
      return applyPressure(cluster, name.startsWith("etcd") ? ETCD : NATIVE, writeCount);
    });
  }
  console.log("passed");
}
