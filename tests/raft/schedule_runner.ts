/**
 * Runs random schedules against a cluster for property tests, checking invariants after every step.
 *
 * @module
 */
import fc from "../support/fast_check.ts";
import type { MemberChange, NodeId, RaftView, Rules } from "../../src/raft/mod.ts";
import { RaftCluster } from "./cluster.ts";
import { seededRandom, type TestServer } from "../support/raft/harness.ts";
import { Invariants } from "./invariants.ts";
import { addressOf, formatMemberIds } from "./members.ts";

/** One step of a schedule. `node` and `amount` are reduced modulo the available choices. */
export interface Action {
  readonly kind: keyof typeof WEIGHTS;
  readonly node: number;
  readonly amount: number;
}

/** Relative action frequencies for a cluster with fixed membership. */
export const WEIGHTS = {
  deliver: 20,
  deliverAny: 8,
  drop: 3,
  duplicate: 5,
  ready: 12,
  write: 8,
  apply: 4,
  wait: 8,
  timeout: 4,
  propose: 12,
  read: 5,
  restart: 2,
  crash: 1,
  partition: 1,
  cut: 1,
  heal: 2,
  stepAll: 30,
  register: 0,
  deregister: 0,
  move: 0,
  transfer: 0,
  readAny: 0,
};

const MAX_PACKETS = 100;
const WAITS_MS = [1, 10, 30, 100, 200];

export function arbitraryActions(weights: typeof WEIGHTS): fc.Arbitrary<Action[]> {
  const kinds = (Object.keys(weights) as (keyof typeof WEIGHTS)[]).filter((kind) => weights[kind] > 0);
  return fc.array(
    fc.record<Action>({
      kind: fc.oneof(...kinds.map((kind) => ({ weight: weights[kind], arbitrary: fc.constant(kind) }))),
      node: fc.nat(60),
      amount: fc.nat(1000),
    }),
    { minLength: 300, maxLength: 300, size: "max" },
  );
}

export class ScheduleRunner {
  readonly cluster: RaftCluster;
  readonly invariants: Invariants;
  #token = 0;

  /** @param spares the number of extra, unregistered nodes with empty disks */
  constructor(size: number, seed: number, rules: Rules, spares = 0) {
    const options = (id: NodeId) => ({
      random: seededRandom(seed * 10 + id),
      maxAppendBytes: 40,
      maxInflightAppends: 3,
      rules,
    });
    this.cluster = new RaftCluster(size, options);
    for (let id = size + 1; id <= size + spares; id++) {
      this.cluster.add(id, { ...options(id), diskState: "empty" });
    }
    this.invariants = new Invariants(this.cluster);
  }

  do({ kind, node, amount }: Action): void {
    const { cluster } = this;
    const id = 1 + node % cluster.servers.size;
    // Send admin requests and half of the client requests to a leader, and the rest to any node.
    const isForLeader = kind === "register" || kind === "deregister" || kind === "move" ||
      kind === "transfer";
    const targetsLeader = isForLeader || (kind === "propose" || kind === "read") && amount % 2 === 0;
    const server = cluster.server(targetsLeader ? cluster.leaders[node % 2] ?? cluster.leaders[0] ?? id : id);
    const at = amount % Math.max(1, cluster.packets.length);
    switch (kind) {
      case "deliver":
        return this.#deliver(0);
      case "deliverAny":
        return this.#deliver(at);
      case "drop":
        cluster.packets.splice(at, 1);
        return;
      case "duplicate": {
        const packet = cluster.packets[at];
        if (packet !== undefined) cluster.packets.push(packet);
        return;
      }
      case "restart":
      case "crash":
        if (kind === "crash") cluster.crash(id);
        // A crash can interrupt the pending writes at any point.
        cluster.restart(id, amount % 3, amount % 5);
        if (kind === "crash") cluster.crash(id);
        return this.invariants.restarted(server);
      case "partition": {
        const ids = [...cluster.servers.keys()];
        const isLeft = (id: number) => (amount >> id) % 2 === 0;
        cluster.heal();
        cluster.partition(ids.filter(isLeft), ids.filter((id) => !isLeft(id)));
        return;
      }
      case "cut":
        cluster.cut(id, 1 + amount % cluster.servers.size);
        return;
      case "heal":
        cluster.heal();
        for (const id of cluster.servers.keys()) if (!cluster.isAlive(id)) this.#revive(id);
        return;
      case "stepAll":
        for (const server of cluster.alive) {
          server.wait(amount % 40);
          this.#work(server);
        }
        for (let left = cluster.packets.length; left > 0; left--) this.#deliver(0);
        return;
      default:
        if (cluster.isAlive(server.id)) this.#doAt(server, kind, amount);
    }
  }

  #doAt(server: TestServer, kind: Action["kind"], amount: number): void {
    switch (kind) {
      case "ready":
        return this.#takeReady(server);
      case "write":
        if (server.pendingWrites.length > 0) server.finishWrite();
        break;
      case "apply":
        server.finishApply();
        break;
      case "wait":
        server.wait(WAITS_MS[amount % WAITS_MS.length] ?? 0);
        break;
      case "timeout":
        server.waitForWake();
        break;
      case "propose":
        server.propose(++this.#token, `${this.#token}`.padEnd(amount % 30, "."));
        break;
      case "read":
        this.invariants.readArrived(++this.#token);
        server.read(this.#token);
        break;
      case "readAny":
        this.invariants.readArrived(++this.#token);
        server.readAny(this.#token);
        break;
      case "transfer":
        server.transfer(++this.#token, amount % (this.cluster.servers.size + 1));
        break;
      case "register":
      case "deregister":
      case "move":
        server.changeMembers(
          ++this.#token,
          this.#toMemberChange(kind, 1 + amount % this.cluster.servers.size),
        );
        break;
    }
    this.invariants.check(server);
  }

  #toMemberChange(kind: MemberChange["kind"], id: NodeId): MemberChange {
    if (kind === "deregister") return { kind, id };
    const address = addressOf(id);
    return { kind, id, address: kind === "register" ? address : { ...address, host: `host${this.#token}` } };
  }

  #takeReady(server: TestServer): void {
    const ready = server.take();
    this.invariants.check(server);
    this.invariants.checkReady(server, ready);
    this.cluster.send(server.id, ready.messages);
    this.cluster.packets.splice(0, this.cluster.packets.length - MAX_PACKETS);
  }

  /** Completes one server's pending writes and applies, and sends its messages. */
  #work(server: TestServer): void {
    this.#takeReady(server);
    while (server.pendingWrites.length > 0) {
      server.finishWrite();
      this.invariants.check(server);
    }
    server.finishApply();
    this.#takeReady(server);
  }

  #deliver(at: number): void {
    const [packet] = this.cluster.packets.splice(at, 1);
    if (packet === undefined) return;
    this.cluster.deliver(packet);
    this.invariants.check(this.cluster.server(packet.to));
  }

  #revive(id: number): void {
    this.cluster.restart(id);
    this.invariants.restarted(this.cluster.server(id));
  }

  /** Heals all faults, then requires a leader and a new commit on all members within `withinMs`. */
  converge(withinMs: number): void {
    const { cluster } = this;
    cluster.heal();
    for (const id of cluster.servers.keys()) if (!cluster.isAlive(id)) this.#revive(id);
    const floor = this.invariants.committedCount;
    for (let waitedMs = 0; waitedMs < withinMs; waitedMs += 10) {
      for (const server of cluster.alive) {
        server.wait(10);
        this.invariants.check(server);
      }
      for (let rounds = 0; rounds < 4; rounds++) this.do({ kind: "stepAll", node: 0, amount: 0 });
      const first = cluster.server(cluster.leaders[0] ?? 1).view;
      const others = cluster.alive.map((server) => server.view).filter(({ id }) => isMember(first, id));
      const isSettled = cluster.leaders.length === 1 && first.commitIndex === first.lastLogIndex &&
        others.every((view) =>
          view.commitIndex === first.commitIndex && view.lastLogIndex === first.lastLogIndex
        );
      if (isSettled && first.commitIndex > floor) return;
      // Nothing has committed since healing, so propose a command to prove liveness.
      if (isSettled) { for (const id of cluster.leaders) cluster.server(id).propose(++this.#token); }
    }
    const views = cluster.alive.map(({ view }) =>
      `${view.id}: ${view.role} ${view.currentTerm}, ${view.commitIndex}/${view.lastLogIndex}, ` +
      formatMemberIds(view.configuration)
    );
    throw new Error(`did not converge within ${withinMs} ms: ${views.join("; ")}`);
  }
}

function isMember({ configuration }: RaftView, node: NodeId): boolean {
  return configuration.members.some(({ id }) => id === node);
}
