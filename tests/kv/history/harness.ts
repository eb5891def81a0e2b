/** A `HistoryClient` wired directly to two replicas of the state machine, one of which is restored at will. */
import { assertEquals, assertLessOrEqual } from "@std/assert";
import {
  ByteReader,
  HISTORY_EVENT,
  type HistoryEvent,
  MAX_QUERY_RESULT_BYTES,
  MAX_RESULT_BYTES,
} from "../../../packraft/mod.ts";
import {
  Client,
  type ClientError,
  HistoryClient,
  QuotaExceededError,
  type RpcClient,
  runtimePlatform,
  StoreCalls,
} from "../../../src/client/mod.ts";
import { checkQuotaResult, KeyValueMachine } from "../../../src/kv/mod.ts";
import { hashBytes, PAUSE, type Subscription } from "../../../src/state_machine/mod.ts";
import { encodeStoreQuery } from "../store_commands.ts";

export const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
const EMPTY = new Uint8Array();

export class Harness {
  readonly machine = new KeyValueMachine(1);
  readonly replica = new KeyValueMachine(2);
  readonly calls: StoreCalls;
  readonly etcd: HistoryClient;
  readonly client: Client;
  index = 1;
  elapsedMs = 1;
  /** Runs before each query and between its slices. */
  interleave = () => {};

  constructor(quotaBytes = Infinity) {
    this.machine.quota = this.replica.quota = { effectiveBytes: quotaBytes };
    const rpc: Pick<RpcClient, "submit" | "query"> = {
      submit: (command) => Promise.resolve({ result: this.apply(command as Uint8Array), index: this.index }),
      query: (query) =>
        Promise.resolve({ results: this.#query(query as Uint8Array), appliedIndex: this.index, ageMs: 0 }),
    };
    this.calls = new StoreCalls(rpc as RpcClient, runtimePlatform());
    this.etcd = new HistoryClient(this.calls);
    this.client = new Client(this.calls);
  }

  apply(command: Uint8Array): Uint8Array {
    const context = { index: ++this.index, timeMs: 1, elapsedMs: this.elapsedMs, digest: hashBytes(command) };
    const result = this.machine.apply(command, context);
    assertEquals(this.replica.apply(command, context), result);
    assertEquals([this.machine.digest, this.machine.usedBytes], [
      this.replica.digest,
      this.replica.usedBytes,
    ]);
    assertLessOrEqual(result.length, MAX_RESULT_BYTES);
    if (checkQuotaResult(result) !== undefined) throw new QuotaExceededError("full");
    return result;
  }

  /** Advances time and runs all the work that is due. */
  pass(ms: number): void {
    this.elapsedMs += ms;
    while ((this.machine.nextDeadline?.elapsedMs ?? Infinity) <= this.elapsedMs) {
      const context = { index: ++this.index, timeMs: 1, elapsedMs: this.elapsedMs };
      for (const machine of [this.machine, this.replica]) machine.advanceTime(context);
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
  ): () => HistoryEvent[] {
    const query = encodeStoreQuery("watchHistory", {
      database: "etcd",
      ...range,
      afterRevision,
      includePrevious: true,
    });
    let isAwake = true;
    const subscription = this.machine.subscribe(query, () => isAwake = true);
    return () => {
      const records = isAwake ? drain(subscription) : [];
      isAwake = false;
      return records.map((record) => HISTORY_EVENT.read(new ByteReader(record))).filter(({ kind }) =>
        kind !== "progress"
      );
    };
  }

  #query(query: Uint8Array): Uint8Array[] {
    const results: Uint8Array[] = [];
    this.interleave();
    for (const result of this.machine.query(query)) {
      assertLessOrEqual(result.length, MAX_QUERY_RESULT_BYTES);
      if (result === PAUSE) this.interleave();
      else results.push(result);
    }
    return results;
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
