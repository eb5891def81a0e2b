/** Every API must tell the service when its caller has gone. `tests/service/write_router_test.ts` has the rules. */
import { assertEquals, assertGreaterOrEqual, assertNotEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { deriveDatabaseId } from "../../../src/api/mod.ts";
import { EtcdClient } from "../../support/api/etcd_client.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { fromHex, SET_A } from "../../support/api/test_gateway.ts";
import { writeAll } from "../../support/loopback.ts";
import { slowTest } from "../../support/slow.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { BodyReader } from "../../../src/api/http/limits/body_reader.ts";
import { ANONYMOUS } from "../../../src/auth/mod.ts";
import { Account } from "../../../src/runtime/mod.ts";
import { HEAD, VirtualServer } from "../../support/api/virtual_server.ts";

const key = btoa("k");
const HEADERS = "host: localhost\r\nauthorization: Bearer x\r\nx-denokv-version: 3\r\n" +
  `x-denokv-database-id: ${await deriveDatabaseId("local")}\r\n`;
const WRITES: Readonly<Record<string, object>> = {
  "PUT /v1/kv/k": {},
  "DELETE /v1/kv?prefix=other": {},
  "POST /v3/kv/put": { key },
  "POST /v3/kv/compaction": { revision: 1 },
  "POST /v3/lease/grant": { TTL: 60 },
  "POST /v3/lease/keepalive": { ID: 1 },
  "POST /v3/election/resign": { leader: { key, rev: 99 } },
  "POST /kv/atomic_write": fromHex(SET_A),
  "POST /v1/transfer": { node: 1 },
};

/** Resolves once the request is sent, with the status to come. That is 0 for a response without a body. */
async function sendAndHalfClose(cluster: HttpCluster, line: string, content: object, suffix = "") {
  const encoder = new TextEncoder();
  const body = content instanceof Uint8Array ? content : encoder.encode(JSON.stringify(content));
  const socket = await Deno.connect({ port: cluster.address(1).httpPort! });
  const head = `${line} HTTP/1.1\r\n${HEADERS}content-length: ${body.length}\r\n\r\n`;
  await writeAll(socket, concat([encoder.encode(head), body, encoder.encode(suffix)]));
  await socket.closeWrite();
  const text = new Response(socket.readable).text();
  return { status: text.then((text) => Number(/^HTTP\/1.1 (\d+).*?\r\n\r\n./s.exec(text)?.[1] ?? 0)) };
}

Deno.test("with a leader, a write gets its response after a half-close", async () => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  await cluster.untilReady();
  for (const [line, body] of Object.entries(WRITES)) {
    assertEquals(await (await sendAndHalfClose(cluster, line, body)).status, 200, line);
  }
});

slowTest("a write whose caller left while there was no leader is not applied once there is one", async () => {
  await using cluster = new HttpCluster(2);
  await cluster.startAll();
  await cluster.untilReady();
  using etcd = new EtcdClient(`http://127.0.0.1:${cluster.address(1).httpPort}`);
  await cluster.stop(2);
  await eventually("no leader", WAIT_TIMEOUT_MS, async () => !(await etcd.grpc("maintenance/status")).leader);

  const cancelled = etcd.open("kv/put");
  cancelled.send({ key });
  cancelled.end();
  assertNotEquals((await etcd.grpc("kv/put", { key }, { "grpc-timeout": "50m" })).code, undefined);
  assertEquals((await etcd.grpc("lease/keepalive", { ID: 1 }, { "grpc-timeout": "50m" })).code, 4);
  cancelled.cancel();
  const sent = await Promise.all(Object.entries(WRITES).map((write) => sendAndHalfClose(cluster, ...write)));
  for (const suffix of ["\r\n", "GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n"]) {
    sent.push(await sendAndHalfClose(cluster, "PUT /v1/kv/k", {}, suffix));
  }
  await etcd.grpc("maintenance/status"); // follows the cancellation on its connection

  await cluster.start(2, { newCluster: false });
  for (const [at, { status }] of sent.entries()) {
    assertGreaterOrEqual(await status, 400, Object.keys(WRITES)[at]);
  }
  await etcd.grpc("kv/put", { key });
  assertEquals((await etcd.grpc("kv/range", { key })).kvs[0].version, "1");
  assertEquals((await cluster.get(1, "/v1/kv/k")).status, 404);
});

Deno.test("a write whose client left while its body waited for memory does not reach its handler", async () => {
  const server = new VirtualServer((request) =>
    bodies.withBody(request, () => Promise.resolve({ status: 200 }))
  );
  const { requests, reads } = server.capacity;
  const bodies: BodyReader = new BodyReader(server.process, requests, reads);
  const others = Account.open(requests.share(ANONYMOUS), requests.capacity);
  const upload = `PUT / ${HEAD}content-length: 200000\r\n\r\n${"x".repeat(200_000)}`;
  const gone = await server.connect().send(upload);
  const waiting = await server.connect().send(upload);
  await gone.halfClose();
  await server.run(3_000);
  others.close();
  await server.run(1_000);
  assertEquals([gone.statuses, waiting.statuses], [[503], [200]]);
});
