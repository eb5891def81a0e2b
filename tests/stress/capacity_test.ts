/** A reduced `deno task stress capacity`, on one node. */
import { APIS, CapacityCluster } from "./capacity.ts";
import { testOnProcesses } from "../support/registration.ts";

testOnProcesses(
  "one token's watches get their events and resume on every API, with the default limits",
  async () => {
    await using cluster = new CapacityCluster(() => {}, 1);
    await cluster.launch();
    const node = cluster.node(1);
    for (const [name, api] of Object.entries(APIS)) {
      const connections = name === "etcd" ? 600 : 20;
      await cluster.checkWatches(api, { connections, watches: 8 * connections }, [node, node]);
    }
    await cluster.checkLeases(node, 2_500);
  },
);
