/**
 * Restores a cluster from backups taken at different times, across membership changes and rejoins. It must
 * recover with every acknowledged write that any restored directory contains.
 */
import { assertEquals } from "@std/assert";
import type { NodeId } from "../../../src/raft/mod.ts";
import { RaftCluster } from "../cluster.ts";
import { ELECTION_MAX_MS, seededRandom, type TestServer } from "../../support/raft/harness.ts";
import { register } from "../members.ts";
import { slowTest } from "../../support/slow.ts";

type Disk = TestServer["disk"];

const SEEDS = 40;
const decoder = new TextDecoder();

function commandsOf({ entries }: Pick<Disk, "entries">): string[] {
  return entries.filter(({ kind }) => kind === "command").map(({ data }) => decoder.decode(data));
}

class Run {
  readonly steps: string[] = [];
  readonly #random: () => number;
  readonly #cluster: RaftCluster;
  readonly #backups = new Map<NodeId, Disk>();
  /** Writes acknowledged to clients. */
  readonly #acknowledged: string[] = [];
  #writes = 0;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    const size = 3 + this.#pick(3);
    this.steps.push(`seed ${seed}, ${size} nodes`);
    this.#cluster = new RaftCluster(size);
    this.#cluster.elect(1);
  }

  get #ids(): NodeId[] {
    return [...this.#cluster.servers.keys()];
  }

  /** Performs one random action on the running cluster. */
  step(): void {
    const [leader] = this.#cluster.leaders;
    const chance = this.#random();
    if (leader === undefined || chance < 0.1) return this.#cluster.wait(this.#pick(3_000));
    if (chance < 0.45) return this.#write(leader);
    if (chance < 0.85) return this.#backUp(this.#pickNode(this.#ids));
    this.#cluster.wait(1_500);
    const [settled] = this.#cluster.leaders;
    if (settled === undefined) return;
    if (chance < 0.92) this.#register(settled);
    else this.#wipe(this.#pickNode(this.#ids.filter((id) => id !== settled)));
    this.#cluster.wait(2_000);
  }

  /** Restarts each node from its backup or its current disk, and checks the recovery. */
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
      this.steps.push(`node ${id} has ${disk.entries.length} entries`);
      // Some directories stay in place, so their nodes skip the rejoin protocol.
      const isMoved = disks[at] === this.#backups.get(id) || this.#random() < 0.6;
      this.#cluster.server(id).disk = {
        ...disk,
        diskState: disk.diskState === "intact" && isMoved ? "restored" : disk.diskState,
      };
      this.#cluster.restart(id);
    }
    this.#injectFaults();
    this.#cluster.wait(40 * ELECTION_MAX_MS, 10);
    const [leader, second] = this.#cluster.leaders;
    const report = this.steps.join("; ");
    assertEquals([typeof leader, second], ["number", undefined], `expected exactly one leader: ${report}`);
    const log = leader === undefined ? [] : this.#cluster.server(leader).log;
    const has = new Set(commandsOf({ entries: log }));
    assertEquals(
      this.#acknowledged.filter((text) => kept.has(text) && !has.has(text)),
      [],
      `lost: ${report}`,
    );
    for (const { id } of this.#cluster.alive) {
      assertEquals(this.#cluster.server(id).log, log, `node ${id} differs: ${report}`);
    }
  }

  #injectFaults(): void {
    for (let i = this.#pick(6); i > 0; i--) {
      const id = this.#pickNode(this.#ids);
      this.#cluster.wait(this.#pick(400));
      if (this.#random() < 0.5) this.#cluster.restart(id);
      else this.#cluster.partition(this.#ids.filter((other) => other !== id));
      this.steps.push(`fault on node ${id}`);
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
    if (commitIndex === lastLogIndex) this.#acknowledged.push(text);
    if (this.#random() < 0.3) this.#cluster.wait(this.#pick(1_500));
    this.#cluster.heal();
  }

  #backUp(id: NodeId): void {
    const { disk } = this.#cluster.server(id);
    if (disk.diskState === "intact") this.#backups.set(id, structuredClone(disk));
  }

  #register(leader: NodeId): void {
    const id = this.#ids.length + 1;
    if (id > 7) return;
    this.#cluster.change(leader, register(id));
    this.#cluster.add(id, { diskState: "empty" });
    this.steps.push(`node ${id} joins`);
  }

  #wipe(id: NodeId): void {
    this.#cluster.wipe(id);
    this.steps.push(`node ${id} gets a new disk`);
  }

  #pick(count: number): number {
    return Math.floor(this.#random() * count);
  }

  #pickNode(ids: readonly NodeId[]): NodeId {
    return ids[this.#pick(ids.length)] ?? 1;
  }
}

slowTest("a cluster restored from any mix of backups keeps every acknowledged write in them", () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const run = new Run(seed);
    for (let step = 0; step < 25; step++) run.step();
    run.restore();
  }
});
