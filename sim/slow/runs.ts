/**
 * Random runs that stay slow. Other runs check liveness only after healing, so they miss a cluster that is safe but
 * serves nothing while its disks, links or hosts are slow.
 *
 * The seed decides what is slow and by how much, on one node or on all, and which disruptions follow.
 *
 * @module
 */
import { defaultClusterConfig } from "../../src/config/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { addressAt, firstPort } from "../bootstrap.ts";
import type { ScenarioContext } from "../dsl/context.ts";
import { scenario } from "../dsl/scenario.ts";

const { heartbeatMs, electionTimeoutMs } = defaultClusterConfig();
export const PRODUCTION_TIMEOUTS = { heartbeatMs, electionTimeoutMs };

/**
 * The minimum and maximum delay for each resource that can be slow. The `SlowSteps` method of the same name
 * defines what the delay means.
 */
const DELAYS_MS = { disk: [100, 1_000], link: [100, 600], bandwidth: [50, 400], cpu: [100, 500] } as const;

/** The deadline of a request that needs no election. */
const requestLimitMs = (delayMs: number) => 500 + 10 * delayMs;
/** The deadline of anything that may need an election, a membership change or a snapshot. */
export const recoveryLimitMs = (delayMs: number) => 2_000 + 30 * delayMs;

export const SLOW_RUNS = Object.entries({ "stays-slow": 3, "five-stay-slow": 5 }).map(([name, nodes]) =>
  scenario(name, {
    nodes,
    description: `${nodes} nodes keep serving while a random resource stays slow on one or all of them`,
    source: "drafty",
    settings: {
      ...PRODUCTION_TIMEOUTS,
      spares: 1,
      isBootstrapped: false,
      snapshotChunkBytes: 4_000,
      maxAppendBytes: 4_000,
    },
  }, (c) => new SlowRun(c).run())
);

class SlowRun {
  readonly #c: ScenarioContext;
  readonly #resource: keyof typeof DELAYS_MS;
  readonly #isEverywhere: boolean;
  readonly #isHung: boolean;
  /**
   * The delay of the slow resource, from which deadlines are computed. It is 0 for a hung disk, because
   * nothing may wait for that disk.
   */
  readonly #delayMs: number;
  /** The members that must serve requests. If a single node has a slow disk, that node is left out. */
  #healthy: NodeId[];

  constructor(c: ScenarioContext) {
    this.#c = c;
    this.#resource = c.random.pick(["disk", "disk", "disk", "link", "link", "bandwidth", "cpu"] as const);
    this.#isEverywhere = c.random.chance(0.5);
    this.#isHung = this.#isOneDisk && c.random.chance(0.4);
    const [minMs, maxMs] = DELAYS_MS[this.#resource];
    this.#delayMs = this.#isHung ? 0 : Math.round(minMs * (maxMs / minMs) ** c.random.next());
    this.#healthy = c.nodes.slice(0, -1);
  }

  get #isOneDisk(): boolean {
    return this.#resource === "disk" && !this.#isEverywhere;
  }

  get #recoveryMs(): number {
    return recoveryLimitMs(this.#delayMs);
  }

  run(): void {
    const c = this.#c;
    this.#slowDown();
    this.#checkSteadyState();
    const disruptions = [this.#transfer, this.#addMember, this.#hangAllDisks];
    if (!this.#isHung || this.#healthy.length > 2) {
      disruptions.push(this.#killLeader, this.#killLeader, this.#cutAllPower, this.#replaceDisk);
    }
    for (const disrupt of c.random.shuffled(disruptions).slice(0, 2)) {
      disrupt.call(this);
      c.slow.expectService(this.#healthy, this.#recoveryMs);
    }
  }

  #slowDown(): void {
    const c = this.#c;
    // Bootstrapping needs every disk.
    const isBootstrapSlow = !this.#isHung && c.random.chance(0.3);
    if (!isBootstrapSlow) c.settle();
    const victim = !isBootstrapSlow && c.random.chance(0.6) ? c.leader : c.random.pick(this.#healthy);
    for (const node of this.#isEverywhere ? c.nodes : [victim]) {
      c.slow[this.#resource](node, this.#isHung ? Infinity : this.#delayMs);
    }
    c.slow.startWrites();
    if (this.#isOneDisk) this.#healthy = this.#healthy.filter((node) => node !== victim);
    c.slow.expectService(
      this.#healthy,
      this.#isOneDisk && !isBootstrapSlow ? requestLimitMs(0) : this.#recoveryMs,
    );
    c.until("a healthy node leads", () => this.#healthy.includes(c.leader), 1_000 + this.#recoveryMs);
  }

  #checkSteadyState(): void {
    const c = this.#c;
    const delayMs = this.#isOneDisk ? 0 : this.#delayMs;
    const leader = this.#awaitLeader();
    const term = c.term(leader);
    const startMs = c.store.elapsedMs(leader);
    const periodMs = 4_000 + 10 * delayMs;
    c.advance(periodMs);
    // A pause that is longer than any before it may still cause an election, and does not count as elapsed time.
    if (this.#resource === "cpu") {
      c.expect("elections are rare", c.term(leader) <= term + 3, [term, c.term(leader)]);
    } else {
      c.expectEqual(
        "the leader and term of a steadily slow cluster",
        [c.leader, c.term(leader)],
        [leader, term],
      );
    }
    const elapsedMs = c.store.elapsedMs(leader) - startMs;
    c.expect(
      `replicated time advances by about ${periodMs} ms`,
      elapsedMs >= periodMs - 500 - 4 * delayMs,
      elapsedMs,
    );
    c.slow.expectService(this.#healthy, requestLimitMs(delayMs));
  }

  #killLeader(): void {
    const c = this.#c;
    const leader = this.#awaitLeader();
    this.#awaitSync(leader);
    if (c.random.chance(0.5)) c.crash(leader);
    else c.cutPower(leader);
    c.slow.expectService(this.#healthy.filter((node) => node !== leader), this.#recoveryMs);
    this.#restartIntact([leader]);
  }

  #cutAllPower(): void {
    this.#awaitSync(this.#c.random.pick(this.#healthy));
    this.#c.cutPower(...this.#healthy);
    this.#restartIntact(this.#healthy);
  }

  #transfer(): void {
    const to = this.#pickFollower();
    this.#c.slow.call({ type: "TransferRequest", to }, to, this.#recoveryMs);
  }

  #addMember(): void {
    const c = this.#c;
    const id = c.nodes.length;
    this.#compactLogs();
    const response = c.slow.call(
      { type: "ChangeMembersRequest", change: "register", id, ...addressAt(firstPort(id)) },
      this.#awaitLeader(),
      this.#recoveryMs,
    );
    c.members.join(id, response);
    this.#awaitVoter(id);
    this.#healthy.push(id);
  }

  #replaceDisk(): void {
    const c = this.#c;
    const node = this.#pickFollower();
    this.#compactLogs();
    c.wipe(node);
    c.restart(node);
    c.until(`node ${node} rejoins`, () => c.role(node) === "follower", this.#recoveryMs);
    this.#awaitVoter(node);
  }

  /**
   * Hangs the disks of all healthy members for a while, and checks that replicated time soon stops. No
   * client can renew a lease while nothing commits, so that period must not count.
   */
  #hangAllDisks(): void {
    const c = this.#c;
    const leader = this.#awaitLeader();
    const lagMs = () => c.nowMs - c.store.elapsedMs(leader);
    const lagBeforeMs = lagMs();
    const graceMs = 1_000 + 10 * this.#delayMs;
    const resumes = this.#healthy.map((node) => c.slow.disk(node, Infinity));
    c.advance(graceMs + 2_000);
    for (const resume of resumes) resume();
    c.slow.expectService([leader], this.#recoveryMs);
    const skippedMs = lagMs() - lagBeforeMs;
    c.expect("replicated time does not advance while nothing commits", skippedMs >= 2_000, skippedMs);
  }

  /**
   * Has every healthy node take a snapshot, so that a node with an empty disk needs a snapshot to catch up.
   */
  #compactLogs(): void {
    const c = this.#c;
    const upTo = Math.min(...this.#healthy.map((node) => c.view(node)?.lastApplied ?? 0));
    for (const node of this.#healthy) c.startSnapshot(node);
    c.until(
      "the snapshots are written",
      () => this.#healthy.every((node) => c.snapshotIndex(node) >= upTo),
      this.#recoveryMs,
    );
  }

  #restartIntact(nodes: readonly NodeId[]): void {
    const c = this.#c;
    c.restart(...nodes);
    for (const node of nodes) {
      c.expectEqual(`the role of node ${node} after its crash`, c.role(node), "follower");
    }
  }

  #awaitVoter(node: NodeId): void {
    const c = this.#c;
    const index = c.view(this.#awaitLeader())?.commitIndex ?? 0;
    c.until(`node ${node} catches up`, () => (c.view(node)?.log.durableIndex ?? 0) > index, this.#recoveryMs);
    c.until(`node ${node} is a voter`, () => c.members.votersOf(node).includes(node), this.#recoveryMs);
  }

  #awaitSync(node: NodeId): void {
    this.#c.until(`node ${node} is in an fsync`, () => this.#c.slow.isSyncing(node), this.#recoveryMs);
  }

  #awaitLeader(): NodeId {
    this.#c.until("a healthy node leads", () => this.#healthy.includes(this.#c.leader), this.#recoveryMs);
    return this.#c.leader;
  }

  #pickFollower(): NodeId {
    const leader = this.#awaitLeader();
    return this.#c.random.pick(this.#healthy.filter((node) => node !== leader));
  }
}
