// Embeds a single-node cluster in a program. Run from this directory:
//
//     deno run --allow-net --allow-read --allow-write node.ts
//
// In your own project, map "@drafty/drafty" to mod.ts in your checkout, as deno.json does here.
import { connect, parseClusterConfig, startNode } from "@drafty/drafty";

const config = parseClusterConfig(
  `
  [[nodes]]
  id = 1
  host = "127.0.0.1"
  peer_port = 8001
  client_port = 9001
  `,
  "node.ts", // source name for error messages
);
const node = await startNode({ config, node: 1, dataDirectory: "data", log: () => {} });

await using client = await connect("127.0.0.1:9001");
await client.put("colour", "green");
console.log((await client.get("colour"))?.text);

await node.stop();
