import { assertEquals } from "@std/assert";
import { DraftyCluster } from "../../bench/suite/drafty_cluster.ts";
import type { Settings } from "../../bench/suite/measurement.ts";
import { parseClusterConfig } from "../../src/config/mod.ts";
import { testOnLoopback } from "../support/loopback.ts";

testOnLoopback("the benchmark's nodes keep Deno's KV client, instead of naming another node", async () => {
  await using cluster = new DraftyCluster({ programs: {}, keys: 0 } as Settings);
  for (const { id } of cluster.nodes) {
    const path = `${cluster.directory}/node-${id}.toml`;
    assertEquals(parseClusterConfig(await Deno.readTextFile(path), path).kvFailover, "never");
  }
});
