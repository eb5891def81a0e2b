/**
 * A simulated program. It chooses what to ask, and notes what it is told in the history that is judged at the end.
 *
 * The client that ships does all the rest: connections, sessions, redirects, retries and deadlines. The program calls
 * it just beneath the promises of `RpcClient`, because a simulated world cannot wait for those.
 *
 * @module
 */
import { type ClientRequest, type ClientResponse, KEY_VALUE_NAME } from "../../../packraft/mod.ts";
import {
  Caller,
  ClientError,
  DELETE,
  type EventPlatform,
  OutcomeUnknownError,
  PUT,
  RequestProgress,
  type ServerAddress,
  submitTo,
  Write,
  type WriteKind,
  Writer,
} from "../../client/mod.ts";
import type { EventQueue, Process, Random } from "../../platform/virtual/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { HistoryRecorder } from "../linearizability/history.ts";
import type { Mutant } from "../mutant.ts";
import type { Trace } from "../report/trace.ts";
import { Violation } from "../checkers/violation.ts";

const ATTEMPT_TIMEOUT_MS = 400;
const DEADLINE_MS = 4_000;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** What an operator would write into the configuration of a program now. */
export interface ClientConfiguration {
  /** By node, from node 1. */
  readonly servers: readonly ServerAddress[];
  /** Empty while the cluster has none. */
  readonly clusterUid: string;
}

/** What a client needs of its world. */
export interface ClientWorld {
  readonly queue: EventQueue;
  readonly history: HistoryRecorder;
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
   * Whether its connections behave as TCP does. If not, a request may arrive twice, so a write that one node has refused
   * may still be done.
   */
  readonly hasTcp: boolean;
}

/** Hears the answer, or that none came in time. */
export type OnOver = (outcome: ClientResponse | "unknown") => void;

/** The client with one configuration, and how many calls it has under way. */
interface Started {
  readonly configuration: ClientConfiguration;
  readonly caller: Caller;
  readonly writer: Writer;
  underWay: number;
}

export class SimClient {
  readonly id: number;
  readonly counts = { ok: 0, unknown: 0, retries: 0 };
  readonly #world: ClientWorld;
  readonly #settings: ClientSettings;
  readonly #random: Random;
  readonly #process: Process;
  readonly #platform: EventPlatform;
  #started: Started;
  #underWay = 0;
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
    this.#started = this.#startClient(world.clientConfiguration());
  }

  /** Goes on with operations until stopped. */
  start(): void {
    this.#think();
  }

  /** Begins nothing new. What is under way goes on. */
  stop(): void {
    this.#isStopped = true;
  }

  get isIdle(): boolean {
    return this.#underWay === 0;
  }

  put(key: string, onOver?: OnOver, value = this.#newValue()): void {
    const historyId = this.#world.history.invoke({ client: this.id, key, kind: "put", input: value });
    this.#write(PUT, encoder.encode(key), encoder.encode(value), historyId, onOver);
  }

  delete(key: string, onOver?: OnOver): void {
    const historyId = this.#world.history.invoke({ client: this.id, key, kind: "delete" });
    this.#write(DELETE, encoder.encode(key), undefined, historyId, onOver);
  }

  get(key: string, onOver?: OnOver): void {
    const historyId = this.#world.history.invoke({ client: this.id, key, kind: "get" });
    this.#read({ type: "GetRequest", key: encoder.encode(key), mode: this.#readMode() }, historyId, onOver);
  }

  /** Any other command, or question, to the store. The caller judges what comes of it. */
  submit(command: Uint8Array, onOver: OnOver): void {
    this.#write(submitTo({ machine: KEY_VALUE_NAME }), command, undefined, undefined, onOver);
  }

  query(question: Uint8Array, onOver: OnOver): void {
    this.#read({ type: "QueryRequest", question, mode: this.#readMode() }, undefined, onOver);
  }

  /** Makes the calls of `begin` in one turn of the program, so that their puts travel together. */
  together(begin: () => void): void {
    this.#process.handle(begin);
  }

  /** The next request goes to this node first. */
  prefer(node: NodeId): void {
    this.#process.handle(() => {
      this.#maybeRestart();
      const { caller, configuration } = this.#started;
      caller.expectLeaderAt(configuration.servers[node - 1] as ServerAddress);
    });
    this.#isForLeader = true;
  }

  // ------------------------------------------------------------------------------------- what it chooses

  #think(): void {
    const pauseMs = -Math.log(1 - this.#random.next()) * this.#settings.thinkMs;
    this.#world.queue.after(pauseMs, () => {
      if (this.#isStopped) return;
      if (this.#underWay < this.#settings.inFlight) this.#beginAny();
      this.#think();
    });
  }

  #beginAny(): void {
    const anyKey = () => `k${this.#random.below(this.#settings.keys)}`;
    const dice = this.#random.next();
    if (dice < 0.45) this.get(anyKey());
    else if (dice < 0.8) this.put(anyKey());
    else if (dice < 0.85) this.together(() => [anyKey(), anyKey()].forEach((key) => this.put(key)));
    else this.delete(anyKey());
  }

  /** Any node may serve a read, or only the leader: both must see every write that was answered before. */
  #readMode(): "any" | "leader" {
    return !this.#isForLeader && this.#random.chance(0.4) ? "any" : "leader";
  }

  /** Every value is written once only, so that a read says which write it saw. */
  #newValue(): string {
    return `v${this.id}.${++this.#valueCount}`;
  }

  // ----------------------------------------------------------------------------------------- its calls

  #write(
    { requestOf }: WriteKind<unknown>,
    subject: Uint8Array,
    value: Uint8Array | undefined,
    historyId: number | undefined,
    onOver: OnOver | undefined,
  ): void {
    this.#call(historyId, onOver, ({ caller, writer }, answered, failed) => {
      const kind = { requestOf, resultOf: (response: ClientResponse | undefined) => response };
      new Write(writer, kind, caller.limits(), answered, failed).send(subject, value);
    });
  }

  #read(request: ClientRequest, historyId: number | undefined, onOver: OnOver | undefined): void {
    this.#call(historyId, onOver, ({ caller }, answered, failed) => {
      caller.call(request, caller.limits(), { answered: ([response]) => answered(response), failed });
    });
  }

  #call(
    historyId: number | undefined,
    onOver: OnOver | undefined,
    begin: (
      started: Started,
      answered: (response: ClientResponse | undefined) => void,
      failed: (error: unknown) => void,
    ) => void,
  ): void {
    const started = this.#started;
    const end = (outcome: ClientResponse | "unknown") => {
      this.#underWay--;
      if (--started.underWay === 0 && started !== this.#started) started.caller.close();
      onOver?.(outcome);
    };
    const answered = (response: ClientResponse | undefined) => {
      this.counts.ok++;
      if (historyId !== undefined) this.#world.history.complete(historyId, outputOf(response));
      end(response ?? "unknown");
    };
    const failed = (error: unknown) => {
      this.#noteFailure(historyId, error);
      this.#maybeRestart();
      end("unknown");
    };
    this.#underWay++;
    started.underWay++;
    this.#isForLeader = false;
    this.#process.handle(() => begin(started, answered, failed));
  }

  /** A client that says that nothing was done must be right: the call is taken out of the history. */
  #noteFailure(historyId: number | undefined, error: unknown): void {
    if (!(error instanceof ClientError)) throw new Violation("no-crash", `client ${this.id} fails: ${error}`);
    this.counts.unknown++;
    const isSurelyNotDone = this.#settings.hasTcp && !(error instanceof OutcomeUnknownError);
    if (historyId === undefined) return;
    const { history, queue, trace } = this.#world;
    const { kind, key } = history.waiting(historyId);
    const verdict = isSurelyNotDone ? "it was not done" : "the outcome is unknown";
    trace.say(
      queue.nowMs,
      () => `client ${this.id} gives up its ${kind} of "${key}", and says: ${verdict}`,
      "client",
    );
    if (isSurelyNotDone) history.drop(historyId);
  }

  /** All nodes may have moved, or the client may have met another cluster first. Then only a new configuration helps. */
  #maybeRestart(): void {
    const before = this.#started;
    const configuration = this.#world.clientConfiguration();
    if (JSON.stringify(configuration) === JSON.stringify(before.configuration)) return;
    this.#started = this.#startClient(configuration);
    if (before.underWay === 0) before.caller.close();
  }

  #startClient(configuration: ClientConfiguration): Started {
    const platform = this.#platform;
    const { Progress = RequestProgress } = this.#world.mutant?.client ?? {};
    const caller = new Caller({
      servers: this.#random.shuffled(configuration.servers),
      cluster: { id: "", uid: configuration.clusterUid },
      timeoutMs: DEADLINE_MS,
      attemptTimeoutMs: ATTEMPT_TIMEOUT_MS,
      oneShot: false,
      onRedirect: undefined,
      onRetry: () => this.counts.retries++,
      platform,
      Progress,
    });
    return { configuration, caller, writer: new Writer(caller, undefined, platform), underWay: 0 };
  }
}

/** What the history holds of an answer. */
function outputOf(response: ClientResponse | undefined): string | boolean | undefined {
  if (response?.type === "GetResponse") return response.found ? decoder.decode(response.value) : undefined;
  return response?.type === "DeleteResponse" ? response.found : undefined;
}
