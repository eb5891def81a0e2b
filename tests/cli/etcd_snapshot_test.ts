import { assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { goldenFile } from "../support/golden.ts";
import { createFile, readFile } from "../support/formats/etcd_snapshot_files.ts";
import { EtcdClient } from "../support/api/etcd_client.ts";
import { HttpCluster } from "../support/api/http_node.ts";
import { testOnLoopback } from "../support/loopback.ts";
import { run } from "../support/cli/capture.ts";
import GOLDEN from "./testdata/etcd_snapshot.golden" with { type: "text" };

const assertGolden = goldenFile(import.meta, GOLDEN);

testOnLoopback(
  "check and restore explain an etcd snapshot, and the restored node serves and saves it",
  async () => {
    await using stack = new AsyncDisposableStack();
    const folder = stack.adopt(Deno.makeTempDirSync(), (path) => Deno.removeSync(path, { recursive: true }));
    const path = `${folder}/etcd.db`;
    const directory = `${folder}/1`;
    const config = `${folder}/cluster.toml`;
    Deno.writeTextFileSync(
      config,
      '[cluster]\nid = "local"\n[storage]\nquota_bytes = 2_000_000\n[[nodes]]\nid = 1\nhost = "127.0.0.1"\npeer_port = 1\nclient_port = 2',
    );
    const check = async (name: string, ...args: string[]) => {
      const { exitCode, out, err } = await run(...args);
      assertGolden(
        name,
        `${out}${err}exit ${exitCode}`.replaceAll(`${folder}/`, "").replaceAll(
          / \(uid \w+\)|.* MB, .*\n/g,
          "",
        ),
      );
    };
    const large = "v".repeat(1_000_000);
    const file = createFile([["colour", "green"], ["orphan", large, 8n]]);
    const unusable = {
      truncated: file.subarray(0, 8_192),
      damaged: file.with(20_000, 1),
      "too large": createFile([["a", large + large]]),
      "over the quota": createFile([["a", large], ["b", large]]),
    };
    for (const [name, bytes] of Object.entries(unusable)) {
      Deno.writeFileSync(path, bytes);
      await check(name, "restore", path, directory, "--config", config);
      assertEquals([...Deno.readDirSync(folder)].length, 2, "nothing is written");
    }
    Deno.mkdirSync(`${folder}/default.etcd/member/snap`, { recursive: true });
    await check("etcd's directory", "check", `${folder}/default.etcd`);
    Deno.writeFileSync(path, file);
    Deno.utimeSync(path, 1, 1); // so old that the skip is at its limit, 2^45
    await check("check", "check", path, "--json");
    await check("restore", "restore", path, directory, "--config", config);

    const cluster = stack.use(new HttpCluster(1));
    await cluster.start(1, { dataDirectory: directory, newCluster: false });
    const { clientPort, httpPort } = cluster.config.nodes[0]!;
    const server = ["--server", `127.0.0.1:${clientPort}`, "--timeout", "1m"];
    for (const line of ["get colour --db etcd", "get colour", "get other"]) {
      await check(
        line,
        ...line.split(" "),
        ...server,
      );
    }
    await check("import", "import", path, ...server);

    const client = stack.use(new EtcdClient(`http://127.0.0.1:${httpPort}`));
    const cancelled = client.open("maintenance/snapshot");
    await cancelled.call({});
    cancelled.cancel();
    const response = await cluster.fetch(1, "/v3/maintenance/snapshot", { method: "POST" });
    const blobs = (await response.text()).trim().split("\n").map((line) =>
      Uint8Array.fromBase64(JSON.parse(line).result.blob)
    );
    assertEquals(readFile(concat(blobs)).summary.keys, 2);
  },
);
