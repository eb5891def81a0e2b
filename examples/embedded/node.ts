// Embeds a single-node cluster in a program. Run from this directory:
//
//     deno run --allow-net --allow-read --allow-write node.ts
//
// In your own project, map "@drafty/drafty" to mod.ts in your checkout, as deno.json does here.
import { startNode } from "@drafty/drafty";

await using node = await startNode({
  config: { nodes: [{ id: 1, host: "127.0.0.1", peerPort: 8001, clientPort: 9001 }] },
  node: 1,
  dataDirectory: "data",
  log: () => {},
});
node.onLeadershipChange(({ leader, term }) => console.error(`leader in term ${term}: ${leader ?? "none"}`));

const client = await node.client();
await client.put("colour", "green");
console.log((await client.get("colour"))?.text);
