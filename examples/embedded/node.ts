// A node inside your own program, here a cluster of one. In this folder:
//
//     deno run --allow-net --allow-read --allow-write node.ts
//
// In a project of your own, let "@drafty/drafty" be the mod.ts of your checkout, as deno.json does here.
import { connect, parseClusterConfig, startNode } from "@drafty/drafty";

const config = parseClusterConfig(
  `
  [[nodes]]
  id = 1
  host = "127.0.0.1"
  peer_port = 8001
  client_port = 9001
  `,
  "node.ts", // what error messages call it
);
const node = await startNode({ config, node: 1, dataDirectory: "data", log: () => {} });

await using client = await connect("127.0.0.1:9001");
await client.put("colour", "green");
console.log((await client.get("colour"))?.text);

await node.stop();
