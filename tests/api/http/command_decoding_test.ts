import { assertEquals } from "@std/assert";
import { TRANSACTION } from "../../../packraft/mod.ts";
import { RpcClient } from "../../../src/client/mod.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { writeTokens } from "../../support/api/token_files.ts";
import { encodeStoreCommand } from "../../support/kv/store_commands.ts";
import { WAIT_TIMEOUT_MS } from "../../support/waiting.ts";

Deno.test("a node decodes a scoped token's command once to admit it and once to apply it", async () => {
  using cleanup = new DisposableStack();
  const tokensFile = cleanup.adopt(Deno.makeTempFileSync(), Deno.removeSync);
  const token = "drafty_app";
  await writeTokens(tokensFile, [{ name: "app", role: "write", token, database: "etcd", prefix: "k" }]);
  await using cluster = new HttpCluster(1, `[access]\ntokens = "${tokensFile}"`);
  await cluster.start(1);
  await cluster.untilReady();
  // This first use builds the codec, which replaces its `read`.
  const command = encodeStoreCommand("transaction", { database: "etcd", comparisons: [], operations: [] });
  const { read } = TRANSACTION;
  let count = 0;
  const countAndRead: typeof read = (reader) => (count++, read(reader));
  Object.assign(TRANSACTION, { read: countAndRead });
  cleanup.defer(() => void Object.assign(TRANSACTION, { read }));

  const key = btoa("k");
  const body = JSON.stringify({ compare: [{ key, target: "MOD" }], success: [{ request_put: { key } }] });
  const response = await cluster.fetch(1, "/v3/kv/txn", {
    method: "POST",
    headers: { authorization: token },
    body,
  });
  assertEquals([(await response.json()).succeeded, count], [true, 2]);

  using client = new RpcClient({ servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS, token });
  await client.submit(command);
  assertEquals(count, 4);
});
