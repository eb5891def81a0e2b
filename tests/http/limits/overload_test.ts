/** Deno's client repeats a request after a 503, and no call fails. So the node tells its operator that it has no room. */
import { assertEquals, assertRejects } from "@std/assert";
import { runtimePlatform } from "../../../src/client/mod.ts";
import { LEAST_MEMORY_BYTES } from "../../../src/config/limits.ts";
import type { LogDetails } from "../../../src/observability/console/mod.ts";
import { ClusterStore } from "../../../src/http/kv_connect/cluster_store.ts";
import { Refusal } from "../../../src/http/mod.ts";
import { HOST, testOnLoopback } from "../../node/loopback.ts";
import { HttpCluster } from "../http_node.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/overload.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** Bodies of this length fill the share of any machine long before all have begun. */
const BODY_BYTES = 2_000_000;
const SENDERS = 40;

testOnLoopback("a node that has no room for requests over HTTP warns, and names the limit", async () => {
  await using cluster = new HttpCluster(1);
  const logged: { line: string; level: LogDetails["level"] | undefined }[] = [];
  await cluster.start(1, { log: (line, details) => logged.push({ line, level: details?.level }) });
  const { host: hostname, httpPort: port = 0 } = cluster.config.nodes[0] ?? { host: "" };
  const head = `POST / HTTP/1.1\r\nhost: ${hostname}:${port}\r\nauthorization: Bearer x\r\n` +
    `content-length: ${BODY_BYTES}\r\n\r\n`;
  const senders: Deno.Conn[] = [];
  const refusal = Promise.withResolvers<void>();
  const readings: Promise<unknown>[] = [];
  try {
    while (senders.length < SENDERS) {
      const sender = await Deno.connect({ hostname, port });
      senders.push(sender);
      await sender.write(new TextEncoder().encode(head));
      const answer = new Uint8Array("HTTP/1.1 503".length);
      const noteRefusal = () => {
        if (new TextDecoder().decode(answer).endsWith("503")) refusal.resolve();
      };
      readings.push(sender.read(answer).then(noteRefusal, () => {}));
    }
    await Promise.race([refusal.promise, Promise.all(readings)]);
  } finally {
    for (const sender of senders) sender.close();
    await Promise.all(readings);
  }
  const [first] = logged.filter(({ line }) => line.includes("503"));
  golden("log", first?.line ?? "");
  assertEquals(first?.level, "warn");
});

testOnLoopback(
  "a watch for which the node has no memory is refused as overload, so that Deno asks again",
  async () => {
    await using cluster = new HttpCluster(1, `[limits]\nmemory_bytes = ${LEAST_MEMORY_BYTES}`);
    await cluster.start(1);
    const store = new ClusterStore({ host: HOST, port: cluster.servers[0]?.port ?? 0 }, runtimePlatform());
    const keys = Array.from({ length: 10 }, (_, at) => new Uint8Array(2_000).fill(at));
    const over = new AbortController();
    const watchMany = async () => {
      for (let count = 0; count < 1_000; count++) await store.watch("default", keys, over.signal).next();
    };
    try {
      const { code } = await assertRejects(watchMany, Refusal, "limits.memory_bytes");
      assertEquals(code, "overloaded");
    } finally {
      over.abort();
      store.close();
    }
  },
);
