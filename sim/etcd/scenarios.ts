/**
 * Scenarios for a node's service layer (`src/service`). A scenario is synchronous and cannot await promises,
 * so these observe the service's callbacks.
 *
 * @module
 */

import { ETCD_DATABASE, LEASE_REPORT } from "../../packraft/mod.ts";
import { ANONYMOUS, type Identity } from "../../src/auth/mod.ts";
import {
  EventCache,
  FlatTransaction,
  type ReplicaReader,
  StoreService,
  WatchSession,
} from "../../src/service/mod.ts";
import { type Scenario, scenario } from "../dsl/scenario.ts";
import { ALL_KEYS } from "./calls.ts";
import { takeStreamed } from "./watch_stream.ts";
import { decodeResult, encodeCommand, encodeQuery } from "../../src/calls/mod.ts";

const OPTIONS = { nodes: 3, source: "etcd's API guarantees", settings: { etcdClients: 1 } };

const put = (key: string) => ({ put: { key: new TextEncoder().encode(key) } });

/**
 * Submits `command` through a node's service layer, as the first write of a session. The type of the response
 * is appended to the returned array when it arrives.
 */
function write({ backend }: ReplicaReader, identity: Identity, command: Uint8Array): string[] {
  const outcomes: string[] = [];
  const session = { clientId: new Uint8Array(16).fill(7), sequence: 1, acknowledgedUpTo: 0 };
  const limits = { deadlineMs: Infinity, signal: new AbortController().signal };
  backend.write(
    identity,
    { type: "SubmitRequest", ...session, command },
    limits,
    ({ type }) => outcomes.push(type),
  );
  return outcomes;
}

export const SERVICE_SCENARIOS: readonly Scenario[] = [
  scenario("etcd-watch-stream", {
    ...OPTIONS,
    description:
      "a watch that runs out of memory within a revision delivers it once, and before the progress response",
  }, (c) => {
    c.elect(1);
    c.settle();
    const { reader, platform, hooks } = c.service(2);
    let chargeCount = 0;
    const session = new WatchSession(new StoreService(reader, ANONYMOUS), {
      cache: new EventCache<string>(platform.now),
      encode: ({ kv }) => new TextDecoder().decode(kv.key),
      measure: ({ kv }) => kv.key.length,
      wake() {},
      tryCharge: (deltaBytes) => deltaBytes <= 0 || ++chargeCount !== 2,
      shouldFlush: () => false,
    });
    hooks.watchSession?.(session);
    const received: string[] = [];
    const read = () => {
      c.advance(1_100);
      for (let next = session.take(); next !== undefined; next = session.take()) {
        if (next !== "paused" && !next.created) {
          const streamed = next.streamed &&
            takeStreamed(next).map(({ kv }) => new TextDecoder().decode(kv.key));
          received.push(...next.events ?? streamed ?? [`progress ${next.revision}`]);
        }
      }
    };
    session.create(ALL_KEYS).catch(() => {});
    read();
    c.store.txn('put "x" and "y", as revision 2', [put("x"), put("y")]);
    session.requestProgress().catch(() => {});
    read();
    read();
    c.expectEqual("the stream at node 2", received, ["x", "y", "progress 2"]);
    session.close();
  }),

  scenario("service-on-deposed-leader", {
    ...OPTIONS,
    description:
      "a deposed leader's service reads nothing stale, and forwards its pending write to the next leader",
  }, (c) => {
    c.elect(1);
    c.settle();
    const at = (node: number) => c.service(node).reader;
    const readRevision = (node: number) => at(node).machine.histories.get(ETCD_DATABASE)?.revision;
    const transaction = { ...new FlatTransaction({ success: [put("x")] }), database: ETCD_DATABASE };
    const outcomes = write(at(1), ANONYMOUS, encodeCommand("transaction", transaction));
    c.advance(0.7); // the entry has reached the followers, and their responses have not left yet
    c.isolate(1);
    c.elect(2);
    let revision: number | undefined;
    at(1).read({}, () => revision = readRevision(1)).catch(() => {});
    c.heal();
    c.advance(2_000);
    c.expectEqual("the revision that a read at node 1 saw", revision, 2);
    c.expectEqual("the outcome of the write", outcomes, ["SubmitResponse"]);
    c.expectEqual("the revision after its retry", readRevision(2), 2);
  }),

  scenario("forwarded-write", {
    ...OPTIONS,
    description:
      "a follower's write outlives the leader that it was sent to, and applies once in its caller's name",
  }, (c) => {
    c.elect(1);
    c.settle();
    const alice = { ...ANONYMOUS, name: "alice" };
    const outcomes = write(c.service(3).reader, alice, encodeCommand("grantLease", { ttlMs: 60_000 }));
    c.advance(1.2); // the entry has reached the followers, and their responses have not left yet
    c.crash(1);
    c.elect(2);
    c.advance(1_000);
    c.expectEqual("the outcome of the write", outcomes, ["SubmitResponse"]);
    const leases = [...c.service(2).reader.machine.query(encodeQuery("leases", {}))];
    c.expectEqual("the leases' owners", leases.map((lease) => decodeResult(LEASE_REPORT, lease).owner), [
      "alice",
    ]);
  }),

  scenario("etcd-lease-through-outages", {
    ...OPTIONS,
    description:
      "an etcd lease survives outages while its holder reconnects, but elections cannot keep it alive",
  }, (c) => {
    const lease = { database: ETCD_DATABASE, alias: 7n };
    const expectLeases = (when: string, count: number) =>
      c.expectEqual(`the leases ${when}`, c.service(c.elect()).reader.machine.leaseCounts.leases, count);
    const interrupt = (nodes: readonly number[], downMs: number) => {
      c.crash(...nodes);
      c.advance(downMs);
      c.restart(...nodes);
      c.elect();
    };
    c.elect();
    c.store.submit("grant an etcd lease for 3 s", "aliasedLease", {
      ...lease,
      action: "grant",
      ttlMs: 3_000,
    });
    const outages = [
      { name: "a leader change", isDown: (node: number) => node === c.leader, downMs: 0, backoffMs: 2_500 },
      { name: "a quorum loss", isDown: (node: number) => node !== c.leader, downMs: 6_000, backoffMs: 5_000 },
      { name: "a full restart", isDown: () => true, downMs: 6_000, backoffMs: 5_000 },
    ];
    for (const { name, isDown, downMs, backoffMs } of outages) {
      c.store.submit("grant a native lease for 3 s", "grantLease", { ttlMs: 3_000 });
      c.advance(2_000);
      interrupt(c.nodes.filter(isDown), downMs);
      c.advance(backoffMs);
      expectLeases(`after ${name}`, 1);
      c.store.submit("renew the etcd lease", "aliasedLease", { ...lease, action: "renew", ttlMs: 0 });
    }
    for (let round = 0; round < 8; round++) {
      c.advance(1_500);
      c.snapshot(c.leader); // it diverges if the snapshot omits an extension
      interrupt([c.leader], 0);
    }
    expectLeases("after four TTLs without a renewal", 0);
  }),
];
