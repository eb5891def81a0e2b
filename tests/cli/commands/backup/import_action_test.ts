import { assertEquals } from "@std/assert";
import { RpcClient } from "../../../../src/client/mod.ts";
import { HttpCluster } from "../../../http/http_node.ts";
import { testOnLoopback } from "../../../node/loopback.ts";
import { runWith } from "../../capture.ts";
import { readAll } from "../../../client/raw_reads.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/import_action.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

testOnLoopback("a line that names a database never sets a plain key", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  const server = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  const importing = (pair: object) => {
    const stream = () => ReadableStream.from([new TextEncoder().encode(JSON.stringify(pair))]);
    return runWith({ stream }, "client", "--server", server, "--timeout", "20s", "import", "-");
  };
  assertEquals((await importing({ db: null, key: "colour", value: "green" })).exitCode, 0);
  for (const [db, key] of [["shop", "colour"], ["", ["colour"]]]) {
    const { exitCode, err } = await importing({ db, key, value: "red" });
    assertEquals(exitCode, 2, err);
    golden(`key-mismatch db="${db}"`, err);
  }
  using client = new RpcClient({ servers: cluster.servers, timeoutMs: 20_000 });
  assertEquals((await readAll(client)).length, 1);
  assertEquals(await client.get("colour"), new TextEncoder().encode("green"));
});

testOnLoopback("--db renames the one database of a backup, and does not mix several", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  const server = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
  const client = (input: string, ...args: string[]) => {
    const stream = () => ReadableStream.from([new TextEncoder().encode(input)]);
    return runWith({ stream }, "client", "--server", server, "--timeout", "20s", ...args);
  };
  const backup = async () => (await client("", "export", "--everything", "-")).out;
  await client("", "put", '["name"]', "a blog", "--db", "blog");
  golden("renamed-database", (await client(await backup(), "import", "-", "--db", "shop")).out);
  await client("", "put", '["name"]', "a shop", "--db", "shop");
  const before = await backup();
  const { exitCode, err } = await client(before, "import", "-", "--db", "blog");
  assertEquals(exitCode, 2);
  golden("several-databases", err);
  assertEquals(await backup(), before);
});
