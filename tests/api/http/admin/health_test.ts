/** The health and status endpoints of a real node. */
import { assertEquals } from "@std/assert";
import type { StateMachine } from "../../../../src/state_machine/mod.ts";
import { RpcClient } from "../../../../src/client/mod.ts";
import { testOnLoopback } from "../../../support/loopback.ts";
import { HttpNode } from "../../../support/api/http_node.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/health.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

testOnLoopback("a leader is ready, and /v1/status uses the CLI's field names", async () => {
  await using node = await HttpNode.start();
  using client = new RpcClient({ servers: [{ host: "127.0.0.1", port: node.clientPort }] });
  await client.put("colour", "green");
  assertEquals(await node.get("/healthz"), { status: 200, text: "ok\n" });
  assertEquals(await node.get("/readyz"), { status: 200, text: "ok\n" });
  const [{ uptime_ms, free_bytes, version, cluster_uid, quota_bytes, ...status }] = JSON.parse(
    (await node.get("/v1/status")).text,
  );
  assertEquals(
    [typeof uptime_ms, typeof free_bytes, typeof version, typeof cluster_uid],
    ["number", "number", "string", "string"],
  );
  assertEquals(typeof quota_bytes, "number"); // depends on the host's memory
  const { term, commit_index: commitIndex } = status;
  assertEquals(status, {
    node: 1,
    reachable: true,
    rejection: null,
    cluster: "local",
    member: "voter",
    role: "leader",
    term,
    last_log_index: commitIndex,
    commit_index: commitIndex,
    last_applied: commitIndex,
    leader: 1,
    unresponsive_followers: [],
    used_bytes: 91,
    machine: null,
    machine_version: null,
    needs_version: "0.6.0",
    keys: 1,
    bytes: 11,
    write_block: "none",
  });
});

testOnLoopback("a node without peers is live, and reports why it is not ready", async () => {
  await using node = await HttpNode.start(3, { newCluster: false });
  assertEquals((await node.get("/healthz")).status, 200);
  const { status, text } = await node.get("/readyz");
  assertEquals(status, 503);
  golden("empty-disk", text);
});

testOnLoopback("a node with a custom state machine serves health checks but not KV Connect", async () => {
  const machine: StateMachine = {
    name: "nothing",
    sizeBytes: 0,
    digest: 0,
    apply: () => new Uint8Array(),
    query: () => [],
    snapshot: () => [],
    restore() {},
  };
  await using node = await HttpNode.start(1, { machine });
  assertEquals((await node.get("/healthz")).status, 200);
  assertEquals((await node.get("/kv/snapshot_read")).status, 404);
  const opened = await node.fetch("/", { method: "POST" });
  assertEquals(opened.status, 404);
  golden("custom-state-machine", await opened.text());
});
