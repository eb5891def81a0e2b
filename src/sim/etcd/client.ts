/**
 * A simulated etcd application. It makes one call at a time and keeps a watch open, both through the production
 * `HistoryClient`.
 *
 * @module
 */
import {
  ClientError,
  HistoryClient,
  pause,
  ProtocolError,
  RequestError,
  RpcClient,
  StoreCalls,
} from "../../client/mod.ts";
import { Random } from "../../platform/virtual/mod.ts";
import { Violation } from "../checkers/violation.ts";
import { VirtualClientPlatform } from "../workload/library_platform.ts";
import type { World } from "../world.ts";
import { ALL_KEYS, type Call, CallGenerator, rangeCall, runCall } from "./calls.ts";
import { describe, format } from "./checker.ts";

const RETRY_DELAY_MS = 200;
/** Upper bound on the time between a watch's progress requests. */
const MAX_PROGRESS_INTERVAL_MS = 6_000;

interface Session extends Disposable {
  readonly id: Uint8Array;
  readonly client: HistoryClient;
  /** Whether nodes have moved since it was created. */
  isOutdated(): boolean;
}

export class EtcdClient {
  readonly counts = { ok: 0, unknown: 0 };
  readonly platform: VirtualClientPlatform;
  /** Once this is set, the client reads all keys and lets its watch catch up. */
  isStopping = false;
  readonly #id: number;
  readonly #world: World;
  readonly #random: Random;
  readonly #generator: CallGenerator;
  #finalRevision = Infinity;
  #watchedRevision = 0;

  constructor(id: number, seed: number, world: World) {
    this.#id = id;
    this.#world = world;
    this.#random = new Random(seed, `etcd client ${id}`);
    this.#generator = new CallGenerator(this.#random, world.checker.etcd.model);
    this.#generator.readsInTransactions = seed % 3 !== 2;
    this.platform = new VirtualClientPlatform(world.process(`client ${id}`, { random: this.#random }));
  }

  get isDone(): boolean {
    return this.#watchedRevision >= this.#finalRevision;
  }

  start(): void {
    const loops = [
      this.#repeat((session) => this.#work(session)),
      this.#repeat((session) => this.#watch(session)),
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

  /** Runs `task` again with a new session whenever it ends or a fault interrupts it. */
  async #repeat(task: (session: Session) => Promise<void>): Promise<void> {
    while (!this.isDone) {
      await pause(this.platform, RETRY_DELAY_MS);
      // Without the uid, a node of another cluster could serve stale reads and watches.
      if (this.#world.clientConfiguration().clusterUid === "") continue;
      using session = this.#connect();
      await task(session).catch((error) => {
        if (
          !(error instanceof ClientError) || error instanceof ProtocolError || error instanceof RequestError
        ) throw error;
      });
    }
  }

  #connect(): Session {
    const configuration = this.#world.clientConfiguration();
    const id = this.platform.process.randomBytes(16);
    const rpc = new RpcClient({
      servers: this.#random.shuffled(configuration.servers),
      cluster: { uid: configuration.clusterUid },
      readFrom: this.#random.pick(["leader", "any"] as const),
      timeoutMs: 4_000,
      attemptTimeoutMs: 400,
      clientId: id,
      platform: this.platform,
    });
    return {
      id,
      client: new HistoryClient(new StoreCalls(rpc, this.platform)),
      isOutdated: () => format(configuration) !== format(this.#world.clientConfiguration()),
      [Symbol.dispose]: () => rpc.close(),
    };
  }

  async #work(session: Session): Promise<void> {
    while (!this.isStopping) {
      await this.#call(session, this.#generator.next());
      await pause(this.platform, this.#random.next() ** 2 * this.#world.settings.thinkMs);
    }
    await this.#call(session, rangeCall(ALL_KEYS));
    this.#finalRevision = Math.min(this.#finalRevision, this.#world.checker.etcd.model.revision);
  }

  async #call(session: Session, call: Call): Promise<void> {
    const { checker, trace, queue } = this.#world;
    const invocation = checker.etcd.invoke(this.#id, session.id, call);
    const response = await runCall(call, session.client).catch((error) => {
      this.counts.unknown++;
      trace.log(queue.nowMs, () => `${describe(invocation)} fails: ${error.code}`, "client");
      if (error instanceof ClientError) checker.etcd.onError(invocation, error);
      throw error;
    });
    this.counts.ok++;
    trace.log(queue.nowMs, () => `${describe(invocation)} returns ${format(response)}`, "client");
    checker.etcd.onResponse(invocation, response);
  }

  async #watch(session: Session): Promise<void> {
    const request = this.#generator.watch();
    const watch = await session.client.watch(request);
    const check = this.#world.checker.etcd.watch(this.#id, request, watch.createdRevision);
    const schedule = (): () => void =>
      this.platform.after(this.#random.next() * MAX_PROGRESS_INTERVAL_MS, () => {
        cancel = schedule();
        if (session.isOutdated() || (!this.isStopping && this.#random.chance(0.25))) watch.close();
        else watch.requestProgress();
      });
    let cancel = schedule();
    try {
      for await (const batch of watch) {
        this.platform.hasPendingEvents = true; // further batches may be buffered
        check(batch);
        this.#watchedRevision = batch.revision;
      }
    } finally {
      cancel();
    }
  }
}
