/** A leader without Raft, for testing the service and the HTTP APIs on the real state machine. */
import type { ClientRequest, ErrorResponse } from "../../../packraft/mod.ts";
import { AccessPolicy, ANONYMOUS, type Identity } from "../../../src/auth/mod.ts";
import type { ClientPlatform } from "../../../src/client/mod.ts";
import { checkQuotaResult, KeyValueMachine, type Store } from "../../../src/kv/mod.ts";
import { createRejection } from "../../../src/api/packraft/client_rejections.ts";
import type { LocalNode } from "../../../src/api/packraft/mod.ts";
import { WatchStream } from "../../../src/replica/requests/watch_stream.ts";
import { LocalReplica, StoreService } from "../../../src/service/mod.ts";

type Time = Pick<ClientPlatform, "now" | "after">;

export class FakeNode implements LocalNode {
  readonly #machine = new KeyValueMachine(1);
  readonly store = {
    machine: this.#machine,
    slicer: this.#machine.slicer,
    lastApplied: 0,
    versionAt: (index: number) => index,
  };
  readonly view = {
    role: "leader" as "leader" | "follower" | "rejoining",
    leader: 1,
    isOutOfSync: false,
    isCutOff: false,
    isStateComplete: true,
  };
  cannotServe = false;
  readonly replica: LocalReplica;
  readonly clientOptions;
  readonly #streams: WatchStream[] = [];
  #isolatedCount = 0;
  readonly isStopped = false;
  watchCount = 0;
  onFlush = () => {};
  /** Decides when a read barrier ends. */
  onBarrier = (confirm: () => void) => confirm();

  /** By default, no timer fires. */
  constructor(time: Time = { now: () => 0, after: () => () => {} }) {
    const timers = {
      now: () => time.now(),
      after: time.after.bind(time),
      soon: (run: () => void) => queueMicrotask(run),
    };
    this.replica = new LocalReplica(this, timers);
    const platform = { ...timers, random: () => 0, connect: () => new Promise<never>(() => {}) };
    this.clientOptions = { servers: [{ host: "localhost", port: 1 }], platform };
  }

  createService(identity = ANONYMOUS): StoreService {
    return new StoreService(this.replica, identity, this.clientOptions);
  }

  apply(command: Uint8Array): Uint8Array {
    const index = ++this.store.lastApplied;
    this.onFlush();
    return this.store.machine.apply(command, { index, timeMs: 1, elapsedMs: index, digest: index });
  }

  /** Fails the current watches, as a partition does. */
  isolate(): void {
    this.#isolatedCount = this.#streams.length;
    for (const stream of this.#streams) stream.wake();
  }

  authorize(identity: Identity, request: ClientRequest): ErrorResponse | undefined {
    const denied = new AccessPolicy().authorize(identity, request, true);
    return denied && createRejection(denied.code, denied.message);
  }

  request(...[identity, request, respond]: Parameters<LocalNode["request"]>): void {
    const rejection = this.authorize(identity, request);
    if (rejection !== undefined) respond(rejection);
    else if (request.type === "SubmitRequest") {
      const result = this.apply(request.command);
      respond(checkQuotaResult(result) ?? { type: "SubmitResponse", index: this.store.lastApplied, result });
    } else if (request.type === "SubscribeRequest") {
      const { length } = this.#streams;
      this.#streams.push(
        new WatchStream(this.store as Store, request.query, () => length < this.#isolatedCount),
      );
      respond(this.#streams[length]!);
    } else {
      const confirm = () =>
        respond({
          type: "QueryResponse",
          more: false,
          appliedIndex: 0,
          isAgeKnown: true,
          ageMs: 0,
          results: [],
        });
      if ("mode" in request && request.mode === "stale") confirm();
      else this.onBarrier(confirm);
    }
  }

  audit(): void {}

  countObservers(): void {}
}
