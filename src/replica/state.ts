/**
 * The state that a replica shares with its components. They emit events and respond to requests through it,
 * so that observers see both.
 *
 * @module
 */
import { type ClientResponse, concatHeaders, encodeTimestamp, type WriteBlock } from "../../packraft/mod.ts";
import { type Configuration, RaftServer, withAddresses } from "../raft/mod.ts";
import type { ReplicatedState } from "../state_machine/mod.ts";
import type { DurableStorage } from "../storage/mod.ts";
import { ApplyThrottle } from "./apply_throttle.ts";
import { ServingCheck } from "./disk_health.ts";
import { DiskTasks } from "./disk_tasks.ts";
import type { ReplicaEvent } from "./events.ts";
import type { ReplicaObserver, ReplicaOptions, ReplicaOutput } from "./options.ts";
import { QuotaRecorder } from "./quota_recorder.ts";

/**
 * The state that a replica shares with its components. A component that responds to no request omits the
 * `Requester` type argument.
 */
export class ReplicaState<Requester = never> {
  readonly raft: RaftServer;
  readonly store: ReplicatedState;
  readonly storage: DurableStorage;
  readonly disk: DiskTasks;
  readonly throttle: ApplyThrottle;
  readonly quotas: QuotaRecorder;
  readonly serving = new ServingCheck();
  readonly observers: readonly ReplicaObserver<Requester>[];
  /**
   * The time at the start of the current iteration. It never decreases, unlike `clockMs`, which is the last
   * value passed to `Replica.advance`.
   */
  nowMs: number;
  clockMs: number;
  /** Why the last disk write was blocked, or "none". */
  writeBlock: WriteBlock = "none";
  isStopping = false;
  #lastToken = 0;

  constructor(
    readonly options: ReplicaOptions,
    readonly output: ReplicaOutput<Requester>,
    nowMs: number,
    monotonicMs: number,
  ) {
    this.store = options.store;
    this.storage = options.storage;
    this.observers = output.observers ?? [];
    this.nowMs = this.clockMs = nowMs;
    this.disk = new DiskTasks(output, () => this.nowMs);
    this.throttle = new ApplyThrottle(options.applyStepMs, options.maxBatchCommands);
    this.quotas = new QuotaRecorder(this.store, options.raft.id, options.quotaBytes);
    const raftOptions: ReplicaOptions["raft"] = {
      ...options.raft,
      configuration: startupConfiguration(options.raft.configuration, this.store),
      encodeTimestamp: (stamp) => {
        const time = encodeTimestamp(stamp);
        return concatHeaders(time, this.quotas.encodeChanges()) ?? time;
      },
      levels: this.store.levels,
    };
    this.raft = new RaftServer(raftOptions, this.storage.takeRecovered(), nowMs, monotonicMs);
  }

  get isBlocked(): boolean {
    return this.writeBlock !== "none";
  }

  /** Like `nowMs`, but keeps advancing within an iteration. */
  readonly now = (): number => this.nowMs + Math.max(0, (this.output.now?.() ?? -Infinity) - this.clockMs);

  readonly hasTime = (): boolean => this.output.hasTime?.() !== false;

  /** Allocates an id that correlates a request with the Raft core's output. */
  readonly nextToken = (): number => ++this.#lastToken;

  readonly emit = (event: ReplicaEvent): void => {
    for (const observer of this.observers) observer.onEvent?.(event);
    this.output.emit(event);
  };

  readonly respond = (requester: Requester, responses: Iterable<ClientResponse>): void => {
    for (const observer of this.observers) observer.onResponse(requester, responses);
    this.output.respond(requester, responses);
  };
}

/**
 * Returns the snapshot's configuration unless `given` is newer. A cluster whose membership has never changed
 * uses its configuration file.
 */
function startupConfiguration(given: Configuration, store: ReplicatedState): Configuration {
  const stored = store.configuration;
  if (stored === undefined || given.index > stored.index) return given;
  return withAddresses(stored, given);
}
