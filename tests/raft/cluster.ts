/**
 * A cluster of test servers with an in-memory network.
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import type { MemberChange, NodeId, Outgoing, PeerMessage, RaftEvent } from "../../src/raft/mod.ts";
import {
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  seededRandom,
  type TestOptions,
  TestServer,
} from "../support/raft/harness.ts";

/** A message in flight. */
export interface Packet {
  readonly from: NodeId;
  /** The sender's incarnation. Defaults to its current one. */
  readonly incarnation?: number;
  readonly to: NodeId;
  readonly message: PeerMessage;
}

/** Time, disk writes and message delivery advance only when the test drives them. */
export class RaftCluster {
  readonly servers = new Map<NodeId, TestServer>();
  /** Messages in flight, oldest first. Tests may drop, duplicate or reorder them. */
  packets: Packet[] = [];
  /** Events emitted during `run()`, in order. */
  readonly events: { readonly node: NodeId; readonly event: RaftEvent }[] = [];
  /** How many messages were delivered, by type. */
  delivered = new Map<PeerMessage["type"], number>();
  readonly #voters: readonly NodeId[];
  readonly #dead = new Set<NodeId>();
  readonly #cut = new Set<string>();

  constructor(size: number, options: (id: NodeId) => TestOptions = () => ({})) {
    this.#voters = Array.from({ length: size }, (_, at) => at + 1);
    for (const id of this.#voters) this.add(id, options(id));
  }

  /** Starts a node with the cluster's initial configuration. Does not register it. */
  add(id: NodeId, options: TestOptions = {}): TestServer {
    const defaults = { random: seededRandom(id), hashAfter: (index: number) => index };
    const server = new TestServer(id, this.#voters, { ...defaults, ...options });
    this.servers.set(id, server);
    return server;
  }

  server(id: NodeId): TestServer {
    const server = this.servers.get(id);
    assert(server !== undefined, `there is no node ${id}`);
    return server;
  }

  get alive(): TestServer[] {
    return [...this.servers.values()].filter((server) => !this.#dead.has(server.id));
  }

  get leaders(): NodeId[] {
    return this.alive.filter((server) => server.view.role === "leader").map((server) => server.id);
  }

  isAlive(id: NodeId): boolean {
    return !this.#dead.has(id);
  }

  findEvents<Kind extends RaftEvent["kind"]>(kind: Kind): [NodeId, Extract<RaftEvent, { kind: Kind }>][] {
    const isOfKind = (event: RaftEvent): event is Extract<RaftEvent, { kind: Kind }> => event.kind === kind;
    return this.events.flatMap(({ node, event }) => isOfKind(event) ? [[node, event]] : []);
  }

  send(from: NodeId, messages: readonly Outgoing[]): void {
    const { incarnation } = this.server(from).view;
    for (const { to, message } of messages) this.packets.push({ from, incarnation, to, message });
  }

  /** Returns false if the link is cut or the receiver is down. */
  deliver({ from, incarnation = this.server(from).view.incarnation, to, message }: Packet): boolean {
    if (this.#dead.has(to) || this.#cut.has(`${from}>${to}`)) return false;
    this.delivered.set(message.type, (this.delivered.get(message.type) ?? 0) + 1);
    const level = this.server(from).options.levels?.length;
    this.server(to).step({ kind: "message", from, incarnation, level, message });
    return true;
  }

  /** Completes pending writes, applies and deliveries, in order, until the cluster is idle. */
  run(): void {
    for (let rounds = 0;; rounds++) {
      assert(rounds < 10_000, "the cluster never becomes idle");
      for (const server of this.alive) {
        const { messages, events } = server.settle();
        for (const event of events) this.events.push({ node: server.id, event });
        this.send(server.id, messages);
      }
      const packets = this.packets;
      if (packets.length === 0) return;
      this.packets = [];
      for (const packet of packets) this.deliver(packet);
    }
  }

  /** Advances all clocks, running the cluster after each step. */
  wait(ms: number, stepMs = 5): void {
    for (let passed = 0; passed < ms; passed += stepMs) {
      for (const server of this.alive) server.wait(stepMs);
      this.run();
    }
  }

  /** Cuts all links between groups. Unlisted nodes are isolated. */
  partition(...groups: NodeId[][]): void {
    const groupOf = (id: NodeId) => groups.findIndex((group) => group.includes(id));
    for (const from of this.servers.keys()) {
      for (const to of this.servers.keys()) {
        const together = groupOf(from) >= 0 && groupOf(from) === groupOf(to);
        if (from !== to && !together) this.cut(from, to);
      }
    }
  }

  /** Cuts a link in one direction only. */
  cut(from: NodeId, to: NodeId): void {
    this.#cut.add(`${from}>${to}`);
  }

  heal(): void {
    this.#cut.clear();
  }

  crash(id: NodeId): void {
    this.#dead.add(id);
  }

  /** Restarts the node with an empty disk. */
  wipe(id: NodeId): void {
    this.#dead.delete(id);
    this.server(id).wipe();
  }

  /** Restarts the node from its durable state, crashing it first if it is running. */
  restart(id: NodeId, kept = 0, keptEntries = 0): void {
    this.#dead.delete(id);
    this.server(id).restart(kept, keptEntries);
  }

  /**
   * Elects `id`. The other followers are advanced to just before their election timeout, so they grant votes
   * but do not campaign. An existing leader loses its quorum and steps down.
   */
  elect(id: NodeId): TestServer {
    for (const other of this.alive) {
      if (other.id === id) continue;
      if (other.view.role === "leader") other.wait(ELECTION_MAX_MS * 2);
      else other.wait(Math.max(0, other.nextWakeMs() - 1 - other.nowMs));
    }
    const server = this.server(id);
    server.settle(); // apply the recovered committed entries, if it has just started
    server.waitForWake();
    this.run();
    assertEquals(server.view.role, "leader", `node ${id} was not elected`);
    return server;
  }

  /** Triggers one heartbeat and runs the cluster. */
  heartbeat(id: NodeId): void {
    this.server(id).wait(HEARTBEAT_MS);
    this.run();
  }

  /** Proposes a membership change, asserts that it is accepted and runs the cluster. */
  change(leader: NodeId, change: MemberChange): void {
    const server = this.server(leader);
    server.changeMembers(0, change);
    const ready = server.take();
    assertEquals(ready.rejected, []);
    this.send(leader, ready.messages);
    this.run();
  }

  /** Proposes a command and runs the cluster. */
  commit(leader: NodeId, token: number, text?: string): void {
    this.server(leader).propose(token, text);
    this.run();
  }
}
