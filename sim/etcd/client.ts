/**
 * A simulated etcd application. It makes one call at a time and keeps a watch stream open, both at a node's service.
 * It also keeps a watch open through the client library.
 *
 * @module
 */
import { ANONYMOUS } from "../../src/auth/mod.ts";
import {
  ClientError,
  CompactedError,
  OutcomeUnknownError,
  pause,
  ProtocolError,
  RequestError,
  ResumableWatch,
  RpcCalls,
  RpcClient,
} from "../../src/client/mod.ts";
import { toWatchedRange, type WatchRequest } from "../../src/calls/mod.ts";
import { Random } from "../platform/mod.ts";
import { copyEntries, EtcdService, StoreService } from "../../src/service/mod.ts";
import { Violation } from "../checkers/violation.ts";
import { VirtualClientPlatform } from "../workload/library_platform.ts";
import type { World } from "../world.ts";
import { ALL_KEYS, type Call, CallGenerator, type Etcd, rangeCall, runCall } from "./calls.ts";
import { describe, format } from "./checker.ts";
import type { HostService } from "./host_service.ts";
import { WatchStream } from "./watch_stream.ts";
import { ETCD_DATABASE, isSingleKey } from "../../packraft/mod.ts";

const RETRY_DELAY_MS = 200;
/**
 * Upper bound on the pause between two requests on a watch stream. `MAX_CLOSE_INTERVAL_MS` bounds the time
 * between decisions on whether to close the client library's watch.
 */
const MAX_REQUEST_INTERVAL_MS = 1_000;
const MAX_CLOSE_INTERVAL_MS = 6_000;
const PROGRESS_CHECK_MS = 400;
const TIMEOUTS = { timeoutMs: 4_000, attemptTimeoutMs: 400 };

interface Session extends Disposable {
  readonly id: Uint8Array;
  readonly service: HostService;
  readonly store: StoreService;
  readonly etcd: Etcd;
}

export class EtcdClient {
  readonly counts = { ok: 0, unknown: 0 };
  readonly platform: VirtualClientPlatform;
  /** Once this is set, the client reads all keys and lets its watch catch up. */
  #isStopping = false;
  readonly #id: number;
  readonly #world: World;
  readonly #random: Random;
  readonly #generator: CallGenerator;
  #finalRevision = Infinity;
  #watchedRevision = 0;
  #streamedRevision = 0;

  constructor(id: number, seed: number, world: World) {
    this.#id = id;
    this.#world = world;
    this.#random = new Random(seed, `etcd client ${id}`);
    this.#generator = new CallGenerator(this.#random, world.checker.etcd.model);
    this.#generator.readsInTransactions = seed % 3 !== 2;
    this.platform = new VirtualClientPlatform(world.process(`client ${id}`, { random: this.#random }));
  }

  get #isDone(): boolean {
    return Math.min(this.#watchedRevision, this.#streamedRevision) >= this.#finalRevision;
  }

  get unmetGoal(): string | undefined {
    return this.#isDone ? undefined : "catch up with its etcd watches";
  }

  stop(): void {
    this.#isStopping = true;
  }

  start(): void {
    const loops = [
      this.#repeat((session) => this.#work(session)),
      this.#repeat((session) => this.#stream(session)),
      this.#repeat(() => this.#watch()),
    ];
    // Only an event can end the run.
    Promise.all(loops).catch((error) =>
      this.#world.queue.after(0, () => {
        throw error instanceof Violation
          ? error
          : new Violation("no-crash", `client ${this.#id} failed with ${error}`);
      })
    );
  }

  /**
   * Runs `task` with a new session, and again whenever the task ends or a fault interrupts it, until the
   * client is done.
   */
  async #repeat(task: (session: Session) => Promise<void>): Promise<void> {
    while (!this.#isDone) {
      await pause(this.platform, RETRY_DELAY_MS);
      // Without the uid, a node of another cluster could serve stale reads and watches.
      if (this.#world.clientConfiguration().clusterUid === "") continue;
      using session = this.#connect();
      if (session === undefined) continue;
      await task(session).catch((error) => {
        if (
          !(error instanceof ClientError) || error instanceof ProtocolError || error instanceof RequestError
        ) throw error;
      });
    }
  }

  #connect(): Session | undefined {
    const { clusterUid } = this.#world.clientConfiguration();
    const hosts = this.#world.hosts.filter(({ service, replica }) =>
      service && replica?.clusterUid === clusterUid
    );
    if (hosts.length === 0) return undefined;
    const host = this.#random.pick(hosts);
    const service = host.service!;
    const id = this.platform.process.randomBytes(16);
    const store = new StoreService(service.reader, ANONYMOUS, {
      timeoutMs: TIMEOUTS.timeoutMs,
      clientId: id,
    });
    const etcd = new EtcdService(store, copyEntries);
    return {
      id,
      service,
      store,
      etcd,
      [Symbol.dispose]: () => void service.call(() => Promise.resolve(store.close())),
    };
  }

  /**
   * Runs `task` on the session's node. Rejects with `OutcomeUnknownError` if there is no result in time, as
   * when the node is dead, paused or cut off.
   */
  #send<Result>({ service }: Session, task: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      const giveUp = () => reject(new OutcomeUnknownError("no response"));
      service.call(task).then(resolve, reject).finally(
        this.platform.after(TIMEOUTS.timeoutMs + RETRY_DELAY_MS, giveUp),
      );
    });
  }

  async #work(session: Session): Promise<void> {
    while (!this.#isStopping) {
      await this.#call(session, this.#generator.next());
      await pause(this.platform, this.#random.next() ** 2 * this.#world.settings.thinkMs);
    }
    await this.#call(session, rangeCall(ALL_KEYS));
    this.#finalRevision = Math.min(this.#finalRevision, this.#world.checker.etcd.model.revision);
  }

  async #call(session: Session, call: Call): Promise<void> {
    const { checker, trace, queue } = this.#world;
    const invocation = checker.etcd.invoke(this.#id, session.id, call, session.service.acknowledgedIndex);
    const response = await this.#send(session, () => runCall(call, session.etcd)).catch((error) => {
      this.counts.unknown++;
      trace.log(queue.nowMs, () => `${describe(invocation)} fails: ${error.code}`, "client");
      if (error instanceof ClientError) checker.etcd.onError(invocation, error);
      throw error;
    });
    this.counts.ok++;
    trace.log(queue.nowMs, () => `${describe(invocation)} returns ${format(response)}`, "client");
    checker.etcd.onResponse(invocation, response);
    session.service.acknowledgedIndex = Math.max(
      session.service.acknowledgedIndex,
      invocation.applied?.index ?? 0,
    );
  }

  async #stream(session: Session): Promise<void> {
    const stream = new WatchStream(
      this.#id,
      session.service,
      session.store,
      this.#random,
      this.#world.checker.etcd,
    );
    try {
      while (!this.#isDone) {
        if (this.#isStopping) stream.shortageRatio = 0;
        await this.#send(session, () => stream.sendRequest(this.#generator.watch()));
        this.#streamedRevision = Math.max(this.#streamedRevision, stream.revision);
        await pause(this.platform, this.#random.next() * MAX_REQUEST_INTERVAL_MS);
      }
    } finally {
      stream.close();
    }
  }

  async #watch(): Promise<void> {
    const configuration = this.#world.clientConfiguration();
    using rpc = new RpcClient({
      ...TIMEOUTS,
      servers: this.#random.shuffled(configuration.servers),
      cluster: { uid: configuration.clusterUid },
      readFrom: this.#random.pick(["leader", "any"] as const),
      platform: this.platform,
    });
    const closing = new AbortController();
    const schedule = (): () => void =>
      this.platform.after(this.#random.next() * MAX_CLOSE_INTERVAL_MS, () => {
        cancel = schedule();
        const haveNodesMoved = format(configuration) !== format(this.#world.clientConfiguration());
        if (haveNodesMoved || (!this.#isStopping && this.#random.chance(0.25))) closing.abort();
      });
    let cancel = schedule();
    try {
      const request = { ...this.#generator.watch(), noPut: false, noDelete: false };
      await this.#checkWatch(new RpcCalls(rpc, this.platform), request, closing.signal);
    } finally {
      cancel();
    }
  }

  async #checkWatch(calls: RpcCalls, request: WatchRequest, signal: AbortSignal): Promise<void> {
    const { etcd } = this.#world.checker;
    const range = toWatchedRange(request);
    const watch = new ResumableWatch(calls, {
      database: ETCD_DATABASE,
      ...isSingleKey(range) ? { keys: [range.from], ranges: [] } : { keys: [], ranges: [range] },
      afterVersion: 0,
      minRevision: request.startRevision && Math.max(2, request.startRevision),
      previous: request.prevKv,
    }, signal);
    let check: ReturnType<typeof etcd.watch> | undefined;
    // The watch's version stays at its start until it has connected.
    const getCheck = watch.onConnected = () =>
      check ??= etcd.watch(this.#id, request, etcd.revisionAt(watch.version), false);
    const checkProgress = () => {
      cancel = this.platform.after(PROGRESS_CHECK_MS, checkProgress);
      check?.({ revision: this.#watchedRevision = etcd.revisionAt(watch.version), events: [] });
    };
    let cancel = this.platform.after(PROGRESS_CHECK_MS, checkProgress);
    try {
      for await (const { version, changes } of watch.iterate()) {
        this.platform.hasPendingEvents = true; // further versions may be buffered
        const events = changes.map(({ kind, previous, ...kv }) => ({
          kind,
          kv: { ...kv, version, lease: 0n, leased: false, expiresAtMs: 0 },
          prevKv: previous,
        }));
        getCheck()({ revision: etcd.revisionAt(version), events });
      }
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
      const compactRevision = etcd.model.findUnwatchable((request.startRevision ?? 0) - 1) + 1;
      getCheck()({ revision: 0, events: [], compactRevision });
    } finally {
      cancel();
    }
  }
}
