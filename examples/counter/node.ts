// Runs one node of the replicated counter. From this directory, in three terminals:
//
//     deno run --allow-net --allow-read --allow-write node.ts 1
//     deno run --allow-net --allow-read --allow-write node.ts 2
//     deno run --allow-net --allow-read --allow-write node.ts 3
import { loadClusterConfig, startNode } from "@drafty/drafty";
import { Counter } from "./counter.ts";

const id = Number(Deno.args[0]);
const config = loadClusterConfig(); // ./cluster.toml, or three nodes on 127.0.0.1
const node = await startNode({ config, node: id, dataDirectory: `data/${id}`, machine: new Counter() });

Deno.addSignalListener("SIGTERM", () => void node.stop());
Deno.addSignalListener("SIGINT", () => void node.stop());
const { reason, error } = await node.exited;
console.error(reason);
Deno.exit(error === undefined ? 0 : 1);
