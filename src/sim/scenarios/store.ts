/**
 * What the store promises beyond single keys: atomics, expiry, leases and watches.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { setting } from "../dsl/store_steps.ts";

export const STORE_SCENARIOS = [
  scenario("lost-update", {
    nodes: 3,
    says: "of two atomics that check the same version of a key, only the first is done",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const x = c.store.atomic('set "x" = "0"', [setting("x", "0")]);
    for (const value of ["a", "b"]) {
      c.store.atomic(`set "x" = "${value}" if it is still as entry ${x} left it`, [setting("x", value)], {
        x,
      });
    }
    c.store.read();
  }),

  scenario("refused-atomic", {
    nodes: 3,
    says: "an atomic of which one mutation is refused changes nothing",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const sum = setting("x", "", {
      kind: "sum",
      encoding: "u64",
      value: Uint8Array.of(1, 0, 0, 0, 0, 0, 0, 0),
    });
    c.store.atomic('set "x" = "text" and add 1 to it, both or neither', [setting("x", "text"), sum]);
    c.store.read();
  }),

  scenario("time-to-live", {
    nodes: 3,
    says: "a pair stays for all of the time that it was given",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.store.atomic('set "x" = "1" with a TTL of 4 s', [setting("x", "1", { ttlMs: 4_000 })]);
    c.advance(3_000);
    c.store.read();
  }),

  scenario("renewed-lease", {
    nodes: 3,
    says: "the time of a lease counts from its last renewal",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const lease = c.store.submit("have a lease of 4 s", "grantLease", { ttlMs: 4_000 });
    c.store.atomic(`set "x" = "1" for as long as lease ${lease} lasts`, [setting("x", "1", { lease })]);
    c.advance(3_000);
    c.store.submit(`renew lease ${lease} for another 4 s`, "renewLease", { lease });
    c.advance(2_000);
    c.store.read();
  }),

  scenario("watch-goes-on", {
    nodes: 3,
    says: "a watch that goes on after an entry begins with the very next change",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const set = (value: string) => c.store.atomic(`set "x" = "${value}"`, [setting("x", value)]);
    const after = set("a");
    set("b");
    const upTo = set("c");
    c.settle();
    c.store.watch({ at: 2, after, upTo });
  }),

  scenario("watch-at-a-cut-off-node", {
    nodes: 3,
    says: "a node that is cut off ends its watches and begins none, instead of saying that nothing happens",
    source: "drafty: seed 1480010563",
  }, (c) => {
    c.elect(1);
    c.settle();
    const [atLeader, atFollower] = [c.store.beginWatch({ at: 1 }), c.store.beginWatch({ at: 2 })];
    const ends = () => [atLeader.endedWith, atFollower.endedWith];
    c.advance(20_000);
    c.expectSame("how the watches have ended while nothing happened", ends(), [undefined, undefined]);
    c.isolate(1);
    c.elect(3);
    c.advance(11_000);
    c.expectSame("how the watches have ended", ends(), ["noLeader", undefined]);
    const late = c.store.beginWatch({ at: 1 });
    c.advance(100);
    c.expectSame("a new watch at node 1", late, { responseCount: 1, endedWith: "noLeader" });
    c.heal();
    c.advance(2_000);
    const again = c.store.beginWatch({ at: 1 });
    c.advance(100);
    c.expectSame("a watch at node 1 when it is back", again, { responseCount: 1, endedWith: undefined });
  }),
];
