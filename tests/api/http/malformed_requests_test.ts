/** Malformed HTTP requests are client errors, never internal errors. */
import { assertEquals, assertMatch } from "@std/assert";
import { MAX_TOKEN_BYTES } from "../../../packraft/mod.ts";
import { testOnLoopback } from "../../support/loopback.ts";
import { TestGateway } from "../../support/api/test_gateway.ts";
import { HttpCluster } from "../../support/api/http_node.ts";

testOnLoopback("no route fails on a malformed token or Host header", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  const port = cluster.config.nodes[0]?.httpPort ?? 0;
  const routes = [
    "GET /v1/status",
    "GET /metrics",
    "GET /v1/overview",
    "GET /v1/kv",
    "POST /v1/txn",
    "POST /",
  ];
  const malformed = [
    ["localhost", "é"],
    ["localhost", "a".repeat(MAX_TOKEN_BYTES + 1)],
    ["localhost:99999", "a"],
    ["127.1.2.3.4", "a"],
  ];
  for (const route of routes) {
    for (const [host, token] of malformed) {
      // fetch() does not send such headers.
      using connection = await Deno.connect({ hostname: "127.0.0.1", port });
      const head = `${route} HTTP/1.1\r\nhost: ${host}\r\nauthorization: Bearer ${token}\r\n\r\n`;
      await connection.write(new TextEncoder().encode(head));
      const response = new Uint8Array("HTTP/1.1 200".length);
      await connection.read(response);
      assertMatch(new TextDecoder().decode(response), / (200|400|401)$/, head);
    }
  }
});

Deno.test("KV Connect rejects protocol versions that are not integers", async () => {
  for (const version of [{ toString: 1 }, null, "3", [3]]) {
    const response = await new TestGateway().respond("/", JSON.stringify({ supportedVersions: [version] }));
    assertEquals(response.headers.get("drafty-error-code"), "badRequest");
  }
});
