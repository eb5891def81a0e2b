import { assert, assertEquals, assertNotEquals, assertRejects } from "@std/assert";
import { ClientError, connect, RequestError } from "../../../mod.ts";
import { startTestCluster, type TestClusterOptions } from "../../../testing.ts";
import { processProblem, testOnProcesses } from "../../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";

const PATIENT = { timeoutMs: WAIT_TIMEOUT_MS };

Deno.test("startTestCluster() validates its options", async () => {
  for (const options of [{ nodes: 0 }, { nodes: 8 }, { node: 3 }, 3]) {
    await assertRejects(() => startTestCluster(options as TestClusterOptions), RequestError);
  }
});

Deno.test({
  name: `a test cluster kills, restarts, partitions and heals without leaks${
    processProblem ? ` (${processProblem})` : ""
  }`,
  ignore: processProblem !== undefined,
  sanitizeOps: true,
  sanitizeResources: true,
  async fn() {
    await using cluster = await startTestCluster({ nodes: 3 });
    const client = await cluster.connect(PATIENT);
    await client.put("k", "old");
    const first = await cluster.leader();
    await cluster.partition([first]);
    assertNotEquals(await cluster.leader(), first);
    await client.put("k", "new");

    await cluster.restart(first); // the partition still applies
    await using isolated = await connect(cluster.servers[first - 1] ?? "", PATIENT);
    await assertRejects(() => isolated.get("k", { timeoutMs: 400 }), ClientError);
    await cluster.heal();
    const second = await cluster.leader();
    await cluster.kill(second);
    assertNotEquals(await cluster.leader(), second);
    assertEquals((await client.get("k"))?.text, "new");

    await assertRejects(() => cluster.kill(4), RequestError);
    await assertRejects(() => cluster.partition([1], [1, 2]), RequestError);
    await cluster.close();
    await assertRejects(() => cluster.restart(1), RequestError);
  },
});

for (const exit of ["await cluster.close()", 'Deno.kill(Deno.pid, "SIGKILL")']) {
  testOnProcesses(`a test cluster serves Deno KV, and leaves nothing behind after ${exit}`, async () => {
    await using cleanup = new AsyncDisposableStack();
    const folder = cleanup.adopt(await Deno.makeTempDir(), (path) => Deno.remove(path, { recursive: true }));
    await Deno.writeTextFile(
      `${folder}/app.js`,
      `import { startTestCluster } from "${new URL("../../../testing.ts", import.meta.url)}";
      const cluster = await startTestCluster();
      using kv = await Deno.openKv(cluster.kvUrl);
      await kv.set(["url"], cluster.kvUrl);
      await cluster.restart(1);
      console.log((await kv.get(["url"])).value);
      ${exit};`,
    );
    const permissions = ["net", "read", "write", "run", "env"].map((name) => `--allow-${name}`);
    const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "--unstable-kv", ...permissions, "app.js"],
      cwd: folder,
      env: { TMPDIR: folder, DENO_KV_ACCESS_TOKEN: "unused" },
    }).output();
    const url = new TextDecoder().decode(stdout).trim();
    assert(URL.canParse(url), new TextDecoder().decode(stderr));
    await eventually(
      "the data to be removed",
      WAIT_TIMEOUT_MS,
      () => [...Deno.readDirSync(folder)].length === 1,
    );
    await assertRejects(() => fetch(url));
  });
}
