/** A node with a reduced `limits.frame_bytes`. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { RequestError, RpcClient } from "../../../src/client/mod.ts";
import { runWith } from "../../cli/capture.ts";
import { testOnLoopback } from "../../node/loopback.ts";
import { HttpCluster } from "../http_node.ts";
import { readAll } from "../../client/raw_reads.ts";
import { redact } from "../../node/redact.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/frame_limit.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

testOnLoopback(
  "an oversized write is rejected with the limit's name, and concurrent writes succeed",
  async () => {
    await using cluster = new HttpCluster(1, "[limits]\nframe_bytes = 65536");
    await cluster.start(1);
    using client = new RpcClient({ servers: cluster.servers, timeoutMs: 20_000, attemptTimeoutMs: 20_000 });
    await client.put("first", "1");
    const [, error] = await Promise.all([
      client.put("before", "1"),
      assertRejects(() => client.put("long", new Uint8Array(500_000)), RequestError),
      client.put("after", "1"),
    ]);
    assertEquals([error.reason, error.mayHaveTakenEffect], ["frameTooLong", false]);
    golden("request", redact(error.message, { size: /\b500\d{3}\b/g }));
  },
);

testOnLoopback(
  "import shrinks its batches, and fails only on an entry that exceeds the limit by itself",
  async () => {
    await using cluster = new HttpCluster(1, "[limits]\nframe_bytes = 65536");
    await cluster.start(1);
    const server = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
    const importing = (count: number, valueBytes: number) => {
      const lines = Array.from(
        { length: count },
        (_, i) => `{"key":"k${i}","value":"${"v".repeat(valueBytes)}"}\n`,
      );
      const stream = () => ReadableStream.from([new TextEncoder().encode(lines.join(""))]);
      return runWith({ stream }, "client", "--server", server, "--timeout", "20s", "import", "-");
    };
    const { exitCode, out, err } = await importing(300, 3_000);
    assertEquals([exitCode, out], [0, "imported 300 keys\n"], err);
    using client = new RpcClient({ servers: cluster.servers, timeoutMs: 20_000 });
    assertEquals((await readAll(client)).length, 300);
    assertMatch((await importing(2, 100_000)).err, /\b100\d{3}\b.*limits\.frame_bytes/);
  },
);

testOnLoopback("import reports the line and key of an oversized entry", async () => {
  await using cluster = new HttpCluster(1, "[limits]\nframe_bytes = 65536");
  await cluster.start(1);
  const server = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  const lines = [["a", "1"], ["long", "v".repeat(100_000)], ["z", "1"]]
    .map(([key, value]) => JSON.stringify({ key, value }) + "\n");
  const stream = () => ReadableStream.from([new TextEncoder().encode(lines.join(""))]);
  const { err } = await runWith({ stream }, "client", "--server", server, "--timeout", "20s", "import", "-");
  assertMatch(err, /line 2\b.*\blong\b.*\b100\d{3}\b.*limits\.frame_bytes/);
});
