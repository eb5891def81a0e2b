/**
 * drafty's queues compared with BullMQ and GroupMQ on Redis. This starts the servers and installs the
 * clients. The load is `bench/queues/load.mjs`, which runs in Node, as their users do.
 *
 * @module
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { freePorts } from "../../src/platform/net/free_ports.ts";
import { measureBacklogs } from "../queues/backlog.ts";
import { DraftyCluster } from "./drafty_cluster.ts";
import { run, type Settings } from "./measurement.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const PACKAGES = ["bullmq@6.9.14", "groupmq@1.1.0", "ioredis@6.2.0"];
/** The numbers of jobs are for this `--keys`, and scale with it. */
const FULL_SCALE_KEYS = 100_000;

export async function measureQueues(settings: Settings): Promise<void> {
  const { programs, rounds, keys } = settings;
  const folder = Deno.makeTempDirSync({ dir: settings.folder });
  await run("npm", [
    "install",
    "--prefix",
    folder,
    "--prefer-offline",
    "--no-audit",
    "--no-fund",
    ...PACKAGES,
  ]);
  await using cleanup = new AsyncDisposableStack();
  const systems = [];
  const builds = [{ side: "drafty", executable: programs.drafty, checkout: ROOT }];
  if (programs.baseline !== undefined) {
    builds.push({ side: "baseline", executable: programs.baseline, checkout: dirname(programs.baseline) });
  }
  for (const { side, executable, checkout } of builds) {
    const config = `${checkout}/deno.json`;
    if (!existsSync(config)) {
      throw new Error(`--baseline must be in its checkout, which has its client; found no ${config}`);
    }
    const tool = pathToFileURL(join(checkout, "tools/npm_package.ts")).href;
    const script = "await (await import(Deno.args[0])).buildNpmPackage(Deno.args[1])";
    await run(Deno.execPath(), ["eval", "--config", config, script, tool, `${folder}/${side}`]);
    await run(executable, ["help"]); // a build's first start fills a cache, and takes more memory
    for (const nodeCount of [1, 3]) {
      const cluster = cleanup.use(
        new DraftyCluster({ ...settings, programs: { ...programs, drafty: executable } }, { nodeCount }),
      );
      await cluster.startAll();
      // With its own CLI, because this build may not understand the status of a baseline.
      const { host, clientPort, httpPort } = cluster.node(1).address;
      await run(executable, ["status", `--server=${host}:${clientPort}`, "--wait=healthy", "--timeout=1m"]);
      const httpAddress = `${host}:${httpPort}`;
      systems.push({ side, pids: cluster.pids, servers: cluster.servers, httpAddress });
    }
  }
  for (const appendfsync of ["always", "everysec"]) {
    const [redisPort] = freePorts("127.0.0.1", 1);
    const options = { bind: "127.0.0.1", port: redisPort, save: "", appendonly: "yes", appendfsync };
    const redis = new Deno.Command("redis-server", {
      args: Object.entries(options).flatMap(([name, value]) => [`--${name}`, `${value}`]),
      cwd: Deno.makeTempDirSync({ dir: folder }),
      stdout: "null",
    });
    const pids = [cleanup.use(redis.spawn()).pid];
    for (const library of appendfsync === "always" ? ["BullMQ", "GroupMQ"] : ["BullMQ"]) {
      systems.push({ side: `${library}, ${appendfsync}`, library, pids, redisPort });
    }
  }
  const plan = JSON.stringify({ folder, systems, rounds, scale: keys / FULL_SCALE_KEYS });
  // It prints its samples to this process's standard output.
  const { code } = await new Deno.Command("node", { args: [`${ROOT}bench/queues/load.mjs`, plan] }).spawn()
    .status;
  if (code !== 0) throw new Error(`the load exited with code ${code}`);
  measureBacklogs(rounds, keys / FULL_SCALE_KEYS);
}
