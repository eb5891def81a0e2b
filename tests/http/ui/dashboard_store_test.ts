/** The dashboard's API for browsing keys and running admin actions. */
import { assertEquals, assertMatch } from "@std/assert";
import { connect } from "../../../src/client/mod.ts";
import { formatValue } from "../../../src/http/ui/store_routes.ts";
import { testOnLoopback } from "../../node/loopback.ts";
import { HttpNode } from "../http_node.ts";
import { redact } from "../../node/redact.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/dashboard_store.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

testOnLoopback("keys are formatted and paginated, and changes are listed", async () => {
  await using node = await HttpNode.start();
  await using store = await connect(`127.0.0.1:${node.clientPort}`);
  const shop = store.database("shop");
  for (let i = 0; i < 60; i++) await shop.put(["users", i], `user ${i}`);
  await store.put(Uint8Array.of(0, 255), "bytes");

  const read = async (path: string) => JSON.parse((await node.get(path)).text);
  const databases: { database: string; keyCount: number }[] = await read("/dashboard/databases");
  assertEquals(databases.map(({ database, keyCount }) => [database, keyCount]), [["", 1], ["shop", 60]]);
  assertEquals((await read("/dashboard/keys")).entries[0], {
    key: "bytes 00ff",
    value: "bytes",
    ttlMs: null,
  });

  const prefix = encodeURIComponent('["users"]');
  const first = await read(`/dashboard/keys?database=shop&prefix=${prefix}`);
  assertEquals(first.entries[1], { key: '[ "users", 1 ]', value: '"user 1"', ttlMs: null });
  const second = await read(`/dashboard/keys?database=shop&prefix=${prefix}&from=${first.next}`);
  assertEquals([first.entries.length, second.entries.length, second.next], [50, 10, ""]);
  assertMatch((await node.get("/dashboard/keys?database=shop&prefix=users")).text, /JSON array/);

  const { version } = await shop.put(["users", 1], "ada");
  await shop.delete(["users", 2]);
  const before = (BigInt(`0x${version}`) - (1n << 16n)).toString(16).padStart(20, "0");
  assertEquals((await read(`/dashboard/changes?database=shop&after=${before}`)).changes, [
    { kind: "set", key: '[ "users", 1 ]', value: '"ada"' },
    { kind: "deleted", key: '[ "users", 2 ]', value: "" },
  ]);
});

testOnLoopback("admin actions require the CSRF header and a valid body", async () => {
  await using node = await HttpNode.start();
  const post = (headers: Record<string, string>, action: unknown) =>
    node.fetch("/dashboard/snapshot", { method: "POST", headers, body: JSON.stringify(action) });
  const foreign = await post({}, { node: 1 });
  assertEquals([foreign.status, await foreign.text()], [400, "the header x-drafty-dashboard is missing\n"]);
  const wrong = await post({ "x-drafty-dashboard": "yes" }, { node: "1" });
  assertEquals(wrong.status, 400);
  golden("invalid-node", await wrong.text());
  const own = await post({ "x-drafty-dashboard": "yes" }, { node: 1 });
  golden("snapshot", redact(await own.text(), { index: /(?<=(entry|index) )\d+/g }));
});

testOnLoopback("requests that need no CORS preflight never reach the store", async () => {
  await using node = await HttpNode.start();
  const dashboard = ["databases", "keys?prefix=a", "changes?prefix=a", "snapshot"].map((name) =>
    `/dashboard/${name}`
  );
  for (const path of [...dashboard, "/", "/kv/snapshot_read", "/kv/watch", "/db/a/kv/atomic_write"]) {
    for (const method of ["GET", "HEAD", "POST", "OPTIONS"]) {
      // Browsers add Basic credentials from a URL without a preflight.
      for (const headers of [[], [["authorization", "Basic YTpi"]]]) {
        const response = await node.fetch(path, { method, headers });
        await response.body?.cancel();
        assertMatch(`${response.status}`, /^40[0145]$/, `${method} ${path}`);
        assertEquals(response.headers.get("access-control-allow-origin"), null);
      }
    }
  }
});

Deno.test("long multi-byte text is truncated and still shown as text", () => {
  for (const character of ["x", "я", "漢", "🦕"]) {
    const value = new TextEncoder().encode(`.${character.repeat(9_000)}`);
    assertMatch(formatValue({ value, encoding: "bytes" }), new RegExp(`^\\.(${character})+.?…$`));
  }
});
