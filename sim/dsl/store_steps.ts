/**
 * Scenario steps for transactions, leases and watches. These are opaque bytes on the wire, so each step logs
 * a description for the report. Responses go through the same checkers as in a random run.
 *
 * @module
 */
import {
  ByteReader,
  type ClientRequest,
  type ClientResponse,
  ETCD_DATABASE,
  FEATURE_LEVELS,
  HISTORY_PAGE,
  type HistoryPage,
  type MessageId,
  type Mutation,
  MUTATION_DEFAULTS,
  READ_RESULT,
  STORE_COMMANDS,
  STORE_QUERIES,
  type StoreCommands,
  WATCH_EVENTS,
} from "../../packraft/mod.ts";
import { encodeQuery, toHistoryRead } from "../../src/calls/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import { FlatTransaction, type RequestOp } from "../../src/service/mod.ts";
import type { SimClient } from "../workload/client.ts";
import { createJob } from "../workload/queue_client.ts";
import { encodeOperation } from "../workload/store_client.ts";
import { findMessage } from "../checkers/queue_jobs.ts";
import { decodeOutcome, WatchChecker } from "../checkers/store_checker.ts";
import { formatOutcome } from "../checkers/store_format.ts";
import { Violation } from "../checkers/violation.ts";
import type { World } from "../world.ts";

const encoder = new TextEncoder();
const ALL_KEYS = { from: new Uint8Array(), before: new Uint8Array() };

interface Steps {
  log(text: string): void;
  until(description: string, condition: () => boolean): void;
}

export function setMutation(key: string, value: string, more: Partial<Mutation> = {}): Mutation {
  return {
    ...MUTATION_DEFAULTS,
    kind: "set",
    key: encoder.encode(key),
    value: encoder.encode(value),
    ...more,
  };
}

export interface WatchProgress {
  responseCount: number;
  /** The error code that ended the watch, or "refused" if the connection failed. */
  endedWith: string | undefined;
}

export function encodeWatchAll(afterVersion: number): Uint8Array {
  const { number, schema } = STORE_QUERIES.watch;
  return encodeOperation(number, schema, { database: "", keys: [], ranges: [ALL_KEYS], afterVersion });
}

export class StoreSteps {
  readonly #world: World;
  readonly #client: SimClient;
  readonly #steps: Steps;

  constructor(world: World, client: SimClient, steps: Steps) {
    this.#world = world;
    this.#client = client;
    this.#steps = steps;
  }

  /** Executes a command and returns its log index. `description` appears in the report. */
  submit<Name extends keyof StoreCommands>(
    description: string,
    name: Name,
    fields: StoreCommands[Name],
  ): number {
    const { number, schema } = STORE_COMMANDS[name];
    const checker = this.#world.checker.store;
    const minIndex = checker.acknowledgedUpTo;
    const { index, result } = this.#call(
      description,
      "SubmitResponse",
      (done) => this.#client.submit(encodeOperation(number, schema, fields), done),
    );
    this.#log(`gets the result of entry ${index}: ${formatOutcome(decodeOutcome(result))}`);
    checker.wrote(this.#client.id, minIndex, index, result);
    return index;
  }

  /**
   * Submits a command without advancing time. Returns a function that reports whether the call has finished.
   */
  start<Name extends keyof StoreCommands>(
    description: string,
    name: Name,
    fields: StoreCommands[Name],
  ): () => boolean {
    const { number, schema } = STORE_COMMANDS[name];
    let isDone = false;
    this.#log(`requests: ${description}`);
    this.#client.submit(encodeOperation(number, schema, fields), () => isDone = true);
    return () => isDone;
  }

  /** Sends the commands that `start` starts in one write, so that no time passes between their entries. */
  together(start: () => void): void {
    this.#client.batch(start);
  }

  /** The claim that holds a job in a node's store, or 0. */
  findClaim(node: NodeId, id: MessageId): number {
    return findMessage(this.#world.host(node).replica!.store, id)?.claim ?? 0;
  }

  /** Whether a node has applied part of a command. */
  isApplying(node: NodeId): boolean {
    return this.#world.host(node).replica?.store.slicer.isPaused === true;
  }

  /**
   * Sends a request without advancing time. Returns an array to which the responses are appended as they
   * arrive.
   */
  send(request: ClientRequest, { at }: { readonly at: NodeId }): ClientResponse[] {
    const responses: ClientResponse[] = [];
    this.#world.send(0, at, request, (response) => void (response !== "refused" && responses.push(response)));
    return responses;
  }

  /** Applies `mutations` atomically if the keys in `versions` still have those versions. */
  atomic(description: string, mutations: Mutation[], versions: Record<string, number> = {}): number {
    const checks = Object.entries(versions).map(([key, version]) => ({ key: encoder.encode(key), version }));
    return this.submit(description, "atomic", { database: "", checks, mutations });
  }

  /** Reads all keys and checks them against the model. */
  read(): void {
    const { number, schema } = STORE_QUERIES.read;
    const query = {
      database: "",
      ranges: [{ ...ALL_KEYS, limit: 0, reverse: false, select: "entries" }],
    } as const;
    const checker = this.#world.checker.store;
    const minIndex = checker.acknowledgedUpTo;
    const { appliedIndex, results } = this.#call(
      "read all keys",
      "QueryResponse",
      (done) => this.#client.query(encodeOperation(number, schema, query), done),
    );
    const read = results.map((response) => READ_RESULT.read(new ByteReader(response)));
    checker.read(this.#client.id, minIndex, appliedIndex, query, read);
  }

  /** Watches all keys on a node until the watch reaches entry `upTo`. */
  watch({ at, after, upTo }: { readonly at: NodeId; readonly after: number; readonly upTo: number }): void {
    const checker = new WatchChecker(this.#world.checker.store, this.#client.id, () => true, after);
    this.#log(`watches all keys on node ${at} after entry ${after}`);
    const connection = this.#world.watch(this.#client.id, at, encodeWatchAll(after), (response) => {
      if (response === "refused" || response.type !== "SubscribeResponse") return;
      for (const event of response.events) checker.onEvent(WATCH_EVENTS.read(new ByteReader(event)));
      if (response.progressVersion > 0) checker.onProgress(response.progressVersion);
    });
    this.#steps.until(`the watch on node ${at} reaches entry ${upTo}`, () => checker.progressVersion >= upTo);
    connection.close();
  }

  /** Starts watching all keys on a node without advancing time. */
  startWatch({ at }: { readonly at: NodeId }): WatchProgress {
    const watch: WatchProgress = { responseCount: 0, endedWith: undefined };
    this.#log(`watches all keys on node ${at}`);
    this.#world.watch(this.#client.id, at, encodeWatchAll(0), (response) => {
      if (response === "refused") return void (watch.endedWith ??= response);
      watch.responseCount++;
      if (response.type === "ErrorResponse") watch.endedWith = response.code;
    });
    return watch;
  }

  /** Executes a transaction in the database `etcd`. */
  txn(description: string, success: RequestOp[]): void {
    const { comparisons, operations } = new FlatTransaction({ success });
    this.submit(description, "transaction", { database: ETCD_DATABASE, comparisons, operations });
  }

  /** Reads all keys of the database `etcd` at a revision. */
  readRevision(revision: number): HistoryPage {
    const range = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), revision };
    const query = encodeQuery("readHistory", toHistoryRead(ETCD_DATABASE, range, 0));
    const { results } = this.#call(
      `read revision ${revision}`,
      "QueryResponse",
      (done) => this.#client.query(query, done),
    );
    return HISTORY_PAGE.read(new ByteReader(results[0] as Uint8Array));
  }

  /** Watches the database `etcd` from its start until the watch has caught up. Returns each event's revision. */
  watchRevisions({ at }: { readonly at: NodeId }): number[] {
    const watch = { database: ETCD_DATABASE, keys: [], ranges: [], afterVersion: 0, minRevision: 1 };
    const revisions: number[] = [];
    let hasCaughtUp = false;
    this.#log(`watches all revisions on node ${at}`);
    const connection = this.#world.watch(
      this.#client.id,
      at,
      encodeQuery("watch", watch),
      (response) => {
        if (response === "refused" || response.type !== "SubscribeResponse") return;
        const changes = response.events.flatMap((event) => WATCH_EVENTS.read(new ByteReader(event)).changes);
        revisions.push(...changes.map(({ modRevision }) => modRevision));
        hasCaughtUp = response.progressVersion > 0;
      },
    );
    this.#steps.until(`the watch on node ${at} catches up`, () => hasCaughtUp);
    connection.close();
    return revisions;
  }

  /** Enqueues a job with a delay. Returns a function that reports whether a node still holds it back. */
  enqueue(delayMs: number): (node: NodeId) => boolean {
    const mutation = createJob({ delayMs });
    const id = {
      version: this.atomic(`enqueue a job with a delay of ${delayMs} ms`, [mutation]),
      position: 0,
    };
    return (node) => findMessage(this.#world.host(node).replica!.store, id)?.state !== "ready";
  }

  /** Replicated elapsed time in a node's store. */
  elapsedMs(node: NodeId): number {
    return this.#world.host(node).replica?.store.time.elapsedMs ?? 0;
  }

  /** Corrupts a node's in-memory state from the next entry until the state is rebuilt, or for `entryCount` entries. */
  corruptState(node: NodeId, entryCount?: number): void {
    const lastApplied = this.#world.host(node).view()?.lastApplied ?? 0;
    this.#world.checker.corruptedStates.corrupt(node, lastApplied, entryCount);
    this.#steps.log(`the state of node ${node} is corrupted`);
  }

  isCorrupted(node: NodeId): boolean {
    return this.#world.checker.corruptedStates.has(node);
  }

  /** Restarts a node with support for the feature level of `version`. */
  upgrade(node: NodeId, version: string): void {
    const host = this.#world.host(node);
    host.kill();
    host.levels = [...FEATURE_LEVELS, version];
    this.#steps.log(`node ${node} is upgraded to version ${version}`);
    host.start();
  }

  /** Restarts a node with another `storage.quota_bytes`. */
  setQuota(node: NodeId, quotaBytes: number): void {
    const host = this.#world.host(node);
    host.kill();
    host.quotaBytes = quotaBytes;
    this.#steps.log(`node ${node} restarts with a storage quota of ${quotaBytes} B`);
    host.start();
  }

  /** The effective storage quota in a node's store. */
  quotaBytes(node: NodeId): number | undefined {
    return this.#world.host(node).replica?.store.quotas.effectiveBytes;
  }

  /** Counts a node's keys with a full, paginated scan. */
  countKeys({ at }: { readonly at: NodeId }): number {
    let count = 0;
    let isComplete = false;
    this.#world.send(
      0,
      at,
      { type: "QueryRequest", mode: "leader", query: encodeQuery("data", {}) },
      (response) => {
        if (response === "refused" || response.type !== "QueryResponse") return;
        count += response.results.length;
        isComplete = !response.more;
      },
    );
    this.#steps.until(`node ${at} has sent all keys`, () => isComplete);
    this.#world.advance(50); // this connection reorders writes, so the last page can overtake others
    return count;
  }

  #call<Type extends ClientResponse["type"]>(
    description: string,
    type: Type,
    start: (done: (outcome: ClientResponse | "unknown") => void) => void,
  ): Extract<ClientResponse, { type: Type }> {
    const outcomes: (ClientResponse | "unknown")[] = [];
    this.#log(`requests: ${description}`);
    start((outcome) => outcomes.push(outcome));
    this.#steps.until(description, () => outcomes.length > 0);
    const [response = "unknown"] = outcomes;
    if (response !== "unknown" && response.type === type) {
      return response as Extract<ClientResponse, { type: Type }>;
    }
    throw new Violation("expectation", `no response to client request: ${description}`);
  }

  #log(text: string): void {
    this.#steps.log(`client ${this.#client.id} ${text}`);
  }
}
