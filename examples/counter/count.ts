// Counts, or tells how far: `deno run --allow-net --allow-read count.ts 5` adds 5; without a number it only asks.
import { loadClusterConfig, RpcClient } from "@drafty/drafty";

const servers = loadClusterConfig().nodes.map(({ host, clientPort }) => ({ host, port: clientPort }));
using client = new RpcClient({ servers });
const [step] = Deno.args;
const options = { machine: "counter" }; // a cluster that runs another machine refuses
const sum = step === undefined
  ? (await client.query("", options))[0]
  : (await client.submit(step, options)).result;
console.log(new TextDecoder().decode(sum));
