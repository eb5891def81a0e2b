/** Deno's client silently retries a 503, so the node must log overload for operators to notice. */
import { assertEquals, assertRejects } from "@std/assert";
import { runtimePlatform } from "../../../src/client/mod.ts";
import { MIN_MEMORY_BYTES } from "../../../src/config/limits.ts";
import type { LogDetails } from "../../../src/observability/console/mod.ts";
import { ClusterStore } from "../../../src/http/gateway/cluster_store.ts";
import { HttpError } from "../../../src/http/mod.ts";
import { HOST, testOnLoopback } from "../../node/loopback.ts";
import { HttpCluster } from "../http_node.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/overload.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** `SENDERS` bodies of this size exceed the request pool on any host. */
const BODY_BYTES = 2_000_000;
const SENDERS = 40;

testOnLoopback("an exhausted HTTP request pool logs a warning that names the limit", async () => {
  await using cluster = new HttpCluster(1);
  const logged: { line: string; level: LogDetails["level"] | undefined }[] = [];
  await cluster.start(1, { log: (line, details) => logged.push({ line, level: details?.level }) });
  const { host: hostname, httpPort: port = 0 } = cluster.config.nodes[0] ?? { host: "" };
  const head = `POST / HTTP/1.1\r\nhost: ${hostname}:${port}\r\nauthorization: Bearer x\r\n` +
    `content-length: ${BODY_BYTES}\r\n\r\n`;
  const senders: Deno.Conn[] = [];
  const rejection = Promise.withResolvers<void>();
  const reads: Promise<unknown>[] = [];
  try {
    while (senders.length < SENDERS) {
      const sender = await Deno.connect({ hostname, port });
      senders.push(sender);
      await sender.write(new TextEncoder().encode(head));
      const response = new Uint8Array("HTTP/1.1 503".length);
      const onResponse = () => {
        if (new TextDecoder().decode(response).endsWith("503")) rejection.resolve();
      };
      reads.push(sender.read(response).then(onResponse, () => {}));
    }
    await Promise.race([rejection.promise, Promise.all(reads)]);
  } finally {
    for (const sender of senders) sender.close();
    await Promise.all(reads);
  }
  const [first] = logged.filter(({ line }) => line.includes("503"));
  golden("log", first?.line ?? "");
  assertEquals(first?.level, "warn");
});

testOnLoopback(
  "a watch over the memory limit is rejected as overloaded, so that Deno retries",
  async () => {
    await using cluster = new HttpCluster(1, `[limits]\nmemory_bytes = ${MIN_MEMORY_BYTES}`);
    await cluster.start(1);
    const store = new ClusterStore({ host: HOST, port: cluster.servers[0]?.port ?? 0 }, runtimePlatform());
    const keys = Array.from({ length: 10 }, (_, at) => new Uint8Array(2_000).fill(at));
    const controller = new AbortController();
    const watchMany = async () => {
      for (let count = 0; count < 1_000; count++) {
        await store.watch("default", keys, controller.signal).next();
      }
    };
    try {
      const { code } = await assertRejects(watchMany, HttpError, "limits.memory_bytes");
      assertEquals(code, "overloaded");
    } finally {
      controller.abort();
      store.close();
    }
  },
);
