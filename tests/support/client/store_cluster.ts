/**
 * The real key-value state machine behind fake servers, without Raft. The nodes share one state, so a client
 * can fail over to any of them.
 */
import {
  ByteWriter,
  type ClientRequest,
  type ClientRequestOf,
  type ClientResponse,
} from "../../../packraft/mod.ts";
import { hashBytes, PAUSE } from "../../../src/state_machine/mod.ts";
import { KeyValueRequests } from "../../../src/kv/key_value_requests.ts";
import { checkQuotaResult, enableQueueAssertions, KeyValueMachine } from "../../../src/kv/mod.ts";
import { FakeServer, type Reply } from "./fake_server.ts";

enableQueueAssertions();

export class StoreCluster implements AsyncDisposable {
  readonly machine = new KeyValueMachine();
  readonly nodes: FakeServer[] = [];
  /** Cluster time, advanced manually. */
  timeMs = 1_000_000;
  elapsedMs = 1_000;
  /** Starts at 1 because a leader commits a no-op before serving requests. */
  index = 1;
  subscriptionCount = 0;
  /**
   * Whether a response carries the messages of a claim. A node leaves them out when it is short of memory.
   */
  attachesClaim = () => true;
  /** Overrides the response unless it returns undefined. */
  intercept: ((request: ClientRequest) => Reply | undefined) | undefined;
  readonly #requests = new KeyValueRequests(this.machine);
  readonly #responses = new Map<string, ClientResponse>();

  constructor(nodeCount = 1) {
    for (let i = 0; i < nodeCount; i++) this.startNode();
  }

  get addresses(): string[] {
    return this.nodes.map(({ address }) => `${address.host}:${address.port}`);
  }

  startNode(): FakeServer {
    const node = new FakeServer((request) => this.intercept?.(request) ?? this.respond(request));
    this.nodes.push(node);
    return node;
  }

  /** Advances cluster time, which takes one log entry. */
  pass(ms: number): void {
    this.timeMs += ms;
    this.elapsedMs += ms;
    this.machine.advanceTime(this.#nextPosition());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()));
  }

  #nextPosition() {
    return { index: ++this.index, timeMs: this.timeMs, elapsedMs: this.elapsedMs };
  }

  respond(request: ClientRequest): Reply {
    const age = { appliedIndex: this.index, isAgeKnown: true, ageMs: 0 };
    switch (request.type) {
      case "PingRequest":
        return { type: "PingResponse", node: 1, role: "leader", leader: 1 };
      case "PutRequest":
      case "DeleteRequest":
        return this.#deduplicate(request);
      case "SubmitRequest":
        return this.#attachClaim(request.command, this.#deduplicate(request));
      case "GetRequest":
        // The value is a view, and the response may be sent after a later write.
        return [...this.#requests.serveRead(request, () => age)].map((response) =>
          "value" in response ? { ...response, value: response.value.slice() } : response
        )[0] as ClientResponse;
      case "QueryRequest":
        return {
          type: "QueryResponse",
          more: false,
          ...age,
          results: [...this.machine.query(request.query)].filter((result) => result !== PAUSE),
        };
      case "SubscribeRequest":
        return this.#openWatchStream(request.query);
      case "UnsubscribeRequest":
        return { type: "UnsubscribeResponse" };
      default:
        throw new Error(`unsupported request type ${request.type}`);
    }
  }

  async *#openWatchStream(query: Uint8Array): AsyncGenerator<ClientResponse> {
    let changed = () => {};
    const subscription = this.machine.subscribe(query, () => changed());
    this.subscriptionCount++;
    try {
      for (let done = false; !done;) {
        const events: Uint8Array[] = [];
        const wait = new Promise<void>((resolve) => changed = resolve);
        for (let event = subscription.next(); event !== undefined; event = subscription.next()) {
          if (event.length > 0) events.push(event); // an empty one only interrupts a long scan
        }
        done = subscription.done === true;
        yield { type: "SubscribeResponse", done, progressVersion: this.index, events };
        await wait;
      }
    } finally {
      subscription.close();
    }
  }

  #attachClaim(command: Uint8Array, response: ClientResponse): ClientResponse {
    if (response.type !== "SubmitResponse") return response;
    const views = this.#requests.createClaimReader(command)?.(response.index) ?? [];
    if (views.length === 0 || !this.attachesClaim()) return response;
    return { ...response, type: "ClaimResponse", messages: views.map((view) => view.slice()) };
  }

  #deduplicate(request: ClientRequestOf<"PutRequest" | "DeleteRequest" | "SubmitRequest">): ClientResponse {
    const name = `${request.clientId.toHex()} ${request.sequence}`;
    const known = this.#responses.get(name);
    if (known !== undefined) return known;
    const response = this.#write(request);
    this.#responses.set(name, response);
    return response;
  }

  #write(request: ClientRequestOf<"PutRequest" | "DeleteRequest" | "SubmitRequest">): ClientResponse {
    const writer = new ByteWriter();
    if (request.type === "SubmitRequest") writer.raw(request.command);
    else this.#requests.writeCommand(writer, request, 0);
    const command = writer.finish();
    const position = { ...this.#nextPosition(), digest: hashBytes(command) };
    const result = this.machine.apply(command, position);
    return checkQuotaResult(result) ??
      (request.type === "SubmitRequest"
        ? { type: "SubmitResponse", index: position.index, result }
        : this.#requests.createWriteResponse(request.type, position.index, result));
  }
}
