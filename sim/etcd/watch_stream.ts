/**
 * A simulated etcd watch stream. It has several watches, reads slowly at times, and runs out of memory at random.
 *
 * @module
 */
import { isRejection, type RevisionEvent, type WatchRequest } from "../../src/calls/mod.ts";
import type { Random } from "../platform/mod.ts";
import { copyEntries, type StoreService, type WatchMessage, WatchSession } from "../../src/service/mod.ts";
import { Violation } from "../checkers/violation.ts";
import { type EtcdChecker, format, type RevisionBatch } from "./checker.ts";
import type { HostService } from "./host_service.ts";

const MAX_WATCHES = 3;
/** The size that every event is reported to have. It is exaggerated so that responses fill up. */
const EVENT_BYTES = 12 * 1024;

export class WatchStream {
  /** The revision of the last progress response. */
  revision = 0;
  /** The probability that the stream simulates a memory shortage when it needs space for an event. */
  shortageRatio: number;
  readonly #client: number;
  readonly #random: Random;
  readonly #checker: EtcdChecker;
  readonly #session: WatchSession<RevisionEvent & { length: number }>;
  readonly #checks = new Map<bigint, (batch: RevisionBatch) => void>();
  #creating: WatchRequest | undefined;
  /** A message that has been taken from the session, but whose streamed events have not been read yet. */
  #unread: WatchMessage<RevisionEvent> | undefined;
  #isClosed = false;
  #cancelRead: (() => void) | undefined;

  constructor(
    client: number,
    service: HostService,
    store: StoreService,
    random: Random,
    checker: EtcdChecker,
  ) {
    this.#client = client;
    this.#random = random;
    this.#checker = checker;
    this.shortageRatio = random.pick([0, 0.1]);
    const maxDelayMs = random.pick([1, 100, 1_500]);
    const { backend } = service.reader;
    const schedule = () => backend.scheduler.runReader(backend.store.slicer, "bulk", read);
    const wake = () => this.#cancelRead ??= service.platform.after(random.next() ** 3 * maxDelayMs, schedule);
    const read = () => {
      if (this.#isClosed || backend.isStopped) return;
      this.#cancelRead = undefined;
      if (this.#unread !== undefined) this.#checkStreamed(this.#unread);
      for (let message = this.#session.take(); message !== undefined; message = this.#session.take()) {
        this.#unread = message !== "paused" && message.streamed ? message : undefined;
        if (this.#unread !== undefined) return void wake();
        if (message !== "paused") this.#check(message);
        if (random.chance(0.3)) return void wake();
      }
    };
    this.#session = new WatchSession(store, {
      cache: service.events,
      encode({ kind, kv, prevKv }) {
        const copies = copyEntries(prevKv ? [kv, prevKv] : [kv]);
        return { kind, kv: copies[0]!, prevKv: copies[1], length: EVENT_BYTES };
      },
      measure: () => EVENT_BYTES,
      wake,
      tryCharge: (deltaBytes) => deltaBytes <= 0 || !random.chance(this.shortageRatio),
      shouldFlush: () => random.chance(this.shortageRatio),
    });
    service.hooks.watchSession?.(this.#session);
  }

  /**
   * Sends one random request on the stream: it creates `watch`, cancels an open watch or asks for a progress
   * response.
   */
  sendRequest(watch: WatchRequest): Promise<void> {
    const random = this.#random;
    if (random.below(MAX_WATCHES) >= this.#checks.size) {
      return this.#session.create({ ...this.#creating = watch, progressNotify: random.chance(0.5) });
    }
    return random.chance(0.15)
      ? this.#session.cancel(random.pick([...this.#checks.keys()]))
      : this.#session.requestProgress();
  }

  close(): void {
    this.#cancelRead?.();
    this.#cancelRead = () => {};
    this.#isClosed = true;
    this.#session.close();
    for (const read of this.#unread?.streamed ?? []) read[Symbol.dispose]();
  }

  #checkStreamed(message: WatchMessage<RevisionEvent>): void {
    this.#unread = undefined;
    this.#checker.coverage.add("streamed events");
    try {
      this.#check({ ...message, events: takeStreamed(message) });
    } catch (error) {
      if (!isRejection(error, "compacted")) throw error;
      // A snapshot has replaced the history. A real stream fails, so the watch's later messages never arrive.
      this.#check({ ...message, compactRevision: this.#checker.model.compactedRevision + 1 });
      this.#checks.set(message.watchId, () => {});
    }
  }

  #check(
    { watchId, revision, created, canceled, compactRevision, events = [] }: WatchMessage<RevisionEvent>,
  ): void {
    const batch = {
      revision,
      events: events.map(({ kind, kv, prevKv }) => ({ kind, kv, prevKv })),
      compactRevision,
    };
    if (created) {
      return void this.#checks.set(watchId, this.#checker.watch(this.#client, this.#creating!, revision));
    }
    if (watchId < 0n) {
      this.#checker.coverage.add("progress response");
      this.revision = revision;
      return this.#checks.forEach((check) => check(batch));
    }
    const check = this.#checks.get(watchId);
    if (check === undefined) {
      throw new Violation(
        "watch-completeness",
        `client ${this.#client} received ${format(batch)} for no open watch`,
      );
    }
    if (canceled) this.#checks.delete(watchId);
    if (!canceled || compactRevision !== undefined) check(batch);
  }
}

/**
 * Reads all streamed events of a message and disposes of its readers. The events are valid only until the
 * next write to the store.
 */
export function takeStreamed({ streamed = [] }: WatchMessage<unknown>): RevisionEvent[] {
  const events: RevisionEvent[] = [];
  for (using read of streamed) {
    for (let slice = read.take(); slice !== undefined; slice = read.take()) events.push(...slice);
  }
  return events;
}
