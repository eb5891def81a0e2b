import { assertEquals } from "@std/assert";
import { ANONYMOUS } from "../../../../src/auth/mod.ts";
import { Account, type Capacity } from "../../../../src/runtime/mod.ts";
import { EtcdClient } from "../../../support/api/etcd_client.ts";
import { HttpCluster } from "../../../support/api/http_node.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../../support/waiting.ts";

const VALUE_BYTES = 100_000;

Deno.test("an admitted write commits even if decoding it overdraws the request pool", async () => {
  await using cluster = new HttpCluster(1);
  const capacity = Promise.withResolvers<Capacity>();
  const options = { newCluster: true, onCapacity: capacity.resolve };
  await cluster.start(1, options);
  await cluster.untilReady();
  const memory = (await capacity.promise).requests.share(ANONYMOUS);
  using etcd = new EtcdClient(`http://127.0.0.1:${cluster.address(1).httpPort}`);
  const put = etcd.open("kv/put");
  put.send({ key: btoa("k"), value: new Uint8Array(VALUE_BYTES).toBase64() });
  await eventually("its admission", WAIT_TIMEOUT_MS, () => memory.used > VALUE_BYTES);

  // The share is overdrawn at 1.5 times its capacity. This leaves room for the body, but not for its copy in the command.
  const others = Account.open(memory, Math.floor(1.5 * (memory.capacity - VALUE_BYTES)));
  put.end();
  assertEquals((await put.next()).header?.revision, "2");
  others.close();
});
