/**
 * The steps and assertions of the scenario DSL (`scenario.ts`). Node ids start at 1; times are simulated
 * milliseconds.
 *
 * @module
 */
import { appendPacket, ByteWriter, type ClientResponse } from "../../packraft/mod.ts";
import { previewBytes } from "../../src/observability/mod.ts";
import { type DiskFaults, type NetworkConditions, Random, SIM_EPOCH_MS } from "../platform/mod.ts";
import type { NodeId, RaftView } from "../../src/raft/mod.ts";
import { formatClockOffset } from "../../src/replica/mod.ts";
import { addressAt } from "../bootstrap.ts";
import { Violation } from "../checkers/violation.ts";
import type { HostService } from "../etcd/host_service.ts";
import { generatePlan } from "../faults/actions.ts";
import type { Host } from "../host.ts";
import { type FaultRates, NO_FAULTS } from "../settings.ts";
import type { SimClient } from "../workload/client.ts";
import { type SingleRequest, SingleRequests } from "../workload/single_requests.ts";
import type { World } from "../world.ts";
import { DirectorySteps } from "./directory_steps.ts";
import { MemberSteps } from "./member_steps.ts";
import {
  type Drop,
  type Hold,
  type MessageFilter,
  MessageInterceptor,
  type MessageRewrite,
} from "./message_interceptor.ts";
import { SlowSteps } from "./slow_steps.ts";
import { StoreSteps } from "./store_steps.ts";

/**
 * The least amount by which `wallClocks.set` skews a clock. It is longer than any scenario, so true time
 * cannot catch up with the offset.
 */
const MIN_CLOCK_OFFSET_MS = 120_000;

/** Timeout for `elect`, `until` and client operations. */
const TIMEOUT_MS = 20_000;
/**
 * The rate of a clock that has stopped. It is not exactly zero, because converting local time to true time
 * divides by the rate.
 */
const STOPPED_CLOCK_RATE = 1e-6;

/** The node a client tries first. */
export interface RequestTarget {
  readonly at?: NodeId;
}

export class ScenarioContext {
  /** Requests that are sent to one node, without retries. */
  readonly requests: SingleRequests;
  readonly members: MemberSteps;
  readonly directories: DirectorySteps;
  /** Transactions, leases and watches. */
  readonly store: StoreSteps;
  /** Steps that make disks, links and hosts slow, and that check that requests still succeed in time. */
  readonly slow: SlowSteps;
  readonly clients: ClientSteps;
  readonly wallClocks: WallClockSteps;
  /** For the scenario's own random choices. */
  readonly random: Random;
  readonly #world: World;
  readonly #seed: number;
  readonly #client: SimClient;
  readonly #interceptor = new MessageInterceptor();
  readonly #keys = new Set<string>();
  readonly #onFailedExpectation: (detail: string) => void; // may throw

  constructor(world: World, seed: number, onFailedExpectation: (detail: string) => void) {
    this.#world = world;
    this.#onFailedExpectation = onFailedExpectation;
    this.#seed = seed;
    this.requests = new SingleRequests(world);
    this.members = new MemberSteps(world);
    this.directories = new DirectorySteps(world);
    this.random = new Random(seed, "scenario");
    this.#client = world.addClient();
    this.store = new StoreSteps(world, this.#client, this);
    this.slow = new SlowSteps(world, this.requests, this.random);
    this.clients = new ClientSteps(world);
    this.wallClocks = new WallClockSteps(world);
    world.setRestarts(false);
    world.streams.interceptor = this.#interceptor.watch;
  }

  /**
   * A running node's service layer, which handles etcd requests. Needs the setting `etcdClients` to be above
   * 0.
   */
  service(node: NodeId): HostService {
    return this.#world.host(node).service!;
  }

  // ------------------------------------------------------------------------------------------ network

  /** Nodes of different groups cannot reach each other; a node in two groups bridges them. */
  partition(...groups: readonly (readonly NodeId[])[]): void {
    this.#world.apply({ kind: "partition", groups });
  }

  /** Cuts the link in one direction. Node 0 means the clients. */
  cut(from: NodeId, to: NodeId): void {
    this.#world.apply({ kind: "cut", from, to });
  }

  /** Cuts the link in both directions. */
  cutBoth(a: NodeId, b: NodeId): void {
    this.cut(a, b);
    this.cut(b, a);
  }

  /** Cuts every link between the two groups. */
  isolateFrom(these: readonly NodeId[], those: readonly NodeId[]): void {
    for (const one of these) for (const other of those) this.cutBoth(one, other);
  }

  /** Cuts a node off from its peers, but not from clients. */
  isolate(node: NodeId): void {
    for (const other of this.#world.nodes) if (other !== node) this.cutBoth(node, other);
  }

  /** Restores all links. */
  heal(): void {
    this.#world.apply({ kind: "heal" });
  }

  /** Drops matching peer messages until stopped. */
  drop(filter: MessageFilter): Drop {
    return this.#interceptor.drop(filter);
  }

  /** Rewrites peer messages, for example to simulate memory corruption on the sender. */
  rewrite(change: MessageRewrite): Drop {
    return this.#interceptor.rewrite(change);
  }

  /** Holds matching messages for later delivery. */
  hold(filter: MessageFilter): Hold {
    return this.#interceptor.hold(filter);
  }

  /** Changes the network's delay and fault settings. */
  network(conditions: Partial<NetworkConditions>): void {
    this.#world.network.conditions = { ...this.#world.network.conditions, ...conditions };
  }

  // ---------------------------------------------------------------------------------- nodes and clocks

  /** Kills the process. Unsynced writes survive. */
  crash(...nodes: readonly NodeId[]): void {
    for (const node of nodes) this.#world.apply({ kind: "kill", node });
  }

  /** Cuts the power. Unsynced writes may be lost. */
  cutPower(...nodes: readonly NodeId[]): void {
    for (const node of nodes) this.#world.apply({ kind: "powerCut", node });
  }

  /** Cuts the power before the `operation`-th disk operation after those in progress. */
  cutPowerAt(node: NodeId, operation: number): void {
    this.until(`the disk of node ${node} is idle`, () => !this.#host(node).isDiskBusy);
    this.#world.apply({ kind: "cutInOperation", node, operations: operation });
  }

  /** Starts the nodes, first killing those that are running. */
  restart(...nodes: readonly NodeId[]): void {
    for (const node of nodes) this.#host(node).kill();
    for (const node of nodes) this.#host(node).start();
  }

  /** Pauses the process. `clock: "stops"` also stops its clock, as when the host is suspended. */
  pause(node: NodeId, forMs: number, options: { readonly clock?: "runs" | "stops" } = {}): void {
    this.#world.apply({ kind: "pause", node, forMs });
    if (options.clock !== "stops") return;
    this.setClockRate(node, STOPPED_CLOCK_RATE);
    this.#world.queue.after(forMs, () => this.setClockRate(node, 1));
  }

  stepClock(node: NodeId, byMs: number): void {
    this.#world.apply({ kind: "clockStep", node, byMs });
  }

  /** Runs a node's clock at `rate` times true speed. */
  setClockRate(node: NodeId, rate: number): void {
    this.#world.apply({ kind: "clockDrift", node, rate });
  }

  /** Injects random faults at the given rates per minute, under client load. */
  injectRandomFaults(rates: Partial<FaultRates>, forMs: number): void {
    const world = this.#world;
    const startMs = world.queue.nowMs;
    const faults = { ...NO_FAULTS, ...rates };
    for (const { atMs, fault } of generatePlan(this.#seed, { ...world.settings, faults, safetyMs: forMs })) {
      world.queue.at(startMs + atMs, () => world.apply(fault));
    }
    world.setRestarts(true);
    const clients = [1, 2, 3].map(() => world.addClient());
    for (const client of clients) client.start();
    world.advance(forMs);
    for (const client of clients) client.stop();
    world.setRestarts(false);
    this.heal();
  }

  // -------------------------------------------------------------------------------------------- disks

  /** Sets a disk's fault probabilities. */
  disk(node: NodeId, faults: Partial<DiskFaults>): void {
    Object.assign(this.#host(node).disk.faults, faults);
  }

  /** Makes the disk full. */
  fill(node: NodeId): void {
    this.#world.apply({ kind: "diskFull", node, isFull: true });
  }

  /** Undoes `fill`. */
  free(node: NodeId): void {
    this.#world.apply({ kind: "diskFull", node, isFull: false });
  }

  /**
   * Flips a bit in the newest log segment and kills the process. `at` is a fraction of that segment's durable
   * length, from 0 to 1.
   */
  corrupt(node: NodeId, at: number): void {
    this.#world.flipBit(node, { kind: "log", offsetOf: (durableBytes) => Math.floor(durableBytes * at) });
  }

  /** Flips a bit in the newest log segment or the snapshot, and kills the process. */
  corruptByte(node: NodeId, kind: "log" | "snapshot", offset: number): void {
    this.#world.flipBit(node, { kind, offsetOf: () => offset });
  }

  /** Fails the `operation`-th disk operation from now. */
  failAt(node: NodeId, operation: number): void {
    this.#host(node).diskFaults.failAfter = operation;
  }

  wipe(node: NodeId): void {
    this.#world.force({ kind: "wipe", node });
  }

  // ---------------------------------------------------------------------------------------- snapshots

  /** Requests a snapshot without advancing time. */
  startSnapshot(node: NodeId): void {
    this.#world.send(0, node, { type: "SnapshotRequest" }, () => {});
  }

  /** Requests a snapshot and waits until it covers everything applied so far. */
  snapshot(node: NodeId): void {
    const upTo = this.view(node)?.lastApplied ?? 0;
    this.startSnapshot(node);
    this.until(`node ${node} has a snapshot`, () => this.snapshotIndex(node) >= upTo);
  }

  /** Last index of the node's newest snapshot; 0 if there is none or the node is down. */
  snapshotIndex(node: NodeId): number {
    return this.view(node)?.snapshot.index ?? 0;
  }

  // --------------------------------------------------------------------------------------------- time

  get nowMs(): number {
    return this.#world.queue.nowMs;
  }

  advance(forMs: number): void {
    this.#world.advance(forMs);
  }

  /** Advances time until `condition` holds. Fails on timeout. */
  until(description: string, condition: () => boolean, timeoutMs = TIMEOUT_MS): void {
    if (this.#world.advanceUntil(condition, timeoutMs)) return;
    throw new Violation("expectation", `timed out after ${timeoutMs} ms waiting for: ${description}`);
  }

  /**
   * Advances time until a majority follows one leader, and returns it. If `node` is given, drops the messages
   * of other leaders and candidates until `node` wins.
   */
  elect(node?: NodeId): NodeId {
    const others = node === undefined ? undefined : this.silenceAllBut(node);
    const description = node === undefined
      ? "a leader that a majority follows"
      : `node ${node} leads a majority`;
    this.until(description, () => node === undefined ? this.leader !== 0 : this.leader === node);
    others?.stop();
    return this.leader;
  }

  /** Advances time until every running node has applied the leader's entire log and finished writing. */
  settle(): void {
    this.until(
      "all nodes have the leader's log",
      () =>
        this.leader !== 0 &&
        this.nodes.every((node) =>
          !this.isUp(node) || (this.hasCaughtUp(node) && !this.#host(node).isDiskBusy)
        ),
    );
  }

  /** Drops the requests of other leaders and candidates, so that eventually only `node` can lead. */
  silenceAllBut(node: NodeId): Drop {
    return this.drop((message, from) =>
      from !== node &&
      (message.type === "PreVoteRequest" || message.type === "RequestVoteRequest" ||
        message.type === "AppendEntriesRequest")
    );
  }

  // ------------------------------------------------------------------------------------------ clients

  /** Writes through the regular client, with retries, and waits for the result. */
  put(key: string, value: string, options: RequestTarget = {}): void {
    this.#runOperation(
      `a client puts ${key} = ${previewBytes(new TextEncoder().encode(value))}`,
      key,
      options,
      (done) => this.#client.put(key, done, value),
    );
  }

  /** Deletes through the regular client. Returns whether the key existed. */
  delete(key: string, options: RequestTarget = {}): boolean {
    const response = this.#runOperation(
      `a client deletes ${key}`,
      key,
      options,
      (done) => this.#client.delete(key, done),
    );
    return response.type === "DeleteResponse" && response.found;
  }

  /** Reads through the regular client. Returns undefined for a missing key. */
  get(key: string, options: RequestTarget = {}): string | undefined {
    const response = this.#runOperation(
      `a client gets ${key}`,
      key,
      options,
      (done) => this.#client.get(key, done),
    );
    return response.type === "GetResponse" && response.found
      ? new TextDecoder().decode(response.value)
      : undefined;
  }

  /** Sends a write to one node, without retrying or advancing time. */
  startPut(key: string, value: string, { at }: Required<RequestTarget>): SingleRequest {
    this.#keys.add(key);
    return this.requests.put(key, value, at);
  }

  /**
   * Gets several puts into the log of the leader `at` as one batch, by pausing the leader while they arrive.
   * Separate puts might not all be appended, because a leader limits the number of uncommitted batches.
   * Advances time by 3 ms.
   */
  appendPuts(key: string, values: readonly string[], { at }: Required<RequestTarget>): void {
    this.#host(at).pause(2);
    for (const value of values) this.startPut(key, value, { at });
    this.advance(3);
  }

  /** Sends a read to one node, without retrying or advancing time. */
  startGet(key: string, { at }: Required<RequestTarget>): SingleRequest {
    this.#keys.add(key);
    return this.requests.get(key, at);
  }

  /** Resends a request unchanged. */
  retry(request: SingleRequest, { at }: Required<RequestTarget>): void {
    this.requests.send(request, at);
  }

  /** Number of retries by the regular client. */
  get retryCount(): number {
    return this.#client.counts.retries;
  }

  // --------------------------------------------------------------------------------------- inspection

  get nodes(): readonly NodeId[] {
    return this.#world.nodes;
  }

  /**
   * The leader that a majority of the voters, counting the leader itself, follows in its term; 0 if there is
   * none.
   */
  get leader(): NodeId {
    const leader = this.#world.leader();
    if (leader === 0) return 0;
    const term = this.term(leader);
    const voters = this.view(leader)?.configuration.members.filter(({ role }) => role === "voter") ?? [];
    const followers = voters.filter(({ id }) => {
      const view = this.view(id);
      return view?.leader === leader && view.currentTerm === term;
    });
    return followers.length > voters.length / 2 ? leader : 0;
  }

  /** A node's Raft state; undefined while it is down. */
  view(node: NodeId): RaftView | undefined {
    return this.#host(node).view();
  }

  /** A node's currentTerm; 0 while it is down. */
  term(node: NodeId): number {
    return this.view(node)?.currentTerm ?? 0;
  }

  /** The terms of a node's entries, in order. */
  terms(node: NodeId): number[] {
    const log = this.view(node)?.log;
    if (log === undefined) return [];
    const first = log.base.index + 1;
    return Array.from({ length: log.lastIndex + 1 - first }, (_, at) => log.termAt(first + at) ?? 0);
  }

  isUp(node: NodeId): boolean {
    return this.#host(node).isUp;
  }

  /** Undefined while the node is down. */
  role(node: NodeId): RaftView["role"] | undefined {
    return this.view(node)?.role;
  }

  /** Whether a node has applied the leader's entire log. */
  hasCaughtUp(node: NodeId): boolean {
    const leader = this.leader === 0 ? undefined : this.view(this.leader);
    const view = this.view(node);
    return view !== undefined && view.leader === leader?.id && view.lastApplied === leader.lastLogIndex;
  }

  /** Whether a node has fsynced its entire log. */
  isDurable(node: NodeId): boolean {
    const log = this.view(node)?.log;
    return log !== undefined && log.durableIndex === log.lastIndex;
  }

  /** Digest of a node's store. */
  digest(node: NodeId): number | undefined {
    return this.#host(node).replica?.store.digest;
  }

  /** Messages that were dropped or held so far. */
  get interceptedCount(): number {
    return this.#interceptor.count;
  }

  /** Adds a line to the report, for events that no message shows. */
  log(text: string): void {
    this.#world.trace.log(this.#world.queue.nowMs, () => text, "highlight");
  }

  /** Fails unless `condition` is true. `seen` is included in the failure message. */
  expect(description: string, condition: boolean, seen?: unknown): void {
    if (condition) return;
    const suffix = seen === undefined ? "" : `; got ${JSON.stringify(seen)}`;
    this.#onFailedExpectation(`expectation failed: ${description}${suffix}`);
  }

  /** Fails unless both values serialize to the same JSON. */
  expectEqual(description: string, actual: unknown, expected: unknown): void {
    const seen = JSON.stringify(actual);
    const wanted = JSON.stringify(expected);
    if (seen !== wanted) this.#onFailedExpectation(`${description}: expected ${wanted}, got ${seen}`);
  }

  // ----------------------------------------------------------------------------------------- teardown

  /** Stops background activity and intercepting, and delivers all held messages. */
  clear(): void {
    this.#interceptor.clear();
    this.slow.stop();
  }

  /** Reads every key, so that the linearizability check covers the final values. */
  readAll(): void {
    for (const key of this.#keys) this.get(key);
  }

  #host(node: NodeId): Host {
    return this.#world.host(node);
  }

  #runOperation(
    description: string,
    key: string,
    { at }: RequestTarget,
    start: (done: (outcome: ClientResponse | "unknown") => void) => void,
  ): ClientResponse {
    this.#keys.add(key);
    if (at !== undefined) this.#client.prefer(at);
    const outcomes: (ClientResponse | "unknown")[] = [];
    start((outcome) => outcomes.push(outcome));
    this.until(description, () => outcomes.length > 0);
    const [response = "unknown"] = outcomes;
    if (response !== "unknown") return response;
    throw new Violation("expectation", `no response: ${description}`);
  }
}

interface BurstResult {
  /** Total number of requests the node read. */
  readonly readCount: number;
  /** The most requests that the node read in one event loop iteration. */
  readonly maxPerIteration: number;
}

/** Steps for clients that make concurrent calls or misbehave. */
class ClientSteps {
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** Adds a client whose connections have TCP semantics. Its calls do not advance time. */
  add(options: { readonly balancer?: readonly NodeId[] } = {}): SimClient {
    return this.#world.addClient({ hasTcp: true, ...options });
  }

  /** Pipelines `count` gets without reading any response, then closes the connection after `forMs`. */
  burst(
    key: string,
    { at, count, forMs }: { readonly at: NodeId; count: number; forMs: number },
  ): BurstResult {
    const world = this.#world;
    const gets = new ByteWriter();
    const message = { type: "GetRequest", key: new TextEncoder().encode(key), mode: "leader" } as const;
    for (let i = 0; i < count; i++) {
      appendPacket(gets, { family: "request", envelope: { transactionId: "" }, message });
    }
    const close = world.process("a raw client").connect("", addressAt(world.host(at).port).clientPort, {
      onConnect: (stream) => stream.write(gets.view()),
      onError: () => {},
    });
    const firstCount = world.requestCount;
    const untilMs = world.queue.nowMs + forMs;
    let maxPerIteration = 0;
    for (let before = firstCount; world.step(untilMs); before = world.requestCount) {
      maxPerIteration = Math.max(maxPerIteration, world.requestCount - before);
    }
    close();
    return { readCount: world.requestCount - firstCount, maxPerIteration };
  }
}

/** Steps that change the hosts' wall clocks. */
class WallClockSteps {
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** Sets the clock of `node` ahead by `skewMs`, or behind if that is negative, and corrects all others. */
  setOneWrong(node: NodeId, skewMs: number): void {
    const { hosts, queue: { nowMs }, trace } = this.#world;
    for (const { id, wallClock } of hosts) wallClock.synchronize(id === node ? skewMs : 0);
    const offset = `${formatClockOffset(Math.abs(skewMs))} ${skewMs < 0 ? "behind" : "ahead"}`;
    trace.log(nowMs, () => `node ${node} has the only wrong wall clock, which is ${offset}`, "highlight");
  }

  /** Skews all clocks in one direction by random amounts: one by years, the others by under an hour. */
  set(side: "ahead" | "behind"): void {
    const { hosts, queue: { nowMs }, trace } = this.#world;
    for (const { id, wallClock } of hosts) {
      const offsetMs = () => (wallClock.nowMs - SIM_EPOCH_MS - nowMs) * (side === "ahead" ? 1 : -1);
      while (offsetMs() < MIN_CLOCK_OFFSET_MS) wallClock.step();
      trace.log(
        nowMs,
        () => `node ${id} has its wall clock set ${formatClockOffset(offsetMs())} ${side}`,
        "highlight",
      );
    }
  }
}
