/** Runs the Keyv and unstorage programs of docs/guides/recipes.md with the versions that it installs. */
import { assertEquals } from "@std/assert";
import { programProblem, testOnProcesses } from "../support/registration.ts";
import { HttpCluster } from "../support/api/http_node.ts";
import { installNpmClient, run } from "../support/api/kv_clients.ts";
import { readCodeBlocks } from "../support/processes/sandbox.ts";

/** The clock is frozen, so that no TTL ends by accident. */
const PRELUDE = `import assert from "node:assert/strict";
  let nowMs = Date.now();
  Date.now = () => nowMs;`;

/** By heading. Each continues the guide's program. */
const CHECKS = {
  "Keyv": `
    cache.on("error", assert.ifError);
    await store.client.getRoles(); // the adapter's connection check
    await cache.set("a", 1);
    await cache.set("b", 2);
    assert.deepEqual(await cache.get(["a", "missing"]), [1, undefined]);
    assert.deepEqual([await cache.delete("a"), await cache.has("a")], [true, false]);
    nowMs += 61_000;
    assert.equal(await cache.get("user:1"), undefined);
    assert.deepEqual(await store.client.getAll().keys(), ["cache:b"]);
    const other = new Keyv({ store: new KeyvEtcd(store.opts.url), namespace: "other" });
    await other.set("b", 3);
    await cache.clear();
    assert.equal(await other.get("b"), 3);
    assert.equal(await cache.has("b"), false);`,
  "unstorage": `
    await storage.setItem("brief", 1, { ttl: 0.1 });
    while (await storage.hasItem("brief"));
    const kv = await storage.getMount().driver.getInstance();
    await kv.set(["other", "user"], 1);
    assert.deepEqual(await storage.getKeys(), ["user:1"]);
    await storage.clear();
    assert.deepEqual([await storage.getKeys(), (await kv.get(["other", "user"])).value], [[], 1]);`,
};

const readBlock = (heading: string, language: string) =>
  readCodeBlocks("guides/recipes", heading, language)[0]!;

testOnProcesses("Keyv and unstorage work as the guide shows", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  const packages = Object.keys(CHECKS).flatMap((heading) =>
    readBlock(heading, "sh").trim().split(" ").slice(2)
  );
  const program = `${await installNpmClient(`${cluster.directory}/app`, ...packages)}/app.mjs`;
  for (const [heading, checks] of Object.entries(CHECKS)) {
    const source = readBlock(heading, "js").replace(":9101", `:${cluster.config.nodes[0]?.httpPort}`);
    await Deno.writeTextFile(program, PRELUDE + source + checks);
    const output = await run("node", [program]);
    assertEquals(output, /^console\.log.* \/\/ (.*\n)/m.exec(source)?.[1], heading);
  }
}, programProblem("node", "npm"));
