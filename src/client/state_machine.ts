/**
 * The client side of a custom state machine.
 *
 * @module
 */
import type { QueryOptions, StateMachineCallOptions } from "./options.ts";
import type { EventBatch, QueryResult } from "../calls/mod.ts";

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
   * Like `query()`, but yields pages as they arrive, on a dedicated connection. Leaving the loop cancels the query.
   * Throws if the node fails before the last page.
   */
  queryStream(query: Uint8Array | string, options?: QueryOptions): AsyncGenerator<QueryResult, void>;

  /**
   * Streams the events that match a query from one node. Throws if that node fails or is partitioned, and throws
   * `SlowConsumerError` if more than 256 batches are unconsumed.
   */
  subscribe(query: Uint8Array | string, options?: StateMachineCallOptions): AsyncGenerator<EventBatch, void>;
}
