/**
 * A simulated application that issues random operations and records them for the linearizability check.
 *
 * The production client handles connections, sessions, redirects, retries and deadlines. It is called through
 * the callback layer below `RpcClient`, because the simulator is synchronous and cannot await promises.
 *
 * @module
 */
import { type ClientRequest, type ClientResponse, KEY_VALUE_NAME } from "../../packraft/mod.ts";
import {
  Caller,
  ClientError,
  DELETE,
  type EventPlatform,
  OutcomeUnknownError,
  PUT,
  RetryPolicy,
  type ServerAddress,
  submitTo,
  Write,
  type WriteKind,
  Writer,
} from "../../src/client/mod.ts";
import type { EventQueue, Process, Random } from "../platform/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import type { OperationRecorder } from "../linearizability/history.ts";
import type { Mutant } from "../mutant.ts";
import type { Trace } from "../report/trace.ts";
import { Violation } from "../checkers/violation.ts";

const ATTEMPT_TIMEOUT_MS = 400;
const DEADLINE_MS = 4_000;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Up-to-date connection settings, as an operator would supply them. */
export interface ClientConfiguration {
  /** The nodes' client addresses, indexed by node id minus 1. */
  readonly servers: readonly ServerAddress[];
  /** Empty while the cluster has none. */
  readonly clusterUid: string;
}

/** The part of the simulated world that a client depends on. */
export interface ClientWorld {
  readonly queue: EventQueue;
  readonly history: OperationRecorder;
  readonly trace: Trace;
  readonly nodes: readonly NodeId[];
  readonly mutant: Mutant | undefined;
  clientConfiguration(): ClientConfiguration;
}

export interface ClientSettings {
  readonly keys: number;
  readonly thinkMs: number;
  readonly inFlight: number;
  /**
   * Whether connections have TCP semantics. If not, requests can be duplicated, so a rejected write may still
   * take effect.
   */
  readonly hasTcp: boolean;
  /** The addresses to connect to instead of the nodes' own, such as a load balancer's. */
  readonly servers?: readonly ServerAddress[] | undefined;
}

/** Receives the response, or "unknown" if the call failed. */
export type OnDone = (outcome: ClientResponse | "unknown") => void;

/** A production client for one configuration. */
interface ClientInstance {
  readonly configuration: ClientConfiguration;
  readonly caller: Caller;
  readonly writer: Writer;
  inFlight: number;
}

export class SimClient {
  readonly id: number;
  readonly counts = { ok: 0, unknown: 0, retries: 0 };
  readonly #world: ClientWorld;
  readonly #settings: ClientSettings;
  readonly #random: Random;
  readonly #process: Process;
  readonly #platform: EventPlatform;
  #instance: ClientInstance;
  #inFlight = 0;
  #valueCount = 0;
  #isStopped = false;
  #isForLeader = false;

  constructor(id: number, world: ClientWorld, settings: ClientSettings, random: Random, process: Process) {
    this.id = id;
    this.#world = world;
    this.#settings = settings;
    this.#random = random;
    this.#process = process;
    this.#platform = world.mutant?.client?.platform?.(process) ?? process;
    this.#instance = this.#startClient(world.clientConfiguration());
  }

  /** Issues random operations until stopped. */
  start(): void {
    this.#scheduleNext();
  }

  /** Stops issuing operations. Those in flight continue. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Whether the client currently reaches the leader through another node. */
  get isForwarded(): boolean {
    return this.#instance.caller.leader?.forward !== undefined;
  }

  get isIdle(): boolean {
    return this.#inFlight === 0;
  }

  put(key: string, onDone?: OnDone, value = this.#newValue()): void {
    const historyId = this.#world.history.invoke({ client: this.id, key, kind: "put", input: value });
    this.#write(PUT, encoder.encode(key), encoder.encode(value), historyId, onDone);
  }

  delete(key: string, onDone?: OnDone): void {
    const historyId = this.#world.history.invoke({ client: this.id, key, kind: "delete" });
    this.#write(DELETE, encoder.encode(key), undefined, historyId, onDone);
  }

  get(key: string, onDone?: OnDone): void {
    const historyId = this.#world.history.invoke({ client: this.id, key, kind: "get" });
    this.#read({ type: "GetRequest", key: encoder.encode(key), mode: this.#readMode() }, historyId, onDone);
  }

  /**
   * Submits a store command. Like `query`, it is not recorded for the linearizability check, so the caller
   * must check the result.
   */
  submit(command: Uint8Array, onDone: OnDone): void {
    this.#write(submitTo({ machine: KEY_VALUE_NAME }), command, undefined, undefined, onDone);
  }

  query(query: Uint8Array, onDone: OnDone): void {
    this.#read({ type: "QueryRequest", query, mode: this.#readMode() }, undefined, onDone);
  }

  /** Runs the callback in one event loop iteration, so that its puts are batched. */
  batch(run: () => void): void {
    this.#process.handle(run);
  }

  /** The next request goes to this node first. */
  prefer(node: NodeId): void {
    this.#process.handle(() => {
      this.#maybeRestart();
      const { caller, configuration } = this.#instance;
      caller.expectLeaderAt(configuration.servers[node - 1] as ServerAddress);
    });
    this.#isForLeader = true;
  }

  // ---------------------------------------------------------------------------------------- workload

  #scheduleNext(): void {
    const pauseMs = -Math.log(1 - this.#random.next()) * this.#settings.thinkMs;
    this.#world.queue.after(pauseMs, () => {
      if (this.#isStopped) return;
      if (this.#inFlight < this.#settings.inFlight) this.#startRandomOperation();
      this.#scheduleNext();
    });
  }

  #startRandomOperation(): void {
    const randomKey = () => `k${this.#random.below(this.#settings.keys)}`;
    const roll = this.#random.next();
    if (roll < 0.45) this.get(randomKey());
    else if (roll < 0.8) this.put(randomKey());
    else if (roll < 0.85) this.batch(() => [randomKey(), randomKey()].forEach((key) => this.put(key)));
    else this.delete(randomKey());
  }

  /**
   * Chooses at random whether the next read may be served by any node or only by the leader. Right after
   * `prefer`, it chooses the leader. Both modes must be linearizable.
   */
  #readMode(): "any" | "leader" {
    return !this.#isForLeader && this.#random.chance(0.4) ? "any" : "leader";
  }

  /** Values are unique, so each read identifies the write it observed. */
  #newValue(): string {
    return `v${this.id}.${++this.#valueCount}`;
  }

  // ------------------------------------------------------------------------------------------- calls

  #write(
    { createRequest }: WriteKind<unknown>,
    subject: Uint8Array,
    value: Uint8Array | undefined,
    historyId: number | undefined,
    onDone: OnDone | undefined,
  ): void {
    this.#call(historyId, onDone, ({ caller, writer }, onResponse, onError) => {
      const kind = { createRequest, parseResponse: (response: ClientResponse | undefined) => response };
      new Write(writer, kind, caller.limits(), onResponse, onError).send(subject, value);
    });
  }

  #read(request: ClientRequest, historyId: number | undefined, onDone: OnDone | undefined): void {
    this.#call(historyId, onDone, ({ caller }, onResponse, onError) => {
      caller.call(request, caller.limits(), { onResponse: ([response]) => onResponse(response), onError });
    });
  }

  #call(
    historyId: number | undefined,
    onDone: OnDone | undefined,
    run: (
      instance: ClientInstance,
      onResponse: (response: ClientResponse | undefined) => void,
      onError: (error: unknown) => void,
    ) => void,
  ): void {
    const instance = this.#instance;
    const end = (outcome: ClientResponse | "unknown") => {
      this.#inFlight--;
      if (--instance.inFlight === 0 && instance !== this.#instance) instance.caller.close();
      onDone?.(outcome);
    };
    const onResponse = (response: ClientResponse | undefined) => {
      this.counts.ok++;
      if (historyId !== undefined) this.#world.history.complete(historyId, outputOf(response));
      end(response ?? "unknown");
    };
    const onError = (error: unknown) => {
      this.#recordFailure(historyId, error);
      this.#maybeRestart();
      end("unknown");
    };
    this.#inFlight++;
    instance.inFlight++;
    this.#isForLeader = false;
    this.#process.handle(() => run(instance, onResponse, onError));
  }

  /**
   * Records a failed call. With `hasTcp`, a call reported as not applied is dropped from the history, so any
   * visible effect of it is a violation.
   */
  #recordFailure(historyId: number | undefined, error: unknown): void {
    if (!(error instanceof ClientError)) {
      throw new Violation("no-crash", `client ${this.id} failed with ${error}`);
    }
    this.counts.unknown++;
    const isNotApplied = this.#settings.hasTcp && !(error instanceof OutcomeUnknownError);
    if (historyId === undefined) return;
    const { history, queue, trace } = this.#world;
    const { kind, key } = history.pending(historyId);
    history.failedIds.add(historyId);
    const outcome = isNotApplied ? "not applied" : "outcome unknown";
    trace.log(
      queue.nowMs,
      () => `client ${this.id} gives up on its ${kind} of "${key}": ${outcome}`,
      "client",
    );
    if (isNotApplied) history.drop(historyId);
  }

  /**
   * Replaces the production client if the cluster's addresses or uid have changed. The old client may be
   * stuck, because all nodes have moved or because it has pinned another cluster's uid.
   */
  #maybeRestart(): void {
    const before = this.#instance;
    const configuration = this.#world.clientConfiguration();
    if (JSON.stringify(configuration) === JSON.stringify(before.configuration)) return;
    this.#instance = this.#startClient(configuration);
    if (before.inFlight === 0) before.caller.close();
  }

  #startClient(configuration: ClientConfiguration): ClientInstance {
    const platform = this.#platform;
    const { Policy = RetryPolicy } = this.#world.mutant?.client ?? {};
    const caller = new Caller({
      servers: this.#settings.servers ?? this.#random.shuffled(configuration.servers),
      cluster: { id: "", uid: configuration.clusterUid },
      timeoutMs: DEADLINE_MS,
      attemptTimeoutMs: ATTEMPT_TIMEOUT_MS,
      oneShot: false,
      onRedirect: undefined,
      onRetry: () => this.counts.retries++,
      platform,
      Policy,
    });
    return { configuration, caller, writer: new Writer(caller, undefined, platform), inFlight: 0 };
  }
}

/** The part of a response that the history records. */
function outputOf(response: ClientResponse | undefined): string | boolean | undefined {
  if (response?.type === "GetResponse") return response.found ? decoder.decode(response.value) : undefined;
  return response?.type === "DeleteResponse" ? response.found : undefined;
}
