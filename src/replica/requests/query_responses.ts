/**
 * Runs a state machine query and paginates its results.
 *
 * @module
 */
import type { ClientResponse } from "../../../packraft/mod.ts";
import {
  checkedLength,
  describeType,
  MAX_SMALL_RESPONSE_BYTES,
  paginate,
  PAUSE,
  type ReadFreshness,
  type StateMachine,
} from "../../state_machine/mod.ts";
import { encodeBackup } from "../../storage/mod.ts";
import type { ReplicaState } from "../state.ts";
import { stateMachineError } from "./responses.ts";

/** Returns an array if the state machine returned a small array, otherwise a lazy iterable. */
export function respondToQuery(
  query: Uint8Array,
  machine: StateMachine,
  readMetadata: () => ReadFreshness,
): Iterable<ClientResponse> {
  try {
    const results = runQuery(machine, query);
    if (!Array.isArray(results)) return resultPages(() => results, readMetadata);
    const sizeBytes = results.reduce((sum, result) => sum + (bytesOf(result) ?? 0), 0);
    // Don't hold a large array of results while the response waits for memory. Discard it, and run the query
    // again when the response can be sent.
    if (sizeBytes > MAX_SMALL_RESPONSE_BYTES) return deferQuery(query, machine, readMetadata);
    return [...resultPages(() => results, readMetadata)];
  } catch (error) {
    return [stateMachineError(error)];
  }
}

/**
 * Streams a snapshot from memory. Only for the key-value store: other state machines need not support
 * concurrent snapshots, or a restore during one.
 */
export function respondToBackup(
  { raft, store, options: { clusterId } }: ReplicaState,
  readMetadata: () => ReadFreshness,
): Iterable<ClientResponse> {
  return resultPages(function* () {
    const { id: node, log, lastApplied, currentTerm } = raft.view();
    const { lastApplied: index, machineName } = store;
    // While a peer's snapshot is being installed, the state is ahead of the log, so the term at `index` is
    // unknown. Use the current term instead: restoring a backup needs only an upper bound.
    const term = index > lastApplied ? currentTerm : log.termAt(index) ?? 0;
    const source = { clusterId, clusterUid: raft.committedConfiguration.clusterUid, machineName, node };
    const pages = store.snapshotPages();
    try {
      yield* encodeBackup(source, { index, term }, pages);
    } finally {
      pages.return(undefined);
    }
  }, readMetadata);
}

/**
 * Returns result pages that run the query only when the first page is consumed. This is not a closure in
 * `respondToQuery`, where it would share a scope that retains the discarded results.
 */
function deferQuery(
  query: Uint8Array,
  machine: StateMachine,
  readMetadata: () => ReadFreshness,
): Generator<ClientResponse> {
  return resultPages(() => {
    const results = runQuery(machine, query);
    return Array.isArray(results) ? drain(results.toReversed()) : results;
  }, readMetadata);
}

/** Pops and yields each item, last first, so that sent results can be garbage-collected. */
function* drain(results: Uint8Array[]): Generator<Uint8Array> {
  while (results.length > 0) yield results.pop() as Uint8Array;
}

/**
 * Splits query results into lazily built QueryResponse pages. The query runs when the first page is consumed,
 * so the reported staleness must be captured then too.
 */
function resultPages(
  items: () => Iterable<Uint8Array>,
  readMetadata: () => ReadFreshness,
): Generator<ClientResponse> {
  let metadata: ReadFreshness | undefined;
  return paginate<Uint8Array, ClientResponse>({
    items,
    sizeOf: bytesOf,
    createPage: (results, more) => ({
      type: "QueryResponse",
      more,
      ...(metadata ??= readMetadata()),
      results,
    }),
    createErrorPage: stateMachineError,
  });
}

/**
 * Runs the query, and throws unless the state machine returns an iterable. A bare Uint8Array is rejected too:
 * it is iterable, but yields numbers.
 */
function runQuery(machine: StateMachine, query: Uint8Array): Iterable<Uint8Array> {
  const results = machine.query(query);
  const isBare = results instanceof Uint8Array;
  if (!isBare && typeof results?.[Symbol.iterator] === "function") return results;
  const actual = isBare ? "a single Uint8Array" : describeType(results);
  throw new TypeError(
    `the state machine's query() must synchronously return an array of Uint8Array, got ${actual}`,
  );
}

/** The size of a query result, or undefined for the `PAUSE` sentinel. Throws if the result cannot be sent. */
function bytesOf(result: Uint8Array): number | undefined {
  return result === PAUSE ? undefined : checkedLength(result, "a query result of the state machine");
}
