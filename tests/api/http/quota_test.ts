import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { connect, QuotaExceededError } from "../../../src/client/mod.ts";
import { goldenFile } from "../../support/golden.ts";
import { WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { permitted, run } from "../../support/cli/capture.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import expected from "./testdata/quota.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);
const { isAllowed, named } = await permitted("net", "read", "write");

Deno.test(named("a full store reports its quota, and accepts writes again after a delete"), {
  ignore: !isAllowed,
}, async () => {
  await using cluster = new HttpCluster(1, "[storage]\nquota_bytes = 3500");
  await cluster.start(1);
  await using client = await connect({ servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS });
  const value = "x".repeat(1_000);
  await client.put("a", value);
  // These share one frame, and only some of them fit.
  const puts = await Promise.allSettled(["b", "c", "d", "a"].map((key) => client.put(key, value)));
  assertEquals(puts.map((put) => put.status === "rejected" ? put.reason.code : "ok"), [
    "ok",
    "ok",
    "quotaExceeded",
    "ok",
  ]);
  const error = await assertRejects(() => client.put("e", value, { ttlMs: 1_000 }), QuotaExceededError);
  golden("error", error.message);
  assertEquals(await client.count(), 3);

  assertMatch(
    (await cluster.get(1, "/metrics")).text,
    /^drafty_quota_used_bytes 3243$[^]*^drafty_quota_bytes 3500$/m,
  );
  const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  // By default, both commands give a node only one second to respond.
  for (const [command, ...flags] of [["status", "--wait", "healthy"], ["explain"]] as const) {
    const { out } = await run(command, ...flags, "--server", servers, "--timeout", "1m");
    golden(command, out.split("\n").filter((line) => line.includes("quota")));
  }

  await client.delete("a");
  await client.put("d", value);
});
