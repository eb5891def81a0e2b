/** The dashboard of a real node, over HTTP. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { testOnLoopback } from "../../support/loopback.ts";
import { HttpCluster, HttpNode } from "../../support/api/http_node.ts";
import { writeTokens } from "../../support/api/token_files.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/dashboard.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const ASSETS = new URL("../../../src/api/dashboard/assets/", import.meta.url);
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
    const libraries = ["fastest-levenshtein.js", "preact.js", "preact_hooks.js", "uplot.js"];
    const served = [...files, ...libraries, "base.css", "similar_names.js", "units.js"];
    for (const name of served) {
      const { status, text } = await node.get(`/dashboard/${name}`);
      assertEquals(status, 200, name);
      for (const [, path] of text.matchAll(/^(?:import|export|\}).*?from ?"([^"]*)"/gm)) {
        assert(served.some((file) => path === `./${file}`), `${name} imports ${path}, which is not served`);
      }
    }
    assertEquals((await node.get("/dashboard/none.js")).status, 404);
  },
);

testOnLoopback("the overview includes unreachable members", async () => {
  await using node = await HttpNode.start(2, { adviseOnCluster: ({ code }) => `custom advice for ${code}` });
  const { nodes, cluster_id: clusterId, explanation } = JSON.parse((await node.get("/v1/overview")).text);
  assertMatch(explanation.join("\n"), /custom advice for onlyStaleReads/);
  assertEquals(clusterId, "local");
  assertEquals(nodes.map((one: { report: unknown }) => one.report !== null), [true, false]);
  assertEquals(nodes[0].unreachable_reason, "");
  golden("unreachable", nodes[1].unreachable_reason);
});

testOnLoopback(
  "the dashboard queries all nodes with the user's token",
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
    assertEquals((await get("/v1/overview", "an-unknown-token")).status, 401);
    const { nodes } = JSON.parse((await get("/v1/overview", "a-reader's-token")).text);
    assertEquals(nodes.map(({ report }: { report: unknown }) => report !== null), [true, true]);
    await Deno.remove(tokensFile);
  },
);
