/** Deno's client silently retries a 503, so the node must log overload for operators to notice. */
import { assertEquals } from "@std/assert";
import type { LogDetails } from "../../../src/observability/console/mod.ts";
import { testOnLoopback } from "../../node/loopback.ts";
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
