/**
 * The client port listener. A client can send one request and disconnect, or pipeline many on one connection.
 * Responses are sent as they become ready and are matched by transaction id.
 *
 * @module
 */
import {
  type ClientRequest,
  type ClientRequestOf,
  type ClientResponse,
  countPutBytes,
  KEEP_ALIVE_FEATURE,
  MAX_SUBSCRIPTIONS,
} from "../../../packraft/mod.ts";
import { type AccessPolicy, IN_PROCESS } from "../../auth/mod.ts";
import {
  type ApplyGate,
  MAX_SMALL_RESPONSE_BYTES,
  type Principal,
  readEstimate,
} from "../../state_machine/mod.ts";
import { LabeledCounter, type PoolReport, type RequestTiming } from "../../observability/metrics/mod.ts";
import type { Cluster, WatchStream } from "../../replica/mod.ts";
import {
  type ConnectionCounts,
  ConnectionTable,
  EXEMPT_BYTES_PER_ITERATION,
  formatProtocolError,
  getClientCertificateName,
  isAuthenticatedPeer,
  READ_BYTES_PER_ITERATION,
  ReadResources,
  ResponseBuffers,
  type TrustConfig,
} from "../../net/mod.ts";
import {
  type ByteStream,
  type Capacity,
  formatLuid,
  GatedBudget,
  type Holder,
  LoopBudget,
  type LuidSource,
  type MemoryPools,
  type NodeLimits,
  Pool,
  type Port,
  type Share,
  type Timers,
} from "../../runtime/mod.ts";
import type { AuditResponse, ClientAudit } from "./client_audit.ts";
import { ClientConnection, MEMORY_PER_BYTE, type WriteResources } from "./client_connection.ts";
import {
  accessDenied,
  busy,
  cannotForward,
  checkExpectedCluster,
  createRejection,
  rejectIfPlaintext,
  rejectUntilUidKnown,
  tooManyConnections,
} from "./client_rejections.ts";
import { Relay, type RelayOptions } from "./relay.ts";
import { RequestReader } from "./request_reader.ts";
import type { ThrottledLog } from "../../observability/mod.ts";
import { KeepAlives } from "./keep_alives.ts";
import { SlowReaders, type SlowReadersOptions } from "./slow_readers.ts";

/** The pause after each budget leaves a leader time to replicate. */
const STREAMING_BYTES_PER_ITERATION = 1024 * 1024;
export const STREAMING_PAUSE_MS = 2;
/** Thousands of reads can wait on one read round. Copying and writing all their values takes tens of ms. */
const RESPONSE_BYTES_PER_ITERATION = 512 * 1024;

/** Estimated memory per request, excluding its key and value. */
const REQUEST_OVERHEAD_BYTES = 256;
/**
 * Memory reserved for each read: enough for the largest response that is not streamed. Without the
 * reservation, 200 clients pipelining thousands of reads each made a node buffer hundreds of megabytes before
 * its first write.
 */
const READ_RESERVATION_BYTES = MEMORY_PER_BYTE * MAX_SMALL_RESPONSE_BYTES;

/** Estimated memory per subscription, excluding its request and the size reported by the state machine. */
const SUBSCRIPTION_OVERHEAD_BYTES = 1024;
/** Estimated memory per queued streaming response, excluding its request. */
const STREAMING_OVERHEAD_BYTES = 1536;
/**
 * The request pool can be overdrawn: each connection finishes the request it is reading, and each new
 * connection reads one. If it is far overdrawn, large requests are rejected. Small ones are
 * bounded by the connection limit.
 */
const SMALL_REQUEST_BYTES = 4 * 1024;

/**
 * A rejected connection stays open until the client closes it, or for this long. Closing a socket with unread input
 * resets it, and the client could lose the error. The count is small because they use reserved file descriptors.
 */
const REJECTED_GRACE_MS = 250;
const MAX_REJECTED_CONNECTIONS = 16;

export interface ClientListenerOptions {
  readonly luids: LuidSource;
  readonly warnings: ThrottledLog;
  readonly stallDetector: WriteResources["stallDetector"];
  /** Called when accept fails for lack of file descriptors or memory. */
  readonly onShortage: () => void;
  readonly timers: Timers;
  /** An uncached clock, so that budgets can measure time within an iteration. Defaults to `timers`. */
  readonly budgetTimers?: Timers;
  readonly pools: MemoryPools;
  readonly limits: NodeLimits;
  readonly machine: SlowReadersOptions<unknown>["machine"];
  readonly gate: ApplyGate;
  /** This node's cluster. The UID is empty until known. */
  readonly cluster: () => Cluster;
  readonly access: AccessPolicy;
  readonly audit?: ClientAudit;
  /** Scopes apply only to the key-value store, not to custom state machines. */
  readonly isKeyValueStore?: boolean;
  readonly trust: TrustConfig;
  /** This node's id, and how to reach the other members. */
  readonly forwarding: {
    readonly node: number;
    readonly platform: RelayOptions["platform"];
    readonly addressOf: (node: number) => RelayOptions["address"] | undefined;
  };
  readonly request: (requester: ClientRequester, request: ClientRequest) => void;
}

/** The context of a pending client request. */
export class ClientRequester {
  readonly client: ClientConnection;
  /** The identity that the request was authorized for. A later HelloRequest may change that of the connection. */
  readonly principal: Principal | undefined;
  readonly holder: Holder;
  readonly transactionId: string;
  readonly bytes: number;
  /** Bytes reserved in the response pool. */
  reservedBytes = 0;
  isCompleted = false;
  /** Latency sample. Set for one request per event loop iteration. */
  timed: RequestTiming | undefined;
  auditResponse: AuditResponse | undefined;
  readonly #number: number;

  constructor(client: ClientConnection, transactionId: string, bytes: number, number: number) {
    this.client = client;
    this.principal = client.principal;
    this.holder = client.holder;
    this.transactionId = transactionId;
    this.bytes = bytes;
    this.#number = number;
  }

  /** Formatted lazily, since most requests are never logged. */
  get luid(): string {
    return formatLuid("client-request", this.#number);
  }
}

export class ClientListener {
  /** Counts requests rejected before they reach the replica. */
  readonly rejections = new LabeledCounter();
  readonly #options: ClientListenerOptions;
  readonly #table: ConnectionTable<ClientConnection>;
  /** Rejected connections that are still open, oldest first, each with the function that cancels its timer. */
  readonly #rejected = new Map<ClientConnection, () => void>();
  /** Memory of all pending requests. */
  readonly requestMemory: Pool;
  readonly capacity: Capacity;
  readonly #writeResources: WriteResources;
  readonly #readResources: ReadResources;
  readonly #responseBudget: LoopBudget;
  readonly #keepAlives: KeepAlives;
  /** Size of the last read response, used to predict the next ones. */
  #lastReadBytes = 0;
  /** Connections to flush at the end of this iteration. */
  #toWrite: ClientConnection[] = [];
  readonly #stopWatchingAccess: () => void;
  #port: Port | undefined;

  constructor(options: ClientListenerOptions) {
    const { timers, budgetTimers = timers, stallDetector, limits, pools } = options;
    this.#options = options;
    const createPool = (name: string, capacity: number) => new Pool(name, capacity, limits.tokenPercent);
    // Provides backpressure when requests arrive faster than they can be persisted.
    this.requestMemory = createPool("requests", pools.requestBytes);
    const connections = createPool("connections", limits.connections);
    this.capacity = { limits, pools, connections, watches: createPool("watches", pools.watchBytes) };
    const unsent = createPool("responses", pools.responseBytes);
    const queuedReads = createPool("queued_reads", pools.queuedReadBytes);
    const budget = new GatedBudget(
      options.gate,
      STREAMING_BYTES_PER_ITERATION,
      budgetTimers,
      STREAMING_PAUSE_MS,
    );
    const readers = new SlowReaders<ClientConnection>({
      machine: options.machine,
      limitBytes: pools.readViewBytes,
      timers,
      getToken: ({ holder }) => holder.name,
      close(client, reason) {
        options.warnings.warn(
          "client slow",
          `${client.luid}: closed, ${reason}; ${client.holder.name} has the most`,
        );
        client.close();
      },
    });
    this.#writeResources = {
      budget,
      unsent,
      buffers: new ResponseBuffers(),
      queuedReads,
      stallDetector,
      readers,
    };
    this.#readResources = new ReadResources(new LoopBudget(READ_BYTES_PER_ITERATION, budgetTimers));
    this.#readResources.exemptBudget = new LoopBudget(EXEMPT_BYTES_PER_ITERATION, budgetTimers);
    this.#responseBudget = new LoopBudget(RESPONSE_BYTES_PER_ITERATION, budgetTimers);
    this.#keepAlives = new KeepAlives(timers);
    this.#table = new ConnectionTable({
      name: "client_connections",
      maxConnections: limits.clientConnections,
      maxNew: limits.pendingConnections,
      sharedPool: connections,
      maxIncompleteBytes: pools.clientFrameBytes,
      frameTimeoutMs: limits.frameTimeoutMs,
      idleTimeoutMs: limits.idleTimeoutMs,
      hasMemoryPressure: ({ holder }) =>
        unsent.share(holder).isBlocking || !queuedReads.share(holder).hasCapacity,
      timers,
      reject: (client, detail) => this.#rejectConnection(client, detail),
      onClosed: (kind, luid, detail) => options.warnings.warn(`client ${kind}`, `${luid}: closed, ${detail}`),
    });
    this.#stopWatchingAccess = options.access.onChange(() => this.#closeOnAccessChange());
  }

  listen(port: Port): void {
    const { warnings, onShortage } = this.#options;
    this.#port = port;
    port.start((stream) => this.#serve(stream), ({ message, isShortage }) => {
      warnings.warn("client accept", `client port: accept failed: ${message}`);
      if (isShortage) onShortage();
    });
  }

  get counts(): ConnectionCounts {
    return this.#table.counts;
  }

  get subscriptionCount(): number {
    return [...this.#table].reduce((sum, client) => sum + client.subscriptionCount, 0);
  }

  /** Usage of the client memory pools. */
  get memory(): readonly PoolReport[] {
    const { pools: { clientFrameBytes, readViewBytes }, machine } = this.#options;
    return [
      { pool: "client_frames", bytes: this.#table.counts.incompleteBytes, limitBytes: clientFrameBytes },
      this.requestMemory.report,
      this.#writeResources.queuedReads.report,
      this.#writeResources.unsent.report,
      this.capacity.watches.report,
      { pool: "read_views", bytes: readEstimate(machine, "retainedBytes"), limitBytes: readViewBytes },
    ];
  }

  /** Closes idle connections to free file descriptors. */
  shedConnections(): void {
    this.#table.shedConnections();
  }

  /** Whether this iteration has budget left for read responses. */
  get hasResponseBudget(): boolean {
    return this.#responseBudget.hasCapacity;
  }

  /** Sends the response, unless the client has disconnected, and releases the request's memory budget. */
  completeRequest(requester: ClientRequester, responses: Iterable<ClientResponse>): void {
    const { client, transactionId, bytes, holder, isCompleted } = requester;
    if (isCompleted) return;
    requester.isCompleted = true;
    if (Array.isArray(responses)) requester.auditResponse?.(responses[0]);
    const responseBytes = Array.isArray(responses)
      ? this.#send(client, transactionId, responses)
      : this.#sendPages(requester, responses);
    if (requester.reservedBytes > 0) {
      this.#lastReadBytes = responseBytes;
      this.#writeResources.unsent.share(holder).adjust(-requester.reservedBytes);
    }
    this.requestMemory.share(holder).adjust(-bytes);
  }

  /** A streaming response keeps its request in memory while the client reads the responses ahead of it. */
  #sendPages(
    { client, transactionId, bytes, holder }: ClientRequester,
    responses: Iterable<ClientResponse>,
  ): number {
    const memory = this.#writeResources.queuedReads.share(holder);
    if (memory.isOverdrawn && client.hasStreamingResponses) {
      this.rejections.add("busy");
      return this.#send(client, transactionId, [busy(this.#logLimit(memory))]);
    }
    const weight = bytes + STREAMING_OVERHEAD_BYTES;
    memory.adjust(weight);
    return this.#send(client, transactionId, responses, () => memory.adjust(-weight));
  }

  /** Turns a request into a subscription, or rejects it if a subscription limit is reached. */
  subscribe(requester: ClientRequester, events: WatchStream): void {
    const { client, transactionId, bytes, holder } = requester;
    const memory = this.capacity.watches.share(holder);
    const isAtLimit = client.subscriptionCount >= MAX_SUBSCRIPTIONS;
    const release = isAtLimit
      ? undefined
      : memory.tryAcquire(bytes + SUBSCRIPTION_OVERHEAD_BYTES + events.sizeBytes);
    if (release === undefined) {
      const message = isAtLimit
        ? `a connection can have ${MAX_SUBSCRIPTIONS} subscriptions; cancel some or open another connection`
        : this.#logLimit(memory);
      events.close();
      return this.completeRequest(requester, [createRejection("failedPrecondition", message)]);
    }
    requester.isCompleted = true;
    client.subscribe(transactionId, events, () => this.#writeSoon(client), release);
    this.requestMemory.share(holder).adjust(-bytes);
  }

  /** Returns the message for the client. */
  #logLimit(share: Share): string {
    const message = share.describeLimit();
    this.#options.warnings.warn("client overloaded", `client port: request rejected: ${message}`);
    return message;
  }

  /** Writes the responses queued in this iteration. */
  flush(): void {
    const clients = this.#toWrite;
    if (clients.length === 0) return;
    this.#toWrite = [];
    for (const client of clients) client.write();
  }

  /** Queues responses for the next flush. Returns the number of bytes encoded; pages are encoded later. */
  #send(
    client: ClientConnection,
    transactionId: string,
    responses: Iterable<ClientResponse>,
    onDone?: () => void,
  ): number {
    const bytesBefore = client.bufferedBytes;
    if (client.enqueue(transactionId, responses, onDone)) this.#writeSoon(client);
    const bytes = client.bufferedBytes - bytesBefore;
    this.#responseBudget.spend(bytes);
    return bytes;
  }

  #writeSoon(client: ClientConnection): void {
    if (this.#toWrite.push(client) === 1) this.#options.timers.soon(() => this.flush());
  }

  /**
   * Stops listening and closes the connections once they have drained, or after `graceMs`. Calls back when
   * the port has also been released.
   */
  close(graceMs: number, onClosed: () => void): void {
    let remaining = 2;
    const countDown = () => {
      if (--remaining === 0) onClosed();
    };
    this.#stopWatchingAccess();
    if (this.#port === undefined) countDown();
    else this.#port.close(countDown);
    this.#whenDrained(graceMs, () => {
      this.#table.closeAll();
      for (const client of this.#rejected.keys()) client.close();
      countDown();
    });
  }

  /** Calls `run` once, when all connections have drained or `graceMs` has elapsed. */
  #whenDrained(graceMs: number, run: () => void): void {
    let isDone = false;
    const finish = () => {
      if (isDone) return;
      isDone = true;
      cancelGrace();
      run();
    };
    const cancelGrace = this.#options.timers.after(graceMs, finish);
    const clients = graceMs > 0 ? [...this.#table] : [];
    let remaining = clients.length;
    if (remaining === 0) return finish();
    for (const client of clients) {
      client.whenDrained(() => {
        if (--remaining === 0) finish();
      });
    }
  }

  #serve(stream: ByteStream): void {
    const { luids, timers, access, warnings } = this.#options;
    const client = new ClientConnection(
      luids.next("client-connection"),
      stream,
      timers,
      this.#writeResources,
    );
    client.rejection = rejectIfPlaintext(stream, this.#options.trust);
    client.credentials = { certificateName: getClientCertificateName(stream, this.#options.trust) };
    client.identity = stream.isAdmin === true ? IN_PROCESS : access.identify(client.credentials);
    new RequestReader(client, this.#readResources, {
      handle: (message, transactionId) => this.#handle(client, message, transactionId),
      // Deferred to avoid reentering the caller that released the capacity.
      whenCanRead: (run) => this.#whenCanRead(client, () => timers.soon(run)),
      reject: (transactionId, rejection) => this.#reject(client, transactionId, rejection),
      timers: this.#options.timers,
      onProtocolError: (error) =>
        warnings.warn(`client ${error.code}`, `${client.luid}: closed, ${formatProtocolError(error)}`),
      onInput: () => {
        if (client.keepAliveId !== undefined) this.#keepAlives.add(client);
      },
      onClose: () => {
        this.#keepAlives.delete(client);
        this.#table.delete(client);
        this.#rejected.get(client)?.();
        this.#rejected.delete(client);
      },
    }).start();
    this.#table.add(client);
  }

  #rejectConnection(client: ClientConnection, detail: string): void {
    // The error would claim that these requests were not executed.
    if (client.hasRequestsInFlight) return client.close();
    if (this.#rejected.size >= MAX_REJECTED_CONNECTIONS) this.#rejected.keys().next().value?.close();
    this.#rejected.set(client, this.#options.timers.after(REJECTED_GRACE_MS, () => client.close()));
    this.#reject(client, "", tooManyConnections(detail));
  }

  /** Returns false if reading must pause. */
  #handle(client: ClientConnection, message: ClientRequest, transactionId: string): boolean {
    if (this.#rejected.has(client)) return true;
    const bytes = estimateRequestBytes(message);
    const number = this.#options.luids.nextNumber("client-request");
    const { access, isKeyValueStore } = this.#options;
    if (message.type === "HelloRequest") this.#handleHello(client, message, transactionId);
    if (message.type === "ForwardRequest") this.#identifyForwarded(client, message);
    const isRelayed = message.type === "ForwardRequest" && message.node !== this.#options.forwarding.node;
    if (!this.#admit(client, isRelayed ? 2 : 1)) return true;
    const memory = this.requestMemory.share(client.holder);
    client.startRequest();
    const rejection = client.rejection ?? this.#verifyCluster(client, message) ??
      access.authorize(client.identity, message, isKeyValueStore) ?? this.checkOverdraft(memory, bytes);
    if (rejection !== undefined) {
      const response = "type" in rejection ? rejection : accessDenied(rejection, client.stream);
      if (response.type === "ErrorResponse") {
        this.rejections.add(response.code);
        this.#options.audit?.onRejected(client, message, response);
      }
      this.#send(client, transactionId, [response]);
      return client.canRead;
    }
    if (isRelayed) return this.#forward(client, message.node, transactionId);
    if (message.type === "UnsubscribeRequest") client.unsubscribe(message.subscription);
    const requester = new ClientRequester(client, transactionId, bytes, number);
    requester.auditResponse = this.#options.audit?.onAccepted(client, message);
    if (message.type === "GetRequest" || message.type === "QueryRequest") this.#reserveForRead(requester);
    memory.adjust(bytes);
    this.#options.request(requester, message);
    return memory.hasCapacity && client.canRead;
  }

  /** Applies the token's connection limits. Returns false if the connection was rejected. */
  #admit(client: ClientConnection, socketCount: number): boolean {
    const { identity } = client;
    if (identity === undefined || identity === client.admittedAs) return true;
    client.admittedAs = identity;
    const detail = this.#table.admit(client, identity, client.stream.isInProcess ? 0 : socketCount);
    if (detail !== undefined) this.#table.evict(client, detail);
    return detail === undefined;
  }

  /**
   * Only the first frame can assert an identity. On a forwarded connection the later ones come from the client,
   * although they arrive under the forwarding node's certificate.
   */
  #identifyForwarded(client: ClientConnection, request: ClientRequestOf<"ForwardRequest">): void {
    if (client.requestCount > 1 || client.stream.isInProcess === true) return;
    const { token, clientHost, certificateName } = request;
    if (clientHost !== undefined) {
      const isPeer = isAuthenticatedPeer(client.stream, this.#options.trust);
      client.forwardedFor = isPeer ? clientHost : client.stream.remoteHost;
      if (isPeer) client.credentials = { certificateName };
    }
    if (token !== undefined) client.credentials = { token };
    client.identity = this.#options.access.identify(client.credentials);
  }

  /** Hands the connection to a relay. Returns false if reading must pause. */
  #forward(client: ClientConnection, node: number, transactionId: string): boolean {
    const { trust, access, forwarding: { platform, addressOf } } = this.#options;
    const reject = (problem: string) => {
      this.#send(client, transactionId, [cannotForward(node, problem)]);
      return client.canRead;
    };
    if (client.forwardedFor !== undefined) {
      return reject("the connection was already forwarded to another node; check for swapped addresses");
    }
    if (client.requestCount > 1) return reject("ForwardRequest must be the first request on a connection");
    if (client.stream.isInProcess === true) return reject("an in-process client must connect directly");
    const address = addressOf(node);
    if (address === undefined) return reject("it is not a member");
    // Without authentication, a certificate's name is unchecked and may exceed the field's limit.
    const credentials = access.isOpen ? {} : client.credentials;
    const clientHost = client.stream.remoteHost || "unknown";
    const request = { type: "ForwardRequest", node, clientHost, ...credentials } as const;
    const { budget } = this.#readResources;
    client.relay = new Relay(client, { platform, trust, budget, address, request, transactionId });
    return false;
  }

  checkOverdraft(memory: Share, bytes: number): ClientResponse | undefined {
    return bytes > SMALL_REQUEST_BYTES && memory.isOverdrawn ? busy(this.#logLimit(memory)) : undefined;
  }

  /**
   * Reserves memory for a read's response and throttles incoming reads to what one iteration can serve.
   * Thousands of queued reads would survive young-generation GC and cause 10 ms pauses.
   */
  #reserveForRead(requester: ClientRequester): void {
    requester.reservedBytes = READ_RESERVATION_BYTES;
    this.#writeResources.unsent.share(requester.holder).adjust(READ_RESERVATION_BYTES);
    this.#readResources.budget.spend(
      this.#lastReadBytes * READ_BYTES_PER_ITERATION / RESPONSE_BYTES_PER_ITERATION,
    );
  }

  /** Checks the cluster that the client expects and authenticates its token. */
  #handleHello(
    client: ClientConnection,
    hello: ClientRequestOf<"HelloRequest">,
    transactionId: string,
  ): void {
    client.keepAliveId = hello.levels?.includes(KEEP_ALIVE_FEATURE) ? transactionId : undefined;
    const own = this.#options.cluster();
    client.rejection = rejectIfPlaintext(client.stream, this.#options.trust) ??
      checkExpectedCluster(hello, own);
    const { token, clusterId, clusterUid } = hello;
    client.unverifiedCluster = clusterUid !== "" && own.clusterUid === ""
      ? { clusterId, clusterUid }
      : undefined;
    if (token === undefined) return;
    client.credentials = { token };
    client.identity = this.#options.access.identify(client.credentials);
  }

  /**
   * Completes a deferred cluster check. A node with an empty disk can join any cluster while a client is
   * connected.
   */
  #verifyCluster(client: ClientConnection, message: ClientRequest): ClientResponse | undefined {
    if (client.unverifiedCluster === undefined) return undefined;
    const own = this.#options.cluster();
    if (own.clusterUid === "") return rejectUntilUidKnown(message);
    client.rejection = checkExpectedCluster(client.unverifiedCluster, own);
    client.unverifiedCluster = undefined;
    return client.rejection;
  }

  /** Closes the connections, and thus the watches, of clients whose permissions were revoked or changed. */
  #closeOnAccessChange(): void {
    const { access, warnings } = this.#options;
    for (const client of [...this.#table]) {
      // Clients authenticate once per connection, so one whose token was just added must reconnect.
      const gained = client.identity === undefined ? access.identify(client.credentials) : undefined;
      const changed = gained ?? [...client.identities].find((identity) => !access.isCurrent(identity));
      if (changed === undefined) continue;
      warnings.warn(
        "client access",
        `${client.luid}: closed, permissions changed for ${changed.name}`,
      );
      client.close();
    }
  }

  /** Calls `run` when both the request pool and the connection can take another request. */
  #whenCanRead(client: ClientConnection, run: () => void): void {
    const memory = this.requestMemory.share(client.holder);
    if (memory.hasCapacity) return client.whenCanRead(run);
    memory.whenAvailable(() => this.#options.timers.soon(() => this.#whenCanRead(client, run)));
  }

  #reject(client: ClientConnection, transactionId: string, rejection: ClientResponse): void {
    client.startRequest();
    this.#send(client, transactionId, [rejection]);
  }
}

/** Estimates the memory held by a pending request. */
export function estimateRequestBytes(request: ClientRequest): number {
  if (request.type === "PutManyRequest") {
    return REQUEST_OVERHEAD_BYTES * request.entries.length + countPutBytes(request);
  }
  if (request.type === "SubmitRequest") return REQUEST_OVERHEAD_BYTES + request.command.length;
  if ("query" in request) return REQUEST_OVERHEAD_BYTES + request.query.length;
  const keyBytes = "key" in request ? request.key.length : 0;
  const valueBytes = "value" in request ? request.value.length : 0;
  return REQUEST_OVERHEAD_BYTES + keyBytes + valueBytes;
}
