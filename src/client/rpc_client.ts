/**
 * The RPC layer: leader discovery, redirects, retries and exactly-once writes. It is internal; applications
 * use the `Client` that `connect()` returns.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientRequestOf,
  type ClientResponse,
  type ClientResponseOf,
  type ConsoleResponse,
  type GetResponse,
  MAX_COMMAND_BYTES,
  MAX_PORT,
  MAX_QUERY_BYTES,
  MAX_SUBSCRIPTION_QUERY_BYTES,
  type Member,
  type MemberAddress,
  type MembersResponse,
  type PingResponse,
  type ReadMode,
  type SnapshotResponse,
  type StatusResponse,
} from "../../packraft/mod.ts";
import {
  CALL_OPTIONS,
  type CallOptions,
  checkedBytes,
  checkedKey,
  checkedLine,
  checkedMachine,
  checkedValue,
  checkInteger,
  type EventBatch,
  FailedPreconditionError,
  type OptionSchema,
  OutcomeUnknownError,
  type QueryResult,
  readAge,
  type ReadOptions,
  type StreamedReadOptions,
  type SubmitResult,
  TimeoutError,
  validateOptions,
} from "../calls/mod.ts";
import { interruptible } from "./interruptible.ts";
import {
  checkedOptions,
  checkHost,
  type ClientOptions,
  type QueryOptions,
  type StateMachineCallOptions,
} from "./options.ts";
import { type CallLimits, unlessAborted } from "./routing/call_limits.ts";
import type { FailureSummary } from "./routing/attempt_errors.ts";
import { Caller, type CallerOptions } from "./routing/caller.ts";
import { PageStream, type ResponseStream, type StreamOptions } from "./routing/page_stream.ts";
import { expectResponse } from "./routing/response_types.ts";
import { DELETE, PUT, submitTo, Write, Writer } from "./session/write.ts";
import { toEventPlatform } from "./transport/event_platform.ts";
import { type ExpectedCluster } from "./transport/handshake.ts";

const STATUS_OPTIONS: OptionSchema = { ...CALL_OPTIONS, includeActivity: "boolean" };
const MACHINE_OPTIONS: OptionSchema<StateMachineCallOptions> = { ...CALL_OPTIONS, machine: "any" };
const SUBMIT_OPTIONS: OptionSchema = {
  ...MACHINE_OPTIONS,
  urgent: "boolean",
  unordered: "boolean",
  requestId: "any",
};
const QUERY_OPTIONS: OptionSchema = { ...MACHINE_OPTIONS, stale: "boolean", onAge: "function" };
const SUBSCRIBE_OPTIONS: OptionSchema = { ...MACHINE_OPTIONS, serverIndex: "any" };

/**
 * Sends wire requests to a cluster. Concurrent requests share one connection to the leader.
 *
 * Methods reject with a `ClientError`, or with the signal's reason when aborted. Strings are sent as UTF-8.
 * Bytes are not copied and may be resent, so do not modify a `Uint8Array` until the promise settles.
 */
export class RpcClient {
  /** The number of configured servers. */
  readonly serverCount: number;
  readonly #options: ClientOptions;
  readonly #caller: Caller;
  readonly #writer: Writer;
  readonly #cluster: ExpectedCluster;
  readonly readFrom: "leader" | "any";

  /**
   * Connects lazily, on the first request. Throws a `RequestError` if an option is invalid.
   *
   * @param internal settings for the CLI and the HTTP APIs, which an application cannot pass in `options`
   */
  constructor(
    options: ClientOptions,
    internal: Pick<CallerOptions, "onWaiting" | "onRetry" | "prefersFirstServer"> = {},
  ) {
    const checked = checkedOptions(options);
    this.#options = { ...options, servers: checked.servers };
    this.#cluster = checked.cluster;
    this.serverCount = checked.servers.length;
    const platform = toEventPlatform(checked.platform);
    this.#caller = new Caller({ ...checked, platform, ...internal });
    this.readFrom = checked.readFrom;
    this.#writer = new Writer(this.#caller, options.clientId, platform);
  }

  /** Sets a key. Resolves to the write's log index once it is committed. */
  put(
    key: Uint8Array | string,
    value: Uint8Array | string,
    options?: CallOptions,
  ): Promise<{ index: number }> {
    const call = new Promise<{ index: number }>((resolve, reject) => {
      validateOptions(options, CALL_OPTIONS);
      const write = new Write(this.#writer, PUT, this.#caller.limits(options), resolve, reject);
      write.send(checkedKey(key), checkedValue(value));
    });
    return unlessAborted(call, options?.signal);
  }

  /** Deletes a key. Resolves to whether it existed and the write's log index. */
  delete(key: Uint8Array | string, options?: CallOptions): Promise<{ found: boolean; index: number }> {
    const call = new Promise<{ found: boolean; index: number }>((resolve, reject) => {
      validateOptions(options, CALL_OPTIONS);
      const write = new Write(this.#writer, DELETE, this.#caller.limits(options), resolve, reject);
      write.send(checkedKey(key));
    });
    return unlessAborted(call, options?.signal);
  }

  /**
   * Returns the value, or undefined if the key does not exist. Linearizable. The caller may modify the bytes,
   * but a small value can share its `buffer` with others.
   */
  async get(key: Uint8Array | string, options?: CallOptions): Promise<Uint8Array | undefined> {
    validateOptions(options, CALL_OPTIONS);
    const { found, value } = await this.readKey("", checkedKey(key), options);
    return found ? value : undefined;
  }

  /** Reads a key with its metadata. The caller must have validated the arguments. */
  readKey(database: string, key: Uint8Array, options?: ReadOptions): Promise<GetResponse> {
    const call = new Promise<GetResponse>((resolve, reject) => {
      const mode = options?.stale === true ? "stale" : this.readFrom;
      const request = { type: "GetRequest", key, mode, database } as const;
      const onResponse = (responses: readonly ClientResponse[]) =>
        resolve(expectResponse(responses[0], "GetResponse"));
      this.#caller.call(request, this.#caller.limits(options), { onResponse, onError: reject });
    });
    return unlessAborted(call, options?.signal);
  }

  /** Sends a read request that has no method of its own, and returns every page of its response. */
  async call<Type extends ClientResponse["type"]>(
    request: ClientRequest,
    responseType: Type,
    options?: CallOptions,
  ): Promise<[ClientResponseOf<Type>, ...ClientResponseOf<Type>[]]> {
    const [first, ...rest] = await this.#read(request, options);
    return [expectResponse(first, responseType), ...rest.map((page) => expectResponse(page, responseType))];
  }

  /** Like `call()`, but yields the pages as they arrive. It does not retry after the first page. */
  async *stream<Type extends ClientResponse["type"]>(
    request: ClientRequest,
    responseType: Type,
    options?: StreamOptions,
  ): AsyncGenerator<ClientResponseOf<Type>, void> {
    const pages = new PageStream(
      this.#caller,
      request,
      options,
      (page) => expectResponse(page, responseType),
    );
    for await (const page of pages) yield page;
  }

  /**
   * Submits a state machine command. Resolves to its result and log index once it is applied.
   *
   * Writes to the key-value store take effect in call order, except those that are `unordered` or `urgent`,
   * or have a `requestId`. A custom state machine's commands are unordered.
   *
   * At most 1,024 writes or 4 to 16 MiB are in flight; the rest are queued. `urgent` skips the queue, for
   * keepalives. It makes sequence numbers depend on timing, so avoid it in a program that may be rerun with
   * the same `clientId`.
   *
   * A write with a `requestId` (16 bytes) is the only write of the session with that id, so any client of the
   * same identity can retry it. It is never queued.
   *
   * Only the key-value store returns `messages`, for a command that has claimed jobs.
   */
  submit(
    command: Uint8Array | string,
    options?: StateMachineCallOptions & {
      readonly urgent?: boolean;
      readonly unordered?: boolean | undefined;
      readonly requestId?: Uint8Array | undefined;
    },
  ): Promise<{ result: Uint8Array; index: number; messages?: readonly Uint8Array[] }> {
    const call = new Promise<SubmitResult>((resolve, reject) => {
      validateOptions(options, SUBMIT_OPTIONS);
      const write = new Write(
        options?.requestId === undefined ? this.#writer : this.#writer.withClientId(options.requestId),
        submitTo(checkedMachine(options?.machine), options),
        this.#caller.limits(options),
        resolve,
        reject,
      );
      write.send(checkedBytes("command", command, MAX_COMMAND_BYTES));
    });
    return unlessAborted(call, options?.signal);
  }

  /** Queries the state machine. Linearizable unless `stale` is set. */
  async query(
    query: Uint8Array | string,
    options?: QueryOptions,
  ): Promise<QueryResult> {
    validateOptions(options, QUERY_OPTIONS);
    const mode = options?.stale === true ? "stale" : this.readFrom;
    const pages = await this.call(
      createQueryRequest(query, mode, options?.machine),
      "QueryResponse",
      options,
    );
    options?.onAge?.(readAge(pages[0]));
    return { results: pages.flatMap(({ results }) => results), ...readAge(pages[0]) };
  }

  /**
   * Like `query()`, but yields pages as they arrive and buffers the unconsumed ones. Leaving the loop cancels
   * the query. Throws if the node fails before the last page.
   */
  async *queryStream(
    query: Uint8Array | string,
    options?: QueryOptions & StreamedReadOptions,
  ): AsyncGenerator<QueryResult, void> {
    validateOptions(options, {
      ...QUERY_OPTIONS,
      maxBufferedBytes: "any",
      onOpen: "any",
      restartable: "any",
    });
    const request = createQueryRequest(
      query,
      options?.stale === true ? "stale" : this.readFrom,
      options?.machine,
    );
    for await (const response of this.stream(request, "QueryResponse", options)) {
      options?.onAge?.(readAge(response));
      yield { results: response.results, ...readAge(response) };
    }
  }

  /**
   * Streams matching events from one node until the state machine ends the subscription. Throws if the node
   * fails or is partitioned, or if more than 256 responses are unconsumed (`SlowConsumerError`).
   * `serverIndex` selects the server to try first; the default is the leader.
   */
  subscribe(
    query: Uint8Array | string,
    options?: StateMachineCallOptions & { readonly serverIndex?: number },
  ): AsyncGenerator<EventBatch, void> {
    let batches: ResponseStream<EventBatch> | undefined;
    const open = () =>
      batches = this.openSubscription(query, options, (events, progressIndex) => ({ events, progressIndex }));
    async function* iterate() {
      try {
        for await (const batch of open()) yield batch;
      } catch (error) {
        if (!(error instanceof TimeoutError) || error.reason !== "interrupted") throw error;
        throw new TimeoutError(`${error.detail}; subscribe again and expect missed events`, error.reason);
      }
    }
    return interruptible(iterate(), () => void batches?.return());
  }

  /**
   * Opens a subscription, like `subscribe()`, and passes each response through `decode`. It returns a plain
   * async iterator, which avoids the cost of a generator.
   */
  openSubscription<Item>(
    query: Uint8Array | string,
    options: StateMachineCallOptions & StreamOptions | undefined,
    decode: (events: readonly Uint8Array[], progressIndex: number) => Item,
  ): ResponseStream<Item> {
    validateOptions(options, SUBSCRIBE_OPTIONS);
    const bytes = checkedBytes("query", query, MAX_SUBSCRIPTION_QUERY_BYTES);
    const request = {
      type: "SubscribeRequest",
      query: bytes,
      ...checkedMachine(options?.machine),
    } as const;
    return new PageStream(this.#caller, request, options, (page) => {
      const { events, progressVersion } = expectResponse(page, "SubscribeResponse");
      return decode(events, progressVersion);
    });
  }

  /**
   * Holds back this client's subsequent writes, except those that are `urgent`, until the returned function
   * is called. Their timeouts keep running. A watch uses this to determine its start version before those
   * writes take effect.
   */
  holdWrites(): () => void {
    return this.#writer.barriers.add();
  }

  /** The members of the cluster. Linearizable. */
  async members(options?: CallOptions): Promise<MembersResponse> {
    validateOptions(options, CALL_OPTIONS);
    const [response] = await this.#read({ type: "MembersRequest" }, options);
    return expectResponse(response, "MembersResponse");
  }

  /** Adds a learner, which is promoted once it has caught up. Resolves when the addition is committed. */
  async register(id: number, address: MemberAddress, options?: CallOptions): Promise<MembersResponse> {
    validateOptions(options, CALL_OPTIONS);
    checkAddress(address);
    return await this.#changeMembers(
      { change: "register", id, ...address },
      options,
      (member) => hasAddress(member, address),
    );
  }

  /** Removes a member. The removed node is notified and shuts down. */
  async deregister(id: number, options?: CallOptions): Promise<MembersResponse> {
    validateOptions(options, CALL_OPTIONS);
    const noAddress = { host: "", peerPort: 0, clientPort: 0 };
    return await this.#changeMembers(
      { change: "deregister", id, ...noAddress },
      options,
      (member) => member === undefined,
    );
  }

  /** Changes a member's address. */
  async move(id: number, address: MemberAddress, options?: CallOptions): Promise<MembersResponse> {
    validateOptions(options, CALL_OPTIONS);
    checkAddress(address);
    return await this.#changeMembers(
      { change: "move", id, ...address },
      options,
      (member) => hasAddress(member, address),
    );
  }

  /** Transfers leadership to node `to`; 0 lets the leader choose. Resolves to the new leader's id. */
  async transfer(to = 0, options?: CallOptions): Promise<{ leader: number }> {
    validateOptions(options, CALL_OPTIONS);
    checkInteger("to", to, 0);
    const [response] = await this.#read({ type: "TransferRequest", to }, options);
    return { leader: expectResponse(response, "TransferResponse").leader };
  }

  /** Returns the identity of the first node that responds. */
  async ping(options?: CallOptions): Promise<PingResponse> {
    validateOptions(options, CALL_OPTIONS);
    const [response] = await this.#read({ type: "PingRequest" }, options);
    return expectResponse(response, "PingResponse");
  }

  /**
   * The status report of the first node that responds. `includeActivity` adds traffic, request rates and
   * events.
   */
  async status(options?: CallOptions & { readonly includeActivity?: boolean }): Promise<StatusResponse> {
    validateOptions(options, STATUS_OPTIONS);
    const [response] = await this.#read({
      type: "StatusRequest",
      includeActivity: options?.includeActivity === true,
    }, options);
    return expectResponse(response, "StatusResponse");
  }

  /** Makes the first node that responds take a snapshot and compact its log. Resolves when it is durable. */
  async snapshot(options?: CallOptions): Promise<SnapshotResponse> {
    validateOptions(options, CALL_OPTIONS);
    const [response] = await this.#read({ type: "SnapshotRequest" }, options);
    return expectResponse(response, "SnapshotResponse");
  }

  /** Consents to a question in the status of the node that responds. Resolves to whether it was open. */
  async consent(questionId: number, options?: CallOptions): Promise<boolean> {
    validateOptions(options, CALL_OPTIONS);
    const [response] = await this.#read({ type: "ConsentRequest", questionId }, options);
    return expectResponse(response, "ConsentResponse").isAccepted;
  }

  /**
   * Runs a console command on the first node that responds; an empty line polls for output. Console settings
   * last as long as the connection, so they do not work with `oneShot`.
   */
  async console(line: string, options?: CallOptions): Promise<ConsoleResponse> {
    validateOptions(options, CALL_OPTIONS);
    const [response] = await this.#read({ type: "ConsoleRequest", line: checkedLine(line) }, options);
    return expectResponse(response, "ConsoleResponse");
  }

  /** What has delayed requests since `sinceMs`, per server. */
  describeWait(sinceMs: number): string {
    return this.#caller.describeWait(sinceMs);
  }

  /** The attempts that have failed since `sinceMs`, if any. */
  recentFailures(sinceMs: number): FailureSummary | undefined {
    return this.#caller.recentFailures(sinceMs);
  }

  /**
   * Creates a client of the same cluster with the same options, but with its own connections. Its writes
   * follow those of this client, which must be closed in the same step.
   */
  createSuccessor(): RpcClient {
    const { id, uid } = this.#cluster;
    const clone = new RpcClient({ ...this.#options, cluster: { id, uid }, clientId: undefined });
    clone.#writer.takeOver(this.#writer);
    const { leader } = this.#caller;
    if (leader !== undefined) clone.#caller.expectLeaderAt(leader);
    return clone;
  }

  /** Closes all connections and fails pending requests. */
  close(): void {
    this.#caller.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /**
   * Changes the membership with a compare-and-swap, so that a delayed attempt cannot undo a later change. A
   * retry can be rejected because an earlier attempt succeeded. So if the outcome is unknown, this reads the
   * membership again, and asks `isDone` whether the member's entry shows the change.
   */
  async #changeMembers(
    fields: Omit<ClientRequestOf<"ChangeMembersRequest">, "type">,
    options: CallOptions | undefined,
    isDone: (member: Member | undefined) => boolean,
  ): Promise<MembersResponse> {
    checkInteger("id", fields.id, 1);
    const limits = this.#caller.limits(options);
    while (true) {
      const [current] = await this.#read({ type: "MembersRequest" }, options, limits);
      const ifIndexBelow = expectResponse(current, "MembersResponse").index + 1;
      try {
        const [response] = await this.#read(
          { type: "ChangeMembersRequest", ...fields, ifIndexBelow },
          options,
          limits,
        );
        return expectResponse(response, "MembersResponse");
      } catch (error) {
        if (error instanceof FailedPreconditionError && error.reason === "membersChanged") continue;
        if (!(error instanceof OutcomeUnknownError)) throw error;
        const members = await this.members(options).catch(() => undefined);
        if (members !== undefined && isDone(members.members.find(({ id }) => id === fields.id))) {
          return members;
        }
        throw error;
      }
    }
  }

  #read(
    request: ClientRequest,
    options?: CallOptions,
    limits?: CallLimits,
  ): Promise<readonly ClientResponse[]> {
    const call = new Promise<readonly ClientResponse[]>((resolve, reject) => {
      this.#caller.call(request, limits ?? this.#caller.limits(options), {
        onResponse: resolve,
        onError: reject,
      });
    });
    return unlessAborted(call, options?.signal);
  }
}

function createQueryRequest(
  query: Uint8Array | string,
  mode: ReadMode,
  machine: string | undefined,
): ClientRequestOf<"QueryRequest"> {
  const bytes = checkedBytes("query", query, MAX_QUERY_BYTES);
  return { type: "QueryRequest", query: bytes, mode, machine: checkedMachine(machine).machine };
}

function checkAddress({ host, peerPort, clientPort }: MemberAddress): void {
  checkHost("host", host);
  checkInteger("peerPort", peerPort, 1, MAX_PORT);
  checkInteger("clientPort", clientPort, 1, MAX_PORT);
}

function hasAddress(
  member: Member | undefined,
  { host, peerPort, clientPort, endpoints = [] }: MemberAddress,
): boolean {
  return member?.host === host && member.peerPort === peerPort && member.clientPort === clientPort &&
    JSON.stringify(member.endpoints ?? []) === JSON.stringify(endpoints);
}
