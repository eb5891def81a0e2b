/** A node whose operator has lowered `limits.frame_bytes`. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { DraftyClient, RequestError } from "../../src/client/mod.ts";
import { testOnLoopback } from "../node/loopback.ts";
import { HttpCluster } from "./http_node.ts";

testOnLoopback("a write that is too long is refused by name, and those around it are done", async () => {
  await using cluster = new HttpCluster(1, "[limits]\nframe_bytes = 65536");
  await cluster.start(1);
  using client = new DraftyClient({ servers: cluster.servers, timeoutMs: 20_000, attemptTimeoutMs: 20_000 });
  await client.put("first", "1");
  const [, error] = await Promise.all([
    client.put("before", "1"),
    assertRejects(() => client.put("long", new Uint8Array(500_000)), RequestError),
    client.put("after", "1"),
  ]);
  assertEquals([error.reason, error.mayHaveTakenEffect], ["frameTooLong", false]);
  assertMatch(error.message, /the request has 500\d{3} B, and limits\.frame_bytes of this node is 65536; /);
});
