/** Reads that may be large confirm their quorum once, and are linearizable. */
import { setImmediate } from "node:timers/promises";
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { GRPC } from "../../../src/api/etcd/grpc.ts";
import { LEASE_METHODS } from "../../../src/api/etcd/lease.ts";
import type { UnaryMethod } from "../../../src/api/etcd/method.ts";
import { INVENTORY_OPERATIONS } from "../../../src/api/json/inventory.ts";
import { KEY_OPERATIONS } from "../../../src/api/json/keys.ts";
import { ApiRequest } from "../../../src/api/json/request.ts";
import { ClientError } from "../../../src/calls/mod.ts";
import { copyEntries, EtcdService } from "../../../src/service/mod.ts";
import { FakeTime } from "../../support/client/fake_time.ts";
import { runToEnd } from "../../../src/encodings/mod.ts";
import { bytes } from "../../support/kv/commands.ts";
import { FakeNode } from "../../support/service/fake_node.ts";

const LEASE = 4242n;

class TestNode extends FakeNode {
  readonly service = this.createService();
  readonly etcd = new EtcdService(this.service, copyEntries);
  readonly caller = { store: this.service, identity: this.service.identity };
  /** How often a request has waited for its turn to build a large response. */
  turnCount = 0;
  readonly permit = { acquire: () => Promise.resolve(void this.turnCount++) };

  async put(value: string): Promise<void> {
    await this.etcd.put({ key: bytes("k"), value: bytes(value), lease: LEASE });
  }

  /** Returns the response, with the items of its list unencoded. */
  async callEtcd(name: string, request: object = {}): Promise<string> {
    const method = LEASE_METHODS.find((each) => each.name === name) as UnaryMethod;
    const protocol = { ...GRPC, encodeItems: (_field: unknown, items: unknown) => items };
    const call = { etcd: this.etcd, caller: this.caller, protocol, member: { createHeader() {} } };
    const response = await method.handle(request as never, call as never, { permit: this.permit } as never);
    return Deno.inspect(response, { depth: Infinity });
  }

  async callJson(id: string, query = ""): Promise<string> {
    const operation = [...INVENTORY_OPERATIONS, ...KEY_OPERATIONS].find((each) => each.id === id)!;
    const converter = { run: (_bytes: number, steps: Generator<void>) => runToEnd(steps) };
    const parts = { caller: this.caller, output: this.permit, converter, pathParameters: ["k"], query };
    assert("handle" in operation);
    const { body } = await operation.handle(new ApiRequest(parts as never, operation.parameters ?? []));
    return new TextDecoder().decode(body as Uint8Array);
  }
}

const READS: Record<string, readonly [read: (node: TestNode) => Promise<string>, expected: RegExp]> = {
  "etcd's list of leases": [(node) => node.callEtcd("Lease/LeaseLeases"), /4242/],
  "etcd's list of a lease's keys": [
    (node) => node.callEtcd("Lease/LeaseTimeToLive", { ID: LEASE, keys: true }),
    /\[ 107 \]/, // "k"
  ],
  "the JSON API's list of leases": [(node) => node.callJson("listLeases"), /0+1092/], // in hex
  "the JSON API's history of a key": [(node) => node.callJson("getKeyHistory", "db=etcd"), /"late"/],
};

for (const [name, [read, expected]] of Object.entries(READS)) {
  Deno.test(`${name} confirms once, and has the writes that the node applied meanwhile`, async () => {
    const node = new TestNode();
    const confirmations: (() => void)[] = [];
    node.onBarrier = (confirm) => void confirmations.push(confirm);
    const response = read(node);
    await setImmediate();
    // A follower applies the writes that preceded the request while it waits for its read index.
    await node.etcd.grantLease(LEASE, 60);
    await node.put("late");
    node.onBarrier = (confirm) => (confirmations.push(confirm), confirm());
    confirmations[0]?.();
    assertMatch(await response, expected);
    assertEquals(confirmations.length, 1);
  });

  Deno.test(`${name} fails without a quorum`, async () => {
    const time = new FakeTime();
    const node = new TestNode(time);
    await node.etcd.grantLease(LEASE, 60);
    node.onBarrier = () => {};
    await Promise.all([assertRejects(() => read(node), ClientError), time.pass(60_000)]);
  });
}

Deno.test("only a large history waits for a turn, and either kind is complete", async () => {
  for (const [count, valueBytes, turnCount] of [[10, 10, 0], [100, 0, 1], [2, 3_000, 1]] as const) {
    const node = new TestNode();
    await node.etcd.grantLease(LEASE, 60);
    for (let n = 0; n < count; n++) await node.put("v".repeat(valueBytes));
    const { entries, more } = JSON.parse(await node.callJson("getKeyHistory", "db=etcd&limit=200"));
    assertEquals([entries.length, more, node.turnCount], [count, false, turnCount]);
  }
});
