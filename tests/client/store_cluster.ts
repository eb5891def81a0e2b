/**
 * The key-value store behind client ports that tests command: the real state machine, without a log or an election. Nodes
 * share one state, so any of them can be ended, and another goes on.
 */
import {
  ByteWriter,
  type ClientRequest,
  type ClientRequestOf,
  type ClientResponse,
} from "../../packraft/mod.ts";
import { digestOf } from "../../src/state_machine/mod.ts";
import { KeyValueRequests } from "../../src/kv/key_value_requests.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { FakeServer, type Reply } from "./fake_server.ts";

export class StoreCluster implements AsyncDisposable {
  readonly machine = new KeyValueMachine();
  readonly nodes: FakeServer[] = [];
  /** What time leaders have logged; it passes when a test says so. */
  timeMs = 1_000_000;
  elapsedMs = 1_000;
  /** A leader's first entry does nothing, so no cluster that answers is at 0. */
  index = 1;
  subscriptionCount = 0;
  /** Asked before anything else: what it gives is the answer. */
  intercept: ((request: ClientRequest) => Reply | undefined) | undefined;
  readonly #requests = new KeyValueRequests(this.machine);
  readonly #answers = new Map<string, ClientResponse>();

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

  /** Lets time pass, in which leaders logged nothing else. */
  pass(ms: number): void {
    this.timeMs += ms;
    this.elapsedMs += ms;
    this.machine.passTime(this.#nextPlace());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()));
  }

  #nextPlace() {
    return { index: ++this.index, timeMs: this.timeMs, elapsedMs: this.elapsedMs };
  }

  respond(request: ClientRequest): Reply {
    const seen = { appliedIndex: this.index, isAgeKnown: true, ageMs: 0 };
    switch (request.type) {
      case "PingRequest":
        return { type: "PingResponse", node: 1, role: "leader", leader: 1 };
      case "PutRequest":
      case "DeleteRequest":
      case "SubmitRequest":
        return this.#once(request);
      case "QueryRequest":
        return {
          type: "QueryResponse",
          more: false,
          ...seen,
          answers: [...this.machine.query(request.question)],
        };
      case "SubscribeRequest":
        return this.#newsFor(request.question);
      case "UnsubscribeRequest":
        return { type: "UnsubscribeResponse" };
      default:
        throw new Error(`${request.type} is not served here`);
    }
  }

  async *#newsFor(question: Uint8Array): AsyncGenerator<ClientResponse> {
    let changed = () => {};
    const subscription = this.machine.subscribe(question, () => changed());
    this.subscriptionCount++;
    try {
      for (let isOver = false; !isOver;) {
        const news: Uint8Array[] = [];
        const wait = new Promise<void>((resolve) => changed = resolve);
        for (let piece = subscription.next(); piece !== undefined; piece = subscription.next()) {
          news.push(piece);
        }
        isOver = subscription.isOver === true;
        yield { type: "SubscribeResponse", isOver, toldUpTo: this.index, news };
        await wait;
      }
    } finally {
      subscription.end();
    }
  }

  #once(request: ClientRequestOf<"PutRequest" | "DeleteRequest" | "SubmitRequest">): ClientResponse {
    const name = `${request.clientId.toHex()} ${request.sequence}`;
    const known = this.#answers.get(name);
    if (known !== undefined) return known;
    const answer = this.#write(request);
    this.#answers.set(name, answer);
    return answer;
  }

  #write(request: ClientRequestOf<"PutRequest" | "DeleteRequest" | "SubmitRequest">): ClientResponse {
    const writer = new ByteWriter();
    if (request.type === "SubmitRequest") writer.raw(request.command);
    else this.#requests.writeCommand(writer, request, 0);
    const command = writer.finish();
    const place = { ...this.#nextPlace(), digest: digestOf(command) };
    const result = this.machine.apply(command, place);
    return request.type === "SubmitRequest"
      ? { type: "SubmitResponse", index: place.index, result }
      : this.#requests.responseTo(request.type, place.index, result);
  }
}
