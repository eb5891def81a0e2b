/**
 * What floods at the HTTP port do to a leader's loop, to its place, and to two clients that write. Linux only.
 *
 *     deno run -A bench/http_floods.ts [--connections 200] [--seconds 8] [--only NAME] [--checkout DIRECTORY]
 *
 * Once a second, all connections send at the same moment (`http_flooder.ts`). The gets are those of a client that may
 * read; all else comes from strangers. `--checkout` runs the nodes of another version.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { sleep } from "../tests/chaos/waiting.ts";
import { FLOODS } from "./http_flooder.ts";
import { repeat } from "./repetition.ts";
import { standstillsIn } from "./watched_node.ts";

const WRITE_EVERY_MS = 10;

async function measure(
  name: string,
  connections: string,
  seconds: number,
  checkout: string,
): Promise<string> {
  await using cluster = new TestCluster({ hasHttp: true });
  for (const node of cluster.nodes) {
    Object.assign(node, { program: `${checkout}/bench/watched_node.ts`, permissions: ["--allow-all"] });
  }
  await cluster.startAll();
  const leader = cluster.node(await cluster.waitForLeader());
  const { httpPort } = leader.address;
  using client = cluster.client();
  using kv = await Deno.openKv(`http://127.0.0.1:${httpPort}`);
  await kv.set(["a"], 1);
  const term = async () => Math.max(...(await cluster.statuses()).map(({ term }) => term));
  const [termBefore, fromMs] = [await term(), Date.now()];
  const flooder = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", `${import.meta.dirname}/http_flooder.ts`, name, `${httpPort}`, connections],
  }).spawn();
  const endPuts = repeat(WRITE_EVERY_MS, () => client.put("a", "b"));
  const endSets = repeat(WRITE_EVERY_MS, () => kv.set(["a"], 1));
  await sleep(seconds * 1_000);
  flooder.kill();
  const [puts, sets] = await Promise.all([endPuts(), endSets()]);
  const turnMs = Math.max(
    0,
    ...standstillsIn(leader.log, fromMs, Date.now()).map(({ workedMs }) => workedMs),
  );
  return `${await term() - termBefore} elections, longest turn ${turnMs.toFixed(0)} ms, ` +
    `${leader.memoryMb("VmHWM").toFixed(0)} MB; puts: ${puts}; sets over HTTP: ${sets}`;
}

if (import.meta.main) {
  const { connections = "200", seconds = "8", only, checkout = `${import.meta.dirname}/..` } = parseArgs(
    Deno.args,
    {
      string: ["connections", "seconds", "only", "checkout"],
    },
  );
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any-token-will-do");
  for (const name of Object.keys(FLOODS).filter((name) => only === undefined || only === name)) {
    console.log(`${name}: ${await measure(name, `${connections}`, Number(seconds), `${checkout}`)}`);
  }
}
