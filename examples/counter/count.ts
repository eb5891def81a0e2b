// `deno run --allow-net --allow-read count.ts 5` adds 5 and prints the sum. Omit the number to only read it.
import { connect, loadClusterConfig } from "@drafty/drafty";

const servers = loadClusterConfig().nodes.map(({ host, clientPort }) => ({ host, port: clientPort }));
await using client = await connect({ servers });
const [amount] = Deno.args;
const options = { machine: "counter" }; // fail if the cluster runs a different state machine
const sum = amount === undefined
  ? (await client.stateMachine.query("", options)).results[0]
  : (await client.stateMachine.submit(amount, options)).result;
console.log(new TextDecoder().decode(sum));
