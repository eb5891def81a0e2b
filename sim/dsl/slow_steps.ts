/**
 * Scenario steps that make disks, links and hosts slow until the scenario ends, and that put a deadline on requests.
 *
 * @module
 */
import { type ClientRequest, type ClientResponse, STORE_COMMANDS } from "../../packraft/mod.ts";
import { encodeQuery } from "../../src/calls/mod.ts";
import type { Random } from "../platform/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { Violation } from "../checkers/violation.ts";
import type { SingleRequest, SingleRequests } from "../workload/single_requests.ts";
import { encodeOperation } from "../workload/store_client.ts";
import type { World } from "../world.ts";
import { encodeWatchAll, setMutation } from "./store_steps.ts";

const POLL_MS = 50;
const WRITE_INTERVAL_MS = 250;
const VALUE_BYTES = 300;
const BUSY_MS_PER_COMMAND = 3;

/** Something that must happen before a deadline. Polling `isDone` retries a request that was rejected. */
interface Probe {
  readonly description: string;
  readonly isDone: () => boolean;
}

export class SlowSteps {
  readonly #world: World;
  readonly #requests: SingleRequests;
  readonly #random: Random;
  #valueCount = 0;
  #isStopped = false;

  constructor(world: World, requests: SingleRequests, random: Random) {
    this.#world = world;
    this.#requests = requests;
    this.#random = random;
  }

  /** Sets the duration of every fsync; `Infinity` hangs the disk. Returns a function that undoes it. */
  disk(node: NodeId, syncMs: number): () => void {
    const { diskFaults } = this.#world.host(node);
    const beforeMs = diskFaults.syncMs;
    diskFaults.syncMs = syncMs;
    this.#record("slowDisk", node, syncMs === Infinity ? "has a hung disk" : `needs ${syncMs} ms per fsync`);
    return () => diskFaults.syncMs = beforeMs;
  }

  /** Sets the round-trip time between a node and its peers. */
  link(node: NodeId, roundTripMs: number): void {
    for (const link of this.#linksOf(node)) this.#world.network.slow(...link, roundTripMs / 2);
    this.#record("slowLink", node, `has a round-trip time of ${roundTripMs} ms`);
  }

  /** Limits a node's links, so that a snapshot chunk occupies one for `chunkMs`. */
  bandwidth(node: NodeId, chunkMs: number): void {
    const bytesPerMs = this.#world.settings.snapshotChunkBytes / chunkMs;
    for (const link of this.#linksOf(node)) this.#world.network.throttle(...link, bytesPerMs);
    this.#record("lowBandwidth", node, `has links of ${Math.round(bytesPerMs)} kB/s`);
  }

  /** Starves a node of CPU: it applies commands slowly, and keeps pausing for up to `pauseMs`. */
  cpu(node: NodeId, pauseMs: number): void {
    const host = this.#world.host(node);
    host.msPerCommand = BUSY_MS_PER_COMMAND;
    this.#repeat(5 * pauseMs, () => host.pause(this.#random.between(pauseMs / 5, pauseMs)));
    this.#record("busyHost", node, `keeps pausing for up to ${pauseMs} ms`);
  }

  /** Sets how long a node takes to apply each command. */
  apply(node: NodeId, msPerCommand: number): void {
    this.#world.force({ kind: "slowApply", node, msPerCommand });
  }

  /** Starts a light, steady load of writes through the production client. */
  startWrites(): void {
    const client = this.#world.addClient({ hasTcp: true });
    this.#repeat(
      WRITE_INTERVAL_MS,
      () => client.put(`load${this.#random.below(20)}`, undefined, this.#newValue().padEnd(VALUE_BYTES)),
    );
  }

  /**
   * Ends the writes of `startWrites` and the pauses of `cpu`. Disks and links stay slow until the cluster is
   * healed.
   */
  stop(): void {
    this.#isStopped = true;
  }

  /** Whether a node has an fsync in flight. */
  isSyncing(node: NodeId): boolean {
    return this.#world.host(node).isSyncing;
  }

  /** Sends every kind of request to each of `nodes`, and requires all to succeed in time. Needs `startWrites`. */
  expectService(nodes: readonly NodeId[], withinMs: number): void {
    const requests = this.#requests;
    const { number, schema } = STORE_COMMANDS.atomic;
    const mutation = setMutation("atomic", this.#newValue());
    const command = encodeOperation(number, schema, { database: "", checks: [], mutations: [mutation] });
    const query = encodeQuery("read", {
      database: "",
      ranges: [{ from: mutation.key, before: new Uint8Array(), limit: 1, reverse: false, select: "entries" }],
    });
    const probes = nodes.flatMap((node) => [
      this.#probe("a put", node, requests.put("x", this.#newValue(), node)),
      this.#probe("a delete", node, requests.delete("x", node)),
      this.#probe("a transaction", node, requests.submit(command, node)),
      this.#probe("a leader read", node, requests.get("x", node)),
      this.#probe("a linearizable read", node, requests.get("x", node, "any")),
      this.#probe("a stale read", node, requests.get("x", node, "stale")),
      this.#probe("a range read", node, requests.call({ type: "QueryRequest", query, mode: "any" }, node)),
      this.#probe("a member list", node, requests.call({ type: "MembersRequest" }, node)),
      this.#watch(node),
    ]);
    this.#await(probes, withinMs);
  }

  /** Requires one request to succeed in time, and returns its response. */
  call(request: ClientRequest, node: NodeId, withinMs: number): ClientResponse {
    const single = this.#requests.call(request, node);
    this.#await([this.#probe(`a ${request.type}`, node, single)], withinMs);
    return single.response as ClientResponse;
  }

  #await(probes: readonly Probe[], withinMs: number): void {
    for (let waitedMs = 0; probes[0] !== undefined; waitedMs += POLL_MS) {
      if (waitedMs >= withinMs) {
        throw new Violation("bounded-latency", `${probes[0].description} took more than ${withinMs} ms`);
      }
      this.#world.advance(POLL_MS);
      probes = probes.filter(({ isDone }) => !isDone());
    }
  }

  /**
   * Returns a probe that is done once `single` has succeeded, and that resends the request after each
   * rejection. The probe never resends an unanswered request, and follows a redirect away from `node` only if
   * the request needs the leader. Doing otherwise would hide a hang.
   */
  #probe(name: string, node: NodeId, single: SingleRequest): Probe {
    const needsLeader = !("mode" in single.request) || single.request.mode === "leader";
    return {
      description: `${name} at node ${node}`,
      isDone: () => {
        const { isDone, response } = single;
        if (isDone || response === undefined) return isDone;
        single.response = undefined;
        const isRedirect = needsLeader && response !== "refused" && response.type === "RedirectResponse";
        this.#requests.send(single, isRedirect ? response.leader : node);
        return false;
      },
    };
  }

  #watch(node: NodeId): Probe {
    let state: "waiting" | "ended" | "done";
    const open = () => {
      state = "waiting";
      const query = encodeWatchAll(this.#world.host(node).view()?.lastApplied ?? 0);
      return this.#world.watch(0, node, query, (response) => {
        if (state !== "waiting") return;
        if (response === "refused" || response.type !== "SubscribeResponse") state = "ended";
        else if (response.events.length > 0) state = "done";
      });
    };
    let connection = open();
    return {
      description: `the next watch event at node ${node}`,
      isDone: () => {
        if (state !== "waiting") connection.close();
        if (state === "ended") connection = open();
        return state === "done";
      },
    };
  }

  #repeat(meanIntervalMs: number, run: () => void): void {
    this.#world.queue.after(meanIntervalMs * this.#random.between(0.5, 1.5), () => {
      if (this.#isStopped) return;
      run();
      this.#repeat(meanIntervalMs, run);
    });
  }

  #linksOf(node: NodeId): [from: NodeId, to: NodeId][] {
    return this.#world.nodes.flatMap((peer): [NodeId, NodeId][] => [[node, peer], [peer, node]]);
  }

  #newValue(): string {
    return `v${++this.#valueCount}`;
  }

  #record(kind: string, node: NodeId, text: string): void {
    const { queue, trace } = this.#world;
    this.#world.countFault(kind);
    trace.log(queue.nowMs, () => `node ${node} ${text}`, "highlight");
  }
}
