/**
 * The RPC layer: leader discovery, redirects, retries and exactly-once writes. It is internal; applications use the
 * `Client` that `connect()` returns.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientRequestOf,
  type ClientResponse,
  type ClientResponseOf,
  type ConsoleResponse,
  MAX_COMMAND_BYTES,
  MAX_PORT,
  MAX_QUESTION_BYTES,
  type Member,
  type MemberAddress,
  type MembersResponse,
  type PingResponse,
  type ReadMode,
  type SnapshotResponse,
  type StatusResponse,
} from "../../packraft/mod.ts";
import { onAbort } from "./abort_listeners.ts";
import { OutcomeUnknownError } from "./errors.ts";
import { checkedBytes, checkedKey, checkedLine, checkedMachine, checkedValue } from "./inputs.ts";
import { interruptible } from "./interruptible.ts";
import {
  CALL_OPTIONS,
  type CallOptions,
  checkedOptions,
  checkHost,
  checkWhole,
  type ClientOptions,
  type QueryOptions,
  type StateMachineCallOptions,
} from "./options.ts";
import { type EventBatch, type QueryResult, readAge } from "./read_results.ts";
import { unlessAborted } from "./routing/call_limits.ts";
import { Caller } from "./routing/caller.ts";
import { expected } from "./routing/response_types.ts";
import { DELETE, PUT, submitTo, Write, Writer } from "./session/writes.ts";
import { eventPlatformOf } from "./transport/event_platform.ts";
import { type Page, PageQueue } from "./transport/page_queue.ts";
import { type OptionSchema, validateOptions } from "./validation.ts";

/** A subscription ends when more news than this waits: its reader is too slow. */
const MAX_WAITING_NEWS = 256;

const STATUS_OPTIONS: OptionSchema = { ...CALL_OPTIONS, includeActivity: "boolean" };
const MACHINE_OPTIONS: OptionSchema<StateMachineCallOptions> = { ...CALL_OPTIONS, machine: "any" };
const SUBMIT_OPTIONS: OptionSchema = { ...MACHINE_OPTIONS, urgent: "boolean" };
const QUERY_OPTIONS: OptionSchema = { ...MACHINE_OPTIONS, stale: "boolean" };
const SUBSCRIBE_OPTIONS: OptionSchema = { ...MACHINE_OPTIONS, serverNumber: "any" };

/**
 * Sends wire requests to a cluster. Concurrent requests share one connection to the leader.
 *
 * All methods reject with a `ClientError`: `NoLeaderError`, `UnreachableError`, `TimeoutError`, `OutcomeUnknownError`
 * (a write may have taken effect), `ClientClosedError`, `PermissionError` or `RequestError`. A call that its `signal`
 * ends rejects with the reason of the signal. Strings are sent as UTF-8. The client does not copy bytes, and may have
 * to send them again: do not change a `Uint8Array` before the promise has settled.
 *
 * @internal
 */
export class RpcClient {
  /** How many servers the client was told of. */
  readonly serverCount: number;
  readonly #options: ClientOptions;
  readonly #caller: Caller;
  readonly #writer: Writer;
  readonly readFrom: "leader" | "any";

  /** Does not connect yet: the first request does. Throws a `RequestError` if an option is wrong. */
  constructor(options: ClientOptions) {
    const checked = checkedOptions(options);
    // `checked.cluster` is updated when the client learns the cluster's uid.
    this.#options = { ...options, servers: checked.servers, cluster: checked.cluster };
    this.serverCount = checked.servers.length;
    const platform = eventPlatformOf(checked.platform);
    this.#caller = new Caller({ ...checked, platform });
    this.readFrom = checked.readFrom;
    this.#writer = new Writer(this.#caller, options.clientId, platform);
  }

  /** Sets a key. Resolves when the write is committed, to the index of its entry. */
  put(
    key: Uint8Array | string,
    value: Uint8Array | string,
    options?: CallOptions,
  ): Promise<{ index: number }> {
    const call = new Promise<{ index: number }>((resolve, reject) => {
      validateOptions("put()", options, CALL_OPTIONS);
      const write = new Write(this.#writer, PUT, this.#caller.limits(options), resolve, reject);
      write.send(checkedKey(key), checkedValue(value));
    });
    return unlessAborted(call, options?.signal);
  }

  /** Removes a key. Resolves when that is committed: to whether the key existed, and the index of the entry. */
  delete(key: Uint8Array | string, options?: CallOptions): Promise<{ found: boolean; index: number }> {
    const call = new Promise<{ found: boolean; index: number }>((resolve, reject) => {
      validateOptions("delete()", options, CALL_OPTIONS);
      const write = new Write(this.#writer, DELETE, this.#caller.limits(options), resolve, reject);
      write.send(checkedKey(key));
    });
    return unlessAborted(call, options?.signal);
  }

  /**
   * The value of a key, or undefined if the key does not exist. Linearizable: the read sees every write that was
   * answered before it began. The caller may change the bytes; the `buffer` of a short value may also hold other
   * values.
   */
  get(key: Uint8Array | string, options?: CallOptions): Promise<Uint8Array | undefined> {
    const call = new Promise<Uint8Array | undefined>((resolve, reject) => {
      validateOptions("get()", options, CALL_OPTIONS);
      const request = { type: "GetRequest", key: checkedKey(key), mode: this.readFrom } as const;
      const answered = (responses: readonly ClientResponse[]) => {
        const { found, value } = expected(responses[0], "GetResponse");
        resolve(found ? value : undefined);
      };
      this.#caller.call(request, this.#caller.limits(options), { answered, failed: reject });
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
    return [expected(first, responseType), ...rest.map((page) => expected(page, responseType))];
  }

  /** Like `call()`, but yields the pages as they arrive. It does not retry after the first page. */
  async *stream<Type extends ClientResponse["type"]>(
    request: ClientRequest,
    responseType: Type,
    options?: CallOptions,
  ): AsyncGenerator<ClientResponseOf<Type>, void> {
    for await (const page of this.#stream(request, options)) yield expected(page, responseType);
  }

  /**
   * Gives a command to the state machine that the cluster runs. Resolves when the command is committed and applied: to
   * the answer of the machine, and the index of the entry.
   *
   * A client has 1,024 writes or 16 MiB under way at most, and the others wait. With `urgent` a command goes before
   * those that wait: use it for a sign of life. Do not use it in a program that may run again under the same
   * `clientId`: its writes would get other sequences then.
   */
  submit(
    command: Uint8Array | string,
    options?: StateMachineCallOptions & { readonly urgent?: boolean },
  ): Promise<{ result: Uint8Array; index: number }> {
    const call = new Promise<{ result: Uint8Array; index: number }>((resolve, reject) => {
      validateOptions("submit()", options, SUBMIT_OPTIONS);
      const write = new Write(
        this.#writer,
        submitTo(checkedMachine(options?.machine), options?.urgent),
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
    question: Uint8Array | string,
    options?: QueryOptions,
  ): Promise<QueryResult> {
    validateOptions("query()", options, QUERY_OPTIONS);
    const mode = options?.stale === true ? "stale" : this.readFrom;
    const pages = await this.call(queryOf(question, mode, options), "QueryResponse", options);
    return { results: pages.flatMap(({ answers }) => answers), ...readAge(pages[0]) };
  }

  /**
   * The same answers as they arrive. The first arrive before the node has sent the last. Memory holds those that the
   * loop has not taken yet. To end the query, stop the loop. If the node goes away before the end, this fails: ask again
   * from the start.
   */
  async *queryStream(
    question: Uint8Array | string,
    options?: QueryOptions,
  ): AsyncGenerator<QueryResult, void> {
    validateOptions("queryStream()", options, QUERY_OPTIONS);
    const request = queryOf(question, options?.stale === true ? "stale" : this.readFrom, options);
    for await (const page of this.#stream(request, options)) {
      const response = expected(page, "QueryResponse");
      yield { results: response.answers, ...readAge(response) };
    }
  }

  /**
   * What happens in that state machine from now on, as far as the question asks for it. One node tells it. The loop
   * ends when the machine has nothing more to tell. It fails if the node goes away or is cut off from the others, and
   * with `SlowConsumerError` if more than 256 responses wait for it. `serverNumber` says which server to ask first, counted
   * from 0; by default the leader.
   */
  subscribe(
    question: Uint8Array | string,
    options?: StateMachineCallOptions & { readonly serverNumber?: number },
  ): AsyncGenerator<EventBatch, void> {
    const queue = new PageQueue(MAX_WAITING_NEWS);
    return interruptible(this.#subscribe(queue, question, options), () => queue.end({}));
  }

  async *#subscribe(
    queue: PageQueue,
    question: Uint8Array | string,
    options?: StateMachineCallOptions & { readonly serverNumber?: number },
  ): AsyncGenerator<EventBatch, void> {
    validateOptions("subscribe()", options, SUBSCRIBE_OPTIONS);
    const bytes = checkedBytes("question", question, MAX_QUESTION_BYTES);
    const request = {
      type: "SubscribeRequest",
      question: bytes,
      ...checkedMachine(options?.machine),
    } as const;
    for await (const page of this.#stream(request, options, queue, options?.serverNumber)) {
      const { news, toldUpTo } = expected(page, "SubscribeResponse");
      yield { events: news, progressIndex: toldUpTo };
    }
  }

  /**
   * Holds back this client's subsequent writes, except urgent ones, until the returned function is called. Their
   * timeouts keep running. A watch uses this to determine its start version before those writes take effect.
   */
  holdWrites(): () => void {
    return this.#writer.barriers.add();
  }

  /** The members of the cluster. Linearizable. */
  async members(options?: CallOptions): Promise<MembersResponse> {
    validateOptions("members()", options, CALL_OPTIONS);
    const [response] = await this.#read({ type: "MembersRequest" }, options);
    return expected(response, "MembersResponse");
  }

  /**
   * Adds a node as a learner. The leader sends it everything, but it does not count for majorities. When it has caught
   * up, it becomes a voter by itself. Resolves to the members when the learner is committed.
   */
  async register(id: number, address: MemberAddress, options?: CallOptions): Promise<MembersResponse> {
    validateOptions("register()", options, CALL_OPTIONS);
    checkAddress(address);
    return await this.#change(
      { change: "register", id, ...address },
      options,
      (member) => isAt(member, address),
    );
  }

  /** Removes a member. The cluster tells that node, and the node stops. */
  async deregister(id: number, options?: CallOptions): Promise<MembersResponse> {
    validateOptions("deregister()", options, CALL_OPTIONS);
    const nowhere = { host: "", peerPort: 0, clientPort: 0 };
    return await this.#change(
      { change: "deregister", id, ...nowhere },
      options,
      (member) => member === undefined,
    );
  }

  /** Tells the cluster the new address of a member. */
  async move(id: number, address: MemberAddress, options?: CallOptions): Promise<MembersResponse> {
    validateOptions("move()", options, CALL_OPTIONS);
    checkAddress(address);
    return await this.#change({ change: "move", id, ...address }, options, (member) => isAt(member, address));
  }

  /**
   * Makes another node the leader: `to`, or for 0 one that the leader picks. Resolves to the id of the node that leads
   * now.
   */
  async transfer(to = 0, options?: CallOptions): Promise<{ leader: number }> {
    validateOptions("transfer()", options, CALL_OPTIONS);
    checkWhole("to", to, 0);
    const [response] = await this.#read({ type: "TransferRequest", to }, options);
    return { leader: expected(response, "TransferResponse").leader };
  }

  /** Asks the first node that answers who it is. */
  async ping(options?: CallOptions): Promise<PingResponse> {
    validateOptions("ping()", options, CALL_OPTIONS);
    const [response] = await this.#read({ type: "PingRequest" }, options);
    return expected(response, "PingResponse");
  }

  /** The status report of the first node that responds. `includeActivity` adds traffic, request rates and events. */
  async status(options?: CallOptions & { readonly includeActivity?: boolean }): Promise<StatusResponse> {
    validateOptions("status()", options, STATUS_OPTIONS);
    const [response] = await this.#read({
      type: "StatusRequest",
      includeActivity: options?.includeActivity === true,
    }, options);
    return expected(response, "StatusResponse");
  }

  /**
   * Makes the first node that answers take a snapshot of its state now, and remove the log before it. Resolves when the
   * snapshot is durable: to the index of its last entry, and its size.
   */
  async snapshot(options?: CallOptions): Promise<SnapshotResponse> {
    validateOptions("snapshot()", options, CALL_OPTIONS);
    const [response] = await this.#read({ type: "SnapshotRequest" }, options);
    return expected(response, "SnapshotResponse");
  }

  /**
   * Types a line at the console of the first node that answers; an empty line asks for the news. What a line switches
   * on lasts as long as the connection, so a client with `oneShot` cannot use it.
   */
  async console(line: string, options?: CallOptions): Promise<ConsoleResponse> {
    validateOptions("console()", options, CALL_OPTIONS);
    const [response] = await this.#read({ type: "ConsoleRequest", line: checkedLine(line) }, options);
    return expected(response, "ConsoleResponse");
  }

  /** Creates a client of the same cluster with the same options, but with its own session and connections. */
  clone(): RpcClient {
    const clone = new RpcClient({ ...this.#options, clientId: undefined });
    const { leader } = this.#caller;
    if (leader !== undefined) clone.#caller.expectLeaderAt(leader);
    return clone;
  }

  /** Closes all connections. Requests that are under way fail. */
  close(): void {
    this.#caller.close();
  }

  /** Closes the client at the end of a `using` block. */
  [Symbol.dispose](): void {
    this.close();
  }

  // ------------------------------------------------------------------------------------------- within

  /**
   * A change of the members has no session that would make it take effect once. If an earlier attempt may have
   * succeeded, a refusal can be the result of that success. So the client then looks at the members.
   */
  async #change(
    fields: Omit<ClientRequestOf<"ChangeMembersRequest">, "type">,
    options: CallOptions | undefined,
    isDone: (member: Member | undefined) => boolean,
  ): Promise<MembersResponse> {
    checkWhole("id", fields.id, 1);
    try {
      const [response] = await this.#read({ type: "ChangeMembersRequest", ...fields }, options);
      return expected(response, "MembersResponse");
    } catch (error) {
      if (!(error instanceof OutcomeUnknownError)) throw error;
      const members = await this.members(options).catch(() => undefined);
      if (members !== undefined && isDone(members.members.find(({ id }) => id === fields.id))) return members;
      throw error;
    }
  }

  /** The pages of a long answer as they arrive. */
  async *#stream(
    request: ClientRequest,
    options?: CallOptions,
    queue: PageQueue = new PageQueue(),
    serverNumber?: number,
  ): AsyncGenerator<Page, void> {
    const limits = this.#caller.limits(options);
    const forget = onAbort(limits.signal, () => {
      queue.end({ error: limits.signal?.reason });
      queue.cancel?.(); // the reader may never ask again, and the node would go on sending
    });
    try {
      this.#caller.stream(request, limits, queue, serverNumber);
      for await (const page of queue.walk()) {
        // The whole answer may be here already, and take its reader many seconds more.
        this.#caller.throwIfOver(limits);
        yield page;
      }
    } finally {
      forget();
    }
  }

  #read(request: ClientRequest, options?: CallOptions): Promise<readonly ClientResponse[]> {
    const call = new Promise<readonly ClientResponse[]>((resolve, reject) => {
      this.#caller.call(request, this.#caller.limits(options), { answered: resolve, failed: reject });
    });
    return unlessAborted(call, options?.signal);
  }
}

function queryOf(
  question: Uint8Array | string,
  mode: ReadMode,
  options: StateMachineCallOptions | undefined,
): ClientRequestOf<"QueryRequest"> {
  const bytes = checkedBytes("question", question, MAX_QUESTION_BYTES);
  return { type: "QueryRequest", question: bytes, mode, ...checkedMachine(options?.machine) };
}

// Validates and compares member addresses.

function checkAddress({ host, peerPort, clientPort }: MemberAddress): void {
  checkHost("host", host);
  checkWhole("peerPort", peerPort, 1, MAX_PORT);
  checkWhole("clientPort", clientPort, 1, MAX_PORT);
}

/** Whether a member has this address. */
function isAt(
  member: Member | undefined,
  { host, peerPort, clientPort, endpoints = [] }: MemberAddress,
): boolean {
  return member?.host === host && member.peerPort === peerPort && member.clientPort === clientPort &&
    JSON.stringify(member.endpoints ?? []) === JSON.stringify(endpoints);
}
