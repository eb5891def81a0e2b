/** A fully restored cluster keeps the writes that any of its directories contains. */
import { assert, assertEquals } from "@std/assert";
import { RaftCluster } from "../cluster.ts";
import { ELECTION_MAX_MS, type TestServer } from "../../support/raft/harness.ts";

type Disk = TestServer["disk"];

function textsOf(server: TestServer): string[] {
  const texts = server.log.filter(({ kind }) => kind === "command").map(({ data }) =>
    new TextDecoder().decode(data)
  );
  return texts;
}

/** Restarts all nodes from `disks`, which are marked as restored except for the nodes in `unmoved`. */
function restore(cluster: RaftCluster, disks: readonly Disk[], unmoved: readonly number[] = []): void {
  for (const server of cluster.alive) cluster.crash(server.id);
  for (const [at, disk] of disks.entries()) {
    const diskState = unmoved.includes(at + 1) ? "intact" : "restored";
    cluster.server(at + 1).disk = { ...structuredClone(disk), diskState };
    cluster.restart(at + 1);
  }
}

Deno.test("a cluster recovers from live backups taken one node at a time", () => {
  for (const size of [2, 3, 4, 5]) {
    const cluster = new RaftCluster(size);
    cluster.elect(1);
    const backups: Disk[] = [];
    for (let id = 1; id <= size; id++) {
      cluster.commit(1, id, `write ${id}`);
      cluster.wait(2_000); // propagate the commit index
      backups.push(structuredClone(cluster.server(id).disk));
    }
    restore(cluster, backups);
    cluster.wait(20 * ELECTION_MAX_MS);
    const [leader] = cluster.leaders;
    assert(leader !== undefined, `no leader among ${size} nodes`);
    const all = backups.map((_, at) => `write ${at + 1}`);
    for (const server of cluster.alive) assertEquals(textsOf(server), all, `node ${server.id} of ${size}`);
  }
});

Deno.test("a write in one directory survives although another is restored from an older backup", () => {
  for (const unmoved of [[], [3]]) {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.commit(1, 1, "before");
    cluster.wait(2_000);
    const backup = structuredClone(cluster.server(1).disk);
    cluster.partition([1, 2]);
    cluster.commit(1, 2, "acknowledged");
    assertEquals(cluster.server(1).view.commitIndex, cluster.server(1).view.lastLogIndex);
    restore(cluster, [backup, cluster.server(2).disk, cluster.server(3).disk], unmoved);
    cluster.heal();
    while (cluster.alive.some(({ view }) => view.role === "rejoining")) cluster.wait(5);

    // Isolate the only node that has the write.
    cluster.partition([1, 3]);
    cluster.wait(5 * ELECTION_MAX_MS);
    assertEquals(cluster.leaders, [], "an election now would lose the write");
    cluster.restart(1); // requiredLogEnd must survive a crash
    cluster.wait(5 * ELECTION_MAX_MS);
    assertEquals(cluster.leaders, []);
    cluster.heal();
    cluster.wait(20 * ELECTION_MAX_MS);
    for (const server of cluster.alive) assertEquals(textsOf(server), ["before", "acknowledged"]);
  }
});
