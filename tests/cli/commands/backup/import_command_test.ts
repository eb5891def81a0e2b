import { assertEquals } from "@std/assert";
import { RpcClient } from "../../../../src/client/mod.ts";
import { HttpCluster } from "../../../support/api/http_node.ts";
import { testOnLoopback } from "../../../support/loopback.ts";
import { runWith } from "../../../support/cli/capture.ts";
import { readAll } from "../../../support/client/raw_reads.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/import_command.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

testOnLoopback("a line with a db field never sets a plain key", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  const server = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  const importLine = (entry: object) => {
    const stream = () => ReadableStream.from([new TextEncoder().encode(JSON.stringify(entry))]);
    return runWith({ stream }, "client", "--server", server, "--timeout", "20s", "import", "-");
  };
  assertEquals((await importLine({ db: null, key: "colour", value: "green" })).exitCode, 0);
  for (const [db, key] of [["shop", "colour"], ["", ["colour"]]]) {
    const { exitCode, err } = await importLine({ db, key, value: "red" });
    assertEquals(exitCode, 2, err);
    golden(`key-mismatch db="${db}"`, err);
  }
  using client = new RpcClient({ servers: cluster.servers, timeoutMs: 20_000 });
  assertEquals((await readAll(client)).length, 1);
  assertEquals(await client.get("colour"), new TextEncoder().encode("green"));
});

testOnLoopback("--db renames a backup's only database and refuses to merge several", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  const server = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  const client = (input: string, ...args: string[]) => {
    const stream = () => ReadableStream.from([new TextEncoder().encode(input)]);
    return runWith({ stream }, "client", "--server", server, "--timeout", "20s", ...args);
  };
  const backup = async () => (await client("", "export", "--all", "-")).out;
  await client("", "put", '["name"]', "a blog", "--db", "blog");
  golden("renamed-database", (await client(await backup(), "import", "-", "--db", "shop")).out);
  await client("", "put", '["name"]', "a shop", "--db", "shop");
  const before = await backup();
  const { exitCode, err } = await client(before, "import", "-", "--db", "blog");
  assertEquals(exitCode, 2);
  golden("several-databases", err);
  assertEquals(await backup(), before);
});
