/** The dashboard of a real node, over HTTP. */
import { assertEquals, assertMatch } from "@std/assert";
import { testOnLoopback } from "../../node/loopback.ts";
import { HttpCluster, HttpNode } from "../http_node.ts";
import { writeTokens } from "../token_files.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/dashboard.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const ASSETS = new URL("../../../src/http/ui/assets/", import.meta.url);
const AS_BROWSER = { headers: { accept: "text/html,application/xhtml+xml" } };

testOnLoopback(
  "the node serves all dashboard assets, and the CSP forbids other sources",
  async () => {
    await using node = await HttpNode.start();
    const page = await node.fetch("/", AS_BROWSER);
    assertMatch(await page.text(), /^<!doctype html>/);
    assertEquals(page.status, 200);
    assertMatch(page.headers.get("content-security-policy") ?? "", /default-src 'none'; script-src 'self'/);
    const files = [...Deno.readDirSync(ASSETS)].map(({ name }) => name).filter((name) =>
      name !== "index.html"
    );
    for (const name of [...files, "base.css", "preact.js", "preact_hooks.js", "uplot.js"]) {
      const { status, text } = await node.get(`/dashboard/${name}`);
      assertEquals(status, 200, name);
      assertEquals(
        text.match(/^import.*?from ?"\w[^"]*"/m),
        null,
        `${name} has an unresolved package import`,
      );
    }
    assertEquals((await node.get("/dashboard/none.js")).status, 404);
  },
);

testOnLoopback("the overview includes unreachable members", async () => {
  await using node = await HttpNode.start(2, { adviseOnCluster: ({ code }) => `custom advice for ${code}` });
  const { nodes, clusterId, explanation } = JSON.parse((await node.get("/dashboard/overview")).text);
  assertMatch(explanation.at(-1), /custom advice for onlyStaleReads/);
  assertEquals(clusterId, "local");
  assertEquals(nodes.map((one: { report: unknown }) => one.report !== null), [true, false]);
  assertEquals(nodes[0].unreachableReason, "");
  golden("unreachable", nodes[1].unreachableReason);
});

testOnLoopback(
  "the dashboard queries all nodes with the user's token and enforces its role",
  async () => {
    await using cluster = new HttpCluster(2);
    const tokensFile = await Deno.makeTempFile({ prefix: "drafty-tokens-" });
    await writeTokens(tokensFile, [
      { name: "reader", role: "read", token: "a-reader's-token" },
      { name: "admin", role: "admin", token: "an-admin's-token" },
    ]);
    const config = { ...cluster.config, tokensFile };
    await Promise.all([1, 2].map((node) => cluster.start(node, { config })));
    const get = async (path: string, token: string) => {
      const response = await cluster.fetch(1, path, { headers: { authorization: `Bearer ${token}` } });
      return { status: response.status, text: await response.text() };
    };
    assertEquals((await get("/dashboard/overview", "an-unknown-token")).status, 401);
    const { nodes } = JSON.parse((await get("/dashboard/overview", "a-reader's-token")).text);
    assertEquals(nodes.map(({ report }: { report: unknown }) => report !== null), [true, true]);
    assertEquals((await get("/dashboard/admin", "a-reader's-token")).status, 403);
    assertEquals((await get("/dashboard/admin", "an-admin's-token")).status, 204);
    await Deno.remove(tokensFile);
  },
);

testOnLoopback("an action whose body never arrives times out", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  using connection = await Deno.connect({
    hostname: "127.0.0.1",
    port: cluster.config.nodes[0]?.httpPort ?? 0,
  });
  const head =
    "POST /dashboard/transfer HTTP/1.1\r\nHost: localhost\r\nx-drafty-dashboard: yes\r\ncontent-length: 9\r\n\r\n";
  await connection.write(new TextEncoder().encode(head));
  const response = new Uint8Array(1_000);
  await connection.read(response);
  assertMatch(new TextDecoder().decode(response), /^HTTP\/1.1 400/);
});

testOnLoopback("adding a member with a non-string host is rejected", async () => {
  await using node = await HttpNode.start();
  for (const host of [{ toString: 1 }, null, undefined]) {
    const body = JSON.stringify({ node: 2, host, peerPort: 1, clientPort: 2 });
    const response = await node.fetch("/dashboard/register", {
      method: "POST",
      headers: { "x-drafty-dashboard": "yes" },
      body,
    });
    assertMatch(`${response.status} ${await response.text()}`, /^400 .*\bhost\b/);
  }
});
