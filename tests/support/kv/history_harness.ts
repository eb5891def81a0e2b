/** The service, wired directly to two replicas of the state machine, one of which is restored at will. */
import { assertEquals, assertLessOrEqual } from "@std/assert";
import { ByteReader, MAX_RESULT_BYTES, WATCH_EVENTS, type WatchEvents } from "../../../packraft/mod.ts";
import { Client, type ClientError, type RpcCalls } from "../../../src/client/mod.ts";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { copyEntries, EtcdService } from "../../../src/service/mod.ts";
import { hashBytes, type Principal, type Subscription } from "../../../src/state_machine/mod.ts";
import { FakeNode } from "../service/fake_node.ts";
import { encodeStoreQuery } from "./store_commands.ts";
import { pickCallOptions, type StoreCalls } from "../../../src/calls/mod.ts";

export const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
const EMPTY = new Uint8Array();
/** The harness has no timers, so a loop over results never has to pause for them. */
const ENDLESS_SLICE = { isOver: false };

export class Harness {
  readonly node = new FakeNode();
  readonly machine = this.node.store.machine;
  readonly replica = new KeyValueMachine(2);
  readonly calls = this.node.createService();
  readonly etcd = new EtcdService(this.calls, copyEntries);
  /** Only for calls that need no connection of their own. */
  readonly client = new Client(
    Object.assign(this.calls, {
      shareTimeout: pickCallOptions,
      timeSlice: ENDLESS_SLICE,
    }) as StoreCalls as RpcCalls,
  );
  index = 1;
  elapsedMs = 1;
  principal: Principal | undefined;
  /** Runs before each query and between its slices. */
  interleave = () => {};

  constructor(quotaBytes = Infinity) {
    this.machine.quota = this.replica.quota = { effectiveBytes: quotaBytes };
    this.replica.slicer.shouldPause = () => true;
    this.node.apply = (command) => this.apply(command);
    const { reader } = this.node;
    const read = reader.read.bind(reader);
    const runSlice = reader.runSlice.bind(reader);
    reader.read = (...args) => (this.interleave(), read(...args));
    reader.runSlice = (...args) => (this.interleave(), runSlice(...args));
  }

  apply(command: Uint8Array): Uint8Array {
    const context = {
      index: ++this.index,
      timeMs: 1,
      elapsedMs: this.elapsedMs,
      digest: hashBytes(command),
      principal: this.principal,
    };
    const result = this.machine.apply(command, context);
    assertEquals(this.#finish(this.replica.apply(command, context)), result);
    assertEquals(
      [this.machine.digest, this.machine.usedBytes],
      [this.replica.digest, this.replica.usedBytes],
    );
    assertLessOrEqual(result.length, MAX_RESULT_BYTES);
    this.node.store.lastApplied = this.index;
    return result;
  }

  /** The replica pauses wherever it can, and the machine never does. */
  #finish(result: Uint8Array): Uint8Array {
    while (this.replica.slicer.isPaused) result = this.replica.slicer.resume();
    return result;
  }

  /** Advances time and runs all the work that is due. */
  pass(ms: number): void {
    this.elapsedMs += ms;
    while ((this.machine.nextDeadline?.elapsedMs ?? Infinity) <= this.elapsedMs) {
      const context = { index: ++this.index, timeMs: 1, elapsedMs: this.elapsedMs };
      for (const machine of [this.machine, this.replica]) machine.advanceTime(context);
      this.#finish(EMPTY);
    }
  }

  installSnapshot(): void {
    const pages = [...this.replica.snapshot()];
    this.machine.restore(pages, this.index);
    assertEquals([...this.machine.snapshot()].map(hashBytes), pages.map(hashBytes));
    assertEquals(this.machine.digest, this.replica.digest);
  }

  /** Returns a function that takes the pending records. */
  watch(
    afterRevision: number,
    range: { from: Uint8Array; before: Uint8Array } = { from: EMPTY, before: EMPTY },
  ): () => WatchEvents[] {
    const query = encodeStoreQuery("watch", {
      database: "etcd",
      keys: [],
      ranges: [range],
      afterVersion: 0,
      minRevision: afterRevision + 1,
      previous: true,
    });
    let isAwake = true;
    const subscription = this.machine.subscribe(query, () => isAwake = true);
    return () => {
      const records = isAwake ? drain(subscription) : [];
      isAwake = false;
      return records.map((record) => WATCH_EVENTS.read(new ByteReader(record)));
    };
  }
}

export function drain(subscription: Subscription): Uint8Array[] {
  const records: Uint8Array[] = [];
  for (let record = subscription.next(); record !== undefined; record = subscription.next()) {
    if (record.length > 0) records.push(record);
  }
  return records;
}

/** The reason or code with which a call fails, or "ok". */
export function outcome(call: Promise<unknown>): Promise<string> {
  return call.then(() => "ok", (error: ClientError) => error.reason || error.code || Promise.reject(error));
}
