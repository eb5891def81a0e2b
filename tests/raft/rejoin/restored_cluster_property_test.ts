/**
 * A cluster all of whose directories were copied, some of them restored from backups of different moments, with other
 * members and other lives in between (src/raft/rejoin/moved_cluster.ts): it serves again, and what any directory has is not lost.
 */
import { assertEquals } from "@std/assert";
import type { NodeId } from "../../../src/raft/mod.ts";
import { TestCluster } from "../cluster.ts";
import { ELECTION_MAX_MS, seededRandom, type TestServer } from "../harness.ts";
import { register } from "../members.ts";
import { slowTest } from "../../../tools/slow_test.ts";

type Disk = TestServer["disk"];

const SEEDS = 40;
const decoder = new TextDecoder();

function commandsOf({ entries }: Pick<Disk, "entries">): string[] {
  return entries.filter(({ kind }) => kind === "command").map(({ data }) => decoder.decode(data));
}

class Run {
  readonly story: string[] = [];
  readonly #random: () => number;
  readonly #cluster: TestCluster;
  readonly #backups = new Map<NodeId, Disk>();
  /** What clients were told is written. */
  readonly #answered: string[] = [];
  #writes = 0;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    const size = 3 + this.#pick(3);
    this.story.push(`seed ${seed}, ${size} nodes`);
    this.#cluster = new TestCluster(size);
    this.#cluster.elect(1);
  }

  get #ids(): NodeId[] {
    return [...this.#cluster.servers.keys()];
  }

  /** Something that happens to a cluster that serves. */
  live(): void {
    const [leader] = this.#cluster.leaders;
    const chance = this.#random();
    if (leader === undefined || chance < 0.1) return this.#cluster.wait(this.#pick(3_000));
    if (chance < 0.45) return this.#write(leader);
    if (chance < 0.85) return this.#backUp(this.#one(this.#ids));
    this.#cluster.wait(1_500);
    const [settled] = this.#cluster.leaders;
    if (settled === undefined) return;
    if (chance < 0.92) this.#register(settled);
    else this.#wipe(this.#one(this.#ids.filter((id) => id !== settled)));
    this.#cluster.wait(2_000);
  }

  /** All are copies now, and some are older. What each of them has is still there afterwards. */
  restore(): void {
    this.#cluster.wait(3_000);
    const disks = this.#ids.map((id) => {
      const backup = this.#backups.get(id);
      return backup !== undefined && this.#random() < 0.7 ? backup : this.#cluster.server(id).disk;
    });
    const kept = new Set(disks.flatMap(commandsOf));
    for (const id of this.#ids) this.#cluster.crash(id);
    for (const [at, id] of this.#ids.entries()) {
      const disk = structuredClone(disks[at] ?? this.#cluster.server(id).disk);
      this.story.push(`node ${id} has ${disk.entries.length} entries`);
      // Some were not moved, and do not ask.
      const isMoved = disks[at] === this.#backups.get(id) || this.#random() < 0.6;
      this.#cluster.server(id).disk = {
        ...disk,
        recall: disk.recall === "whole" && isMoved ? "copied" : disk.recall,
      };
      this.#cluster.restart(id);
    }
    this.#trouble();
    this.#cluster.wait(40 * ELECTION_MAX_MS, 10);
    const [leader, second] = this.#cluster.leaders;
    const told = this.story.join("; ");
    assertEquals([typeof leader, second], ["number", undefined], `nobody leads: ${told}`);
    const log = leader === undefined ? [] : this.#cluster.server(leader).log;
    const has = new Set(commandsOf({ entries: log }));
    assertEquals(this.#answered.filter((text) => kept.has(text) && !has.has(text)), [], `lost: ${told}`);
    for (const { id } of this.#cluster.alive) {
      assertEquals(this.#cluster.server(id).log, log, `node ${id} differs: ${told}`);
    }
  }

  #trouble(): void {
    for (let i = this.#pick(6); i > 0; i--) {
      const id = this.#one(this.#ids);
      this.#cluster.wait(this.#pick(400));
      if (this.#random() < 0.5) this.#cluster.restart(id);
      else this.#cluster.partition(this.#ids.filter((other) => other !== id));
      this.story.push(`trouble with node ${id}`);
      this.#cluster.wait(this.#pick(1_500));
      this.#cluster.heal();
    }
  }

  #write(leader: NodeId): void {
    if (this.#random() < 0.5) {
      this.#cluster.partition(this.#ids.filter((id) => id === leader || this.#random() < 0.7));
    }
    const text = `write ${++this.#writes}`;
    this.#cluster.commit(leader, this.#writes, text);
    const { commitIndex, lastLogIndex } = this.#cluster.server(leader).view;
    if (commitIndex === lastLogIndex) this.#answered.push(text);
    if (this.#random() < 0.3) this.#cluster.wait(this.#pick(1_500));
    this.#cluster.heal();
  }

  #backUp(id: NodeId): void {
    const { disk } = this.#cluster.server(id);
    if (disk.recall === "whole") this.#backups.set(id, structuredClone(disk));
  }

  #register(leader: NodeId): void {
    const id = this.#ids.length + 1;
    if (id > 7) return;
    this.#cluster.change(leader, register(id));
    this.#cluster.add(id, { recall: "new" });
    this.story.push(`node ${id} comes`);
  }

  #wipe(id: NodeId): void {
    this.#cluster.wipe(id);
    this.story.push(`node ${id} gets a new disk`);
  }

  #pick(count: number): number {
    return Math.floor(this.#random() * count);
  }

  #one(ids: readonly NodeId[]): NodeId {
    return ids[this.#pick(ids.length)] ?? 1;
  }
}

slowTest("whatever is restored of a cluster serves again, with all that any directory has", () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const run = new Run(seed);
    for (let step = 0; step < 25; step++) run.live();
    run.restore();
  }
});
