/** Lock waiters, probes and routine jobs on real nodes. */
import { assertEquals, assertMatch } from "@std/assert";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { run, successText } from "../../support/cli/capture.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { writeTokens } from "../../support/api/token_files.ts";
import { EtcdClient } from "../../support/api/etcd_client.ts";
import { slowTest } from "../../support/slow.ts";

const name = btoa("job");

async function start(stack: AsyncDisposableStack, nodeCount: number, settings = "") {
  const cluster = stack.use(new HttpCluster(nodeCount, settings));
  for (const { id } of cluster.config.nodes) await cluster.start(id);
  return {
    cluster,
    client: stack.use(new EtcdClient(`http://127.0.0.1:${cluster.config.nodes[0]!.httpPort}`)),
  };
}

slowTest("lock waiters survive leader changes, and leave the queue when they give up", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, client } = await start(stack, 3);
  await cluster.untilReady();
  for (const ID of [1, 2, 3]) await client.grpc("lease/grant", { ID, TTL: 999 });
  const { key } = await client.grpc("lock/lock", { name, lease: 1 });
  assertEquals((await client.grpc("lock/lock", { name, lease: 2 }, { "grpc-timeout": "200m" })).code, 4);
  await client.waitForQueue("job", 1);
  const controller = new AbortController();
  const body = JSON.stringify({ name, lease: 2 });
  const abandoned = cluster.fetch(1, "/v3/lock/lock", { method: "POST", body, signal: controller.signal })
    .catch(() => {});
  await client.waitForQueue("job", 2);
  const waiter = client.grpc("lock/lock", { name, lease: 3 });
  await client.waitForQueue("job", 3);
  assertEquals((await client.grpc("maintenance/transfer-leadership", { targetID: 9 })).code, 9);
  for (const targetID of ["1", "2"]) {
    await eventually(`node ${targetID} to lead`, WAIT_TIMEOUT_MS, async () => {
      await client.grpc("maintenance/transfer-leadership", { targetID });
      return (await client.grpc("maintenance/status")).leader === targetID;
    });
  }
  for (const node of [2, 3]) await cluster.stop(node);
  controller.abort();
  await abandoned;
  assertEquals(
    [(await cluster.get(1, "/livez")).status, await client.grpc("Check")],
    [200, {
      status: "SERVING",
    }],
  );
  await cluster.start(3, { newCluster: false });
  await client.waitForQueue("job", 2);
  await client.grpc("lock/unlock", { key });
  assertEquals((await waiter).key, btoa("job/3"));
});

slowTest("probes need no credentials, and other calls stay within the caller's rights", async () => {
  await using stack = new AsyncDisposableStack();
  const path = stack.adopt(Deno.makeTempFileSync(), Deno.removeSync);
  const admin = { token: "root-secret" };
  const app = { token: "secret" };
  const root = { name: "root", role: "admin", ...admin } as const;
  await writeTokens(path, [root, { name: "app", role: "write", database: "etcd", prefix: "job/", ...app }]);
  const { cluster, client } = await start(stack, 1, `etcd_version = "3.6.1"\n[access]\ntokens = "${path}"`);
  const { key, message } = await client.grpc("lock/lock", { name }, app);
  assertEquals(message, undefined);
  assertMatch(atob(key), /^job\/[\da-f]+$/);
  assertEquals(JSON.parse((await cluster.get(1, "/version")).text), {
    etcdserver: "3.6.1",
    etcdcluster: "3.6.0",
  });
  const health = client.open("Watch");
  health.send({});
  health.end();
  assertEquals(await health.next(), { status: "SERVING" });
  health.cancel();
  assertEquals(await client.grpc("maintenance/status"), {
    header: {},
    version: "3.6.1",
    dbSize: "1",
    leader: `${2n ** 64n - 1n}`,
    errors: ["etcdserver: user name is empty"],
  });
  assertEquals((await client.grpc("auth/user/list")).code, 3);
  assertEquals((await client.grpc("auth/status", {}, app)).enabled, true);
  for (
    const [headers, users, roles] of [[admin, ["app", "root"], ["admin", "write"]], [app, ["app"], ["write"]]]
  ) {
    assertEquals((await client.grpc("auth/user/list", {}, headers)).users, users);
    assertEquals((await client.grpc("auth/role/list", {}, headers)).roles, roles);
  }
  assertEquals((await client.grpc("maintenance/transfer-leadership", { targetID: 1 }, app)).code, 7);
  for (const method of ["lock/lock", "election/campaign", "election/leader", "election/observe"]) {
    assertEquals((await client.grpc(method, { name: btoa("other") }, app)).code, 7, method);
  }

  const observe = () =>
    cluster.fetch(1, "/v3/election/observe", {
      method: "POST",
      body: JSON.stringify({ name }),
      headers: { authorization: app.token },
    });
  const readError = async (response: Response) =>
    JSON.parse((await response.text()).trim().split("\n").at(-1)!).error;
  const interrupted = await observe();
  await writeTokens(path, [root]);
  assertEquals(await readError(interrupted), {
    grpc_code: 14,
    http_code: 503,
    message: "drafty: the token expired, or was revoked or changed",
    http_status: "Service Unavailable",
  });
  assertEquals((await readError(await observe())).http_status, "Unauthorized");
});

testOnProcesses("the CLI and the JSON API know etcd's leases and locks by their etcd ids", async () => {
  await using stack = new AsyncDisposableStack();
  const { cluster, client } = await start(stack, 1);
  const cli = async (...args: string[]) =>
    successText(await run(...args, "--server", `127.0.0.1:${cluster.servers[0]!.port}`, "--timeout", "1m"));
  const large = `${0x694d77aa9e38260fn}`;
  for (const ID of [large, 16]) await client.grpc("lease/grant", { ID, TTL: 999 });
  await client.grpc("lock/lock", { name, lease: large });
  await client.grpc("kv/put", { key: btoa("service/1"), lease: large });
  const waiter = client.grpc("lock/lock", { name, lease: 16 });
  await client.waitForQueue("job", 2);
  assertMatch(await cli("lease", "list"), new RegExp(`694d77aa9e38260f.*${large}`));
  assertMatch(await cli("locks"), /job.*etcd.*held.*694d77aa9e38260f.*\n.*waiting.*0000000000000010/);
  assertEquals(await cli("locks", "--db", "etcd"), await cli("locks"));
  assertMatch(await cli("locks", "--db", "orders"), /^no locks/);
  const { locks } = JSON.parse((await cluster.get(1, "/v1/locks")).text);
  assertEquals([locks.length, locks[0].holder.fencing_token], [1, "2"]);
  await cli("lease", "revoke", large);
  assertEquals((await waiter).key, btoa("job/10"));
  await cli("lease", "revoke", "0000000000000010");
  assertEquals(await cli("lease", "list"), "no leases\n");
});
