/** Methods on a node whose state is hard to bring about in a cluster. */
import { assertEquals, assertLessOrEqual, fail } from "@std/assert";
import { crc32 } from "../../../packraft/mod.ts";
import { MAINTENANCE_METHODS } from "../../../src/api/etcd/cluster.ts";
import { GRPC } from "../../../src/api/etcd/grpc.ts";
import { LEASE_METHODS } from "../../../src/api/etcd/lease.ts";
import { LocalMember } from "../../../src/api/etcd/local_member.ts";
import type { UnaryMethod } from "../../../src/api/etcd/method.ts";
import type { Encoded, Init } from "../../../src/api/etcd/protocol.ts";
import { EtcdService } from "../../../src/service/mod.ts";
import { FakeTime } from "../../support/client/fake_time.ts";
import { FakeNode } from "../../support/service/fake_node.ts";
import { TestRequest } from "../../support/api/test_request.ts";

function createNode() {
  const time = new FakeTime();
  const node = new FakeNode(time);
  const store = node.createService();
  const etcd = new EtcdService(store, () => []);
  const member = {
    config: {},
    createHeader: (revision: number) => revision,
    report: { configuration: { members: [] } },
  };
  const context = { etcd, member, caller: { store, identity: store.identity }, protocol: GRPC };
  const call = async (name: string): Promise<Init> => {
    const method = [...MAINTENANCE_METHODS, ...LEASE_METHODS].find((each) =>
      each.name === name
    ) as UnaryMethod;
    const permit = { acquire: () => Promise.resolve() };
    return await method.handle({} as never, context as never, {
      presence: new TestRequest(),
      timeoutMs: 1_000,
      permit,
      streamer: undefined as never,
    });
  };
  return { time, node, etcd, call };
}

Deno.test("a node reports its status and alarms although it has not applied an acknowledged write", async () => {
  const { time, node, call } = createNode();
  await Promise.all([node.reader.whenApplied(1, Infinity), time.pass(1_000)]);
  for (const name of ["Maintenance/Status", "Maintenance/Alarm"]) {
    const [{ header }] = await Promise.all([call(name), time.pass(21_000)]);
    assertEquals(header, 1);
  }
});

Deno.test("a long list of leases is encoded in slices", async () => {
  const { etcd, call } = createNode();
  etcd.leases = () => Promise.resolve({ revision: 1, ids: Array(1_000).fill(1n) });
  const sizes = ((await call("Lease/LeaseLeases")).leases as Encoded[]).map(({ length }) => length);
  assertEquals(sizes.reduce((sum, size) => sum + size), 4_000);
  assertLessOrEqual(Math.max(...sizes), 1_000);
});

Deno.test("a response's header has the current term and cluster, and needs no node report", () => {
  const { node } = createNode();
  const getReport = () => fail("a report was created");
  const member = new LocalMember(
    { config: { clusterId: "shop" }, reader: { backend: node }, getReport } as never,
  );
  const toId = (text: string) => crc32(new TextEncoder().encode(text));
  assertEquals(member.createHeader(5), { clusterId: toId("shop"), memberId: 1, revision: 5, raftTerm: 1 });
  node.view.currentTerm = 2;
  node.view.configuration.clusterUid = "-uid";
  assertEquals(member.createHeader(6), {
    clusterId: toId("shop-uid"),
    memberId: 1,
    revision: 6,
    raftTerm: 2,
  });
});
