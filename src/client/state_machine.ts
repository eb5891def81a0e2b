/**
 * The client side of a custom state machine.
 *
 * @module
 */
import type { QueryOptions, StateMachineCallOptions } from "./options.ts";
import type { EventBatch, QueryResult } from "../calls/mod.ts";
import { iterateAs, runAs } from "./operation_names.ts";
import type { RpcClient } from "./rpc_client.ts";
import type { TimeSlice } from "./store/time_slice.ts";

/**
 * Calls to a custom state machine: `client.stateMachine`. Strings are sent as UTF-8. A command or query that
 * is too large or that the state machine rejects throws a `RequestError`.
 *
 * **Unstable**; see `docs/reference/stability.md`.
 *
 * @example With a cluster that runs `examples/counter`
 * ```ts ignore
 * const decoder = new TextDecoder();
 * const { result } = await client.stateMachine.submit("5", { machine: "counter" });
 * console.log(decoder.decode(result)); // 5
 * const { results } = await client.stateMachine.query("sum");
 * console.log(decoder.decode(results[0])); // 5
 * ```
 */
export interface StateMachineClient {
  /** Applies a command exactly once. Resolves to the state machine's result and the command's log index. */
  submit(
    command: Uint8Array | string,
    options?: StateMachineCallOptions,
  ): Promise<{ readonly result: Uint8Array; readonly index: number }>;

  /** Runs a query. Linearizable unless `stale` is set. */
  query(query: Uint8Array | string, options?: QueryOptions): Promise<QueryResult>;

  /**
   * Like `query()`, but yields pages as they arrive, on a dedicated connection. Leaving the loop cancels the
   * query. Throws if the node fails before the last page.
   */
  queryStream(query: Uint8Array | string, options?: QueryOptions): AsyncGenerator<QueryResult, void>;

  /**
   * Streams the events that match a query from one node. Throws if that node fails or is partitioned, and
   * throws `SlowConsumerError` if more than 256 batches are unconsumed.
   */
  subscribe(query: Uint8Array | string, options?: StateMachineCallOptions): AsyncGenerator<EventBatch, void>;
}

/**
 * Creates `client.stateMachine`. The application gets copies of all result bytes, because the results of
 * `rpc` are views of buffers that also hold other responses.
 */
export function createStateMachineClient(rpc: RpcClient, timeSlice: TimeSlice): StateMachineClient {
  return {
    submit: (command, options) =>
      runAs("stateMachine.submit", async () => {
        const { result, index } = await rpc.submit(command, options);
        return { result: copyBytes(result), index };
      }),
    query: (query, options) =>
      runAs("stateMachine.query", async () => copyResults(await rpc.query(query, options))),
    queryStream: (query, options) =>
      iterateAs("stateMachine.queryStream", timeSlice, () => rpc.queryStream(query, options), copyResults),
    subscribe: (query, options) =>
      iterateAs("stateMachine.subscribe", timeSlice, () => rpc.subscribe(query, options), copyEvents),
  };
}

function copyResults(page: QueryResult): QueryResult {
  return { ...page, results: page.results.map(copyBytes) };
}

function copyEvents(batch: EventBatch): EventBatch {
  return { ...batch, events: batch.events.map(copyBytes) };
}

function copyBytes(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}
