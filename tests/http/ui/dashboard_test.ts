/** The page of a real node, as a browser fetches it. */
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
  "the page and all that it is made of come from the node, and nothing may come from elsewhere",
  async () => {
    await using node = await HttpNode.start();
    const page = await node.fetch("/", AS_BROWSER);
    assertMatch(await page.text(), /^<!doctype html>/);
    assertEquals(page.status, 200);
    assertMatch(page.headers.get("content-security-policy") ?? "", /default-src 'none'; script-src 'self'/);
    const files = [...Deno.readDirSync(ASSETS)].map(({ name }) => name).filter((name) =>
      name !== "index.html"
    );
    for (const name of files) {
      const { status, text } = await node.get(`/page/${name}`);
      assertEquals([status, text], [200, await Deno.readTextFile(new URL(name, ASSETS))], name);
    }
    assertEquals((await node.get("/page/none.js")).status, 404);
  },
);

testOnLoopback("a node draws a picture of its cluster, with members that never answered", async () => {
  await using node = await HttpNode.start(2, { adviseOnCluster: ({ code }) => `our words for ${code}` });
  const { nodes, clusterId, sentences } = JSON.parse((await node.get("/page/picture")).text);
  assertMatch(sentences.at(-1), /our words for onlyStaleReads/);
  assertEquals(clusterId, "sight");
  assertEquals(nodes.map((one: { report: unknown }) => one.report !== null), [true, false]);
  assertEquals(nodes[0].silence, "");
  golden("unreachable", nodes[1].silence);
});

testOnLoopback(
  "the page sees all nodes with the token of whoever looks, and does what his role may",
  async () => {
    await using cluster = new HttpCluster(2);
    const tokensFile = await Deno.makeTempFile({ prefix: "drafty-tokens-" });
    await writeTokens(tokensFile, [
      { name: "reader", role: "read", token: "a-reader's-token" },
      { name: "admin", role: "admin", token: "an-admin's-token" },
    ]);
    const config = { ...cluster.config, tokensFile };
    await Promise.all([1, 2].map((node) => cluster.start(node, { config })));
    const ask = async (path: string, token: string) => {
      const response = await cluster.fetch(1, path, { headers: { authorization: `Bearer ${token}` } });
      return { status: response.status, text: await response.text() };
    };
    assertEquals((await ask("/page/picture", "a-stranger's-token")).status, 401);
    const { nodes } = JSON.parse((await ask("/page/picture", "a-reader's-token")).text);
    assertEquals(nodes.map(({ report }: { report: unknown }) => report !== null), [true, true]);
    assertEquals((await ask("/page/admin", "a-reader's-token")).status, 403);
    assertEquals((await ask("/page/admin", "an-admin's-token")).status, 204);
    await Deno.remove(tokensFile);
  },
);

testOnLoopback("an action whose wish never comes gives up its place", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  using connection = await Deno.connect({
    hostname: "127.0.0.1",
    port: cluster.config.nodes[0]?.httpPort ?? 0,
  });
  const head =
    "POST /page/transfer HTTP/1.1\r\nHost: localhost\r\nx-drafty-page: yes\r\ncontent-length: 9\r\n\r\n";
  await connection.write(new TextEncoder().encode(head));
  const answer = new Uint8Array(1_000);
  await connection.read(answer);
  assertMatch(new TextDecoder().decode(answer), /^HTTP\/1.1 400/);
});

testOnLoopback("a host that is no text is refused, and does not become a member", async () => {
  await using node = await HttpNode.start();
  for (const host of [{ toString: 1 }, null, undefined]) {
    const body = JSON.stringify({ node: 2, host, peerPort: 1, clientPort: 2 });
    const response = await node.fetch("/page/register", {
      method: "POST",
      headers: { "x-drafty-page": "yes" },
      body,
    });
    assertMatch(`${response.status} ${await response.text()}`, /^400 .*\bhost\b/);
  }
});
