// Counts, or tells how far: `deno run --allow-net --allow-read count.ts 5` adds 5; without a number it only asks.
import { connect, loadClusterConfig } from "@drafty/drafty";

const servers = loadClusterConfig().nodes.map(({ host, clientPort }) => ({ host, port: clientPort }));
await using client = await connect({ servers });
const [step] = Deno.args;
const options = { machine: "counter" }; // a cluster that runs another machine refuses
const sum = step === undefined
  ? (await client.stateMachine.query("", options)).results[0]
  : (await client.stateMachine.submit(step, options)).result;
console.log(new TextDecoder().decode(sum));
