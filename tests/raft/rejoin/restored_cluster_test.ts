/** A cluster all of whose directories were copied or restored (src/raft/rejoin/moved_cluster.ts): what any of them has is not lost. */
import { assert, assertEquals } from "@std/assert";
import { TestCluster } from "../cluster.ts";
import { ELECTION_MAX_MS, type TestServer } from "../harness.ts";

type Disk = TestServer["disk"];

function textsOf(server: TestServer): string[] {
  const texts = server.log.filter(({ kind }) => kind === "command").map(({ data }) =>
    new TextDecoder().decode(data)
  );
  return texts;
}

/** Ends all nodes, and starts them from these disks: but for those of `unmoved`, the files are others than they wrote. */
function restore(cluster: TestCluster, disks: readonly Disk[], unmoved: readonly number[] = []): void {
  for (const server of cluster.alive) cluster.crash(server.id);
  for (const [at, disk] of disks.entries()) {
    const recall = unmoved.includes(at + 1) ? "whole" : "copied";
    cluster.server(at + 1).disk = { ...structuredClone(disk), recall };
    cluster.restart(at + 1);
  }
}

Deno.test("backups that were made one after the other, while the cluster served, make a cluster again", () => {
  for (const size of [2, 3, 4, 5]) {
    const cluster = new TestCluster(size);
    cluster.elect(1);
    const backups: Disk[] = [];
    for (let id = 1; id <= size; id++) {
      cluster.commit(1, id, `write ${id}`);
      cluster.wait(2_000); // so that all know what is committed
      backups.push(structuredClone(cluster.server(id).disk));
    }
    restore(cluster, backups);
    cluster.wait(20 * ELECTION_MAX_MS);
    const [leader] = cluster.leaders;
    assert(leader !== undefined, `of ${size} nodes nobody leads`);
    const all = backups.map((_, at) => `write ${at + 1}`);
    for (const server of cluster.alive) assertEquals(textsOf(server), all, `node ${server.id} of ${size}`);
  }
});

Deno.test("a write that one directory has is not lost because another was restored from an older backup", () => {
  for (const unmoved of [[], [3]]) {
    const cluster = new TestCluster(3);
    cluster.elect(1);
    cluster.commit(1, 1, "before");
    cluster.wait(2_000);
    const backup = structuredClone(cluster.server(1).disk);
    cluster.partition([1, 2]);
    cluster.commit(1, 2, "answered");
    assertEquals(cluster.server(1).view.commitIndex, cluster.server(1).view.lastLogIndex);
    restore(cluster, [backup, cluster.server(2).disk, cluster.server(3).disk], unmoved);
    cluster.heal();
    while (cluster.alive.some(({ view }) => view.role === "rejoining")) cluster.wait(5);

    // The one that has it is gone for a while.
    cluster.partition([1, 3]);
    cluster.wait(5 * ELECTION_MAX_MS);
    assertEquals(cluster.leaders, [], "they would lead without it");
    cluster.restart(1); // it knows after a crash, too, what it owes
    cluster.wait(5 * ELECTION_MAX_MS);
    assertEquals(cluster.leaders, []);
    cluster.heal();
    cluster.wait(20 * ELECTION_MAX_MS);
    for (const server of cluster.alive) assertEquals(textsOf(server), ["before", "answered"]);
  }
});
