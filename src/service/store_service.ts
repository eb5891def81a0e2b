/**
 * The store as one identity sees it. Reads and watches use the local state. Writes use the client's sessions and routing,
 * so that one keeps its sequence number whether an attempt is proposed here or forwarded to the leader.
 *
 * @module
 */
import {
  ETCD_DATABASE,
  LEASE_REPORT,
  type LeaseReport,
  type StoreCommands,
  type StoreQueries,
  type Watch,
} from "../../packraft/mod.ts";
import type { Identity } from "../auth/mod.ts";
import {
  type CallOptions,
  type ClientOptions,
  type ClientPlatform,
  decodeResult,
  encodeQuery,
  ForbiddenError,
  isSameServer,
  type QueryResult,
  type ReadOptions,
  RpcClient,
  type ServerAddress,
  StoreCalls,
  TimeoutError,
} from "../client/mod.ts";
import { Semaphore } from "../runtime/mod.ts";
import { PAUSE } from "../state_machine/mod.ts";
import { type Keyspace, type LocalReplica, REQUEST_TIMEOUT_MS } from "./local_replica.ts";
import { WatchCursor } from "./watch_cursor.ts";

/** Work that is queued for longer is shed. It would probably time out, and under overload all work would be wasted. */
const MAX_QUEUE_MS = 15_000;
const PAGE_BYTES = 64 * 1024;
const PAGE_RESULTS = 1_024;

export class StoreService extends StoreCalls {
  readonly identity: Identity;
  readonly replica: LocalReplica;
  /** Its only server is the local node. */
  readonly clientOptions: ClientOptions & { readonly platform: ClientPlatform };
  /** These bound the results that have been read but not yet charged to a response pool. */
  readonly pools = {
    scans: new Semaphore(2),
    /** Not `scans`: its holders wait for the response pool, part of which the reads that wait there have reserved. */
    etcdScans: new Semaphore(2),
    /** Of up to 1.5 MiB each. */
    values: new Semaphore(32),
    /** Deno KV's, of up to 67 KB each. A single list may request 1,000. */
    listEntries: new Semaphore(1_000),
    queries: new Semaphore(4),
  };

  /** @param options must have the identity's credentials, which the leader checks for a forwarded write */
  constructor(replica: LocalReplica, identity: Identity, options: StoreService["clientOptions"]) {
    const clientOptions = { timeoutMs: REQUEST_TIMEOUT_MS, ...options };
    const own = options.servers[0] as ServerAddress;
    const client = new RpcClient(clientOptions, undefined, (server, request, limits, onDone) => {
      if ("query" in request) {
        throw new Error("the service must read through query(), queryStream() or watch()");
      }
      const isLocal = request.type === "SubmitRequest" &&
        (replica.node.view.role === "leader" || isSameServer(server, own));
      if (isLocal) replica.propose(identity, request, limits, onDone);
      return isLocal;
    });
    super(client, options.platform);
    this.identity = identity;
    this.replica = replica;
    this.clientOptions = clientOptions;
  }

  /** Throws if the identity has been revoked since a read was authorized. */
  get machine(): LocalReplica["machine"] {
    this.closed.throwIfAborted();
    return this.replica.machine;
  }

  /** Must precede any direct use of `machine`. @throws ClientError */
  authorize<Name extends keyof StoreQueries>(name: Name, fields: StoreQueries[Name]): QueryRequest<Name> {
    this.closed.throwIfAborted();
    const request = new QueryRequest(name, fields);
    const rejection = this.replica.node.authorize(this.identity, request);
    if (rejection !== undefined) throw new ForbiddenError(rejection.message);
    return request;
  }

  override async submit<Name extends keyof StoreCommands>(
    name: Name,
    fields: StoreCommands[Name],
    options?: CallOptions & { readonly urgent?: boolean },
  ) {
    const { replica } = this;
    const deadlineMs = replica.timers.now() + (options?.timeoutMs ?? REQUEST_TIMEOUT_MS);
    replica.node.countObservers(1);
    try {
      const written = await super.submit(name, fields, options);
      if (replica.version < written.index) {
        await replica.whenApplied(written.index, deadlineMs, findKeyspace(fields));
      }
      return written;
    } finally {
      replica.node.countObservers(-1);
    }
  }

  override async query<Name extends keyof StoreQueries>(
    name: Name,
    fields: StoreQueries[Name],
    options: ReadOptions = {},
  ): Promise<QueryResult> {
    const started = await this.#start(this.authorize(name, fields), options);
    if ("results" in started) return started;
    // The result of a transaction is only its outcomes, so it need not wait behind large reads.
    const pages = await this.pools.queries.run(
      name === "transaction" ? 0 : 1,
      () => Array.fromAsync(started),
    );
    return { ...pages[0]!, results: pages.flatMap(({ results }) => results) };
  }

  override async *queryStream<Name extends keyof StoreQueries>(
    name: Name,
    fields: StoreQueries[Name],
    options: ReadOptions = {},
  ): AsyncGenerator<QueryResult, void> {
    const started = await this.#start(this.authorize(name, fields), options);
    yield* "results" in started ? [started] : started;
  }

  /** Decodes a page at a time. */
  override async leases(options?: CallOptions): Promise<LeaseReport[]> {
    const leases: LeaseReport[] = [];
    for await (const { results } of this.queryStream("leases", {}, options)) {
      for (const result of results) leases.push(decodeResult(LEASE_REPORT, result));
    }
    return leases;
  }

  /** Starts at the local state, so a caller that must see earlier writes reads first. @throws ClientError */
  watch(watch: Watch): WatchCursor {
    this.closed.throwIfAborted();
    return new WatchCursor(this.replica, this.identity, watch);
  }

  /** Holds part of a pool while `task` runs. The task gets what is left of the request's timeout. */
  limit<Result>(
    pool: Semaphore,
    weight: number,
    task: (options: { timeoutMs: number }) => Promise<Result>,
    urgent = false,
  ): Promise<Result> {
    const startMs = this.platform.now();
    return pool.run(weight, () => {
      const queuedMs = this.platform.now() - startMs;
      if (queuedMs <= MAX_QUEUE_MS) return task({ timeoutMs: REQUEST_TIMEOUT_MS - queuedMs });
      throw new TimeoutError(`read timed out after ${MAX_QUEUE_MS / 1_000} s in the queue`);
    }, urgent);
  }

  /** Queues a task that streams or makes many reads. Its signal is aborted when the request times out. */
  runScan<Result>(scan: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    return this.limit(this.pools.scans, 1, ({ timeoutMs }) => {
      const controller = new AbortController();
      const abort = () =>
        controller.abort(new TimeoutError(`read timed out after ${REQUEST_TIMEOUT_MS / 1_000} s`));
      return scan(controller.signal).finally(this.platform.after(timeoutMs, abort));
    });
  }

  /** The state machine returns a small result as an array, and otherwise has not read anything yet. */
  #start(
    request: QueryRequest<keyof StoreQueries>,
    options: ReadOptions,
  ): Promise<QueryResult | AsyncGenerator<QueryResult, void>> {
    this.replica.node.audit(this.identity, request);
    const { query } = request;
    return this.replica.read(options, () => {
      const results = this.machine.query(query);
      if (!Array.isArray(results)) return this.#paginate(results[Symbol.iterator](), options);
      return { results, appliedIndex: this.replica.version, ageMs: undefined };
    }, findKeyspace(request.fields));
  }

  async *#paginate(source: Iterator<Uint8Array>, { signal }: CallOptions): AsyncGenerator<QueryResult, void> {
    let appliedIndex: number | undefined;
    let isDone = false;
    const readPage = () => {
      signal?.throwIfAborted();
      this.closed.throwIfAborted();
      const results: Uint8Array[] = [];
      for (let sizeBytes = 0; sizeBytes < PAGE_BYTES && results.length < PAGE_RESULTS;) {
        const { done = false, value } = source.next();
        if ((isDone = done) || value === PAUSE) break;
        results.push(value);
        sizeBytes += value.length;
      }
      return { results, appliedIndex: appliedIndex ??= this.replica.version, ageMs: undefined };
    };
    try {
      while (!isDone) yield this.replica.runSlice(appliedIndex === undefined ? "small" : "large", readPage);
    } finally {
      source.return?.(); // closes its read view
    }
  }
}

function findKeyspace(fields: object): Keyspace {
  return "database" in fields && fields.database !== ETCD_DATABASE ? "other" : "etcd";
}

/** Encoded on demand, since authorizing an admin does not need its bytes. */
class QueryRequest<Name extends keyof StoreQueries> {
  readonly type = "QueryRequest";
  readonly mode = "any";
  #query: Uint8Array | undefined;

  constructor(readonly name: Name, readonly fields: StoreQueries[Name]) {}

  get query(): Uint8Array {
    return this.#query ??= encodeQuery(this.name, this.fields);
  }
}

/** Allows a request to hold a long list in memory: sorted keys, leases, or the keys of a lease. */
export class ScanPermit {
  /** Undefined until the slot is taken. */
  release: (() => void) | undefined;

  constructor(
    readonly store: StoreService,
    readonly request: { readonly isClosed: boolean },
  ) {}

  acquire(): Promise<void> {
    if (this.release !== undefined) return Promise.resolve();
    return new Promise((resolve, reject) =>
      this.store.limit(this.store.pools.etcdScans, 1, () => {
        if (this.request.isClosed) throw new TimeoutError("the request was cancelled");
        resolve();
        return new Promise<void>((release) => this.release = release);
      }).catch(reject)
    );
  }
}
