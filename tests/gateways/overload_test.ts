/** Deno's client repeats a request after a 503 in silence. So only the node can tell people that it has no room. */
import { assertEquals, assertMatch } from "@std/assert";
import type { LogDetails } from "../../src/console/mod.ts";
import { testOnLoopback } from "../node/loopback.ts";
import { HttpCluster } from "./http_node.ts";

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
  assertMatch(first?.line ?? "", /^node 1 http port: answers 503: too much .* \(limits\.memory_bytes\)/);
  assertEquals(first?.level, "warn");
});
