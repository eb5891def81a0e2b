/**
 * Requests sent to one node and retried only when the scenario asks. They are recorded in the history like
 * any other operation.
 *
 * @module
 */
import type { ClientRequest, ClientResponse, ReadMode } from "../../packraft/mod.ts";
import type { NodeId } from "../../src/raft/mod.ts";
import type { World } from "../world.ts";

/** The client id of the first single request. It is high enough not to collide with regular client ids. */
const FIRST_CLIENT = 1_000;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A sent request and its result so far. */
export class SingleRequest {
  readonly request: ClientRequest;
  readonly client: number;
  /**
   * The request's operation id in the client history. Undefined if the linearizability check does not model
   * the request.
   */
  readonly historyId: number | undefined;
  /** The latest response of any kind. */
  response: ClientResponse | "refused" | undefined;
  responseCount = 0;
  /** Whether the request has succeeded. Redirects and errors leave this false. */
  isDone = false;
  /** The value that a read returned. */
  value: string | undefined;

  constructor(request: ClientRequest, client: number, historyId: number | undefined) {
    this.request = request;
    this.client = client;
    this.historyId = historyId;
  }
}

export class SingleRequests {
  readonly #world: World;
  readonly #all: SingleRequest[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  get doneCount(): number {
    return this.#all.filter((request) => request.isDone).length;
  }

  get pendingCount(): number {
    return this.#all.length - this.doneCount;
  }

  /** Sends a put to `node`. Each write gets its own session, shared only with its retries. */
  put(key: string, value: string, node: NodeId): SingleRequest {
    const client = this.#nextClient();
    const historyId = this.#world.history.invoke({ client, key, kind: "put", input: value });
    return this.#start(
      { type: "PutRequest", ...sessionOf(client), key: encoder.encode(key), value: encoder.encode(value) },
      client,
      historyId,
      node,
    );
  }

  delete(key: string, node: NodeId): SingleRequest {
    const client = this.#nextClient();
    const historyId = this.#world.history.invoke({ client, key, kind: "delete" });
    return this.#start(
      { type: "DeleteRequest", ...sessionOf(client), key: encoder.encode(key) },
      client,
      historyId,
      node,
    );
  }

  get(key: string, node: NodeId, mode: ReadMode = "leader"): SingleRequest {
    const client = this.#nextClient();
    const historyId = this.#world.history.invoke({ client, key, kind: "get" });
    return this.#start({ type: "GetRequest", key: encoder.encode(key), mode }, client, historyId, node);
  }

  submit(command: Uint8Array, node: NodeId): SingleRequest {
    return this.call({ type: "SubmitRequest", ...sessionOf(this.#nextClient()), command }, node);
  }

  /** Sends a request that is not part of the history. */
  call(request: ClientRequest, node: NodeId): SingleRequest {
    return this.#start(request, this.#nextClient(), undefined, node);
  }

  /** Sends the same request, byte for byte, to `node`. */
  send(single: SingleRequest, node: NodeId): void {
    this.#world.send(single.client, node, single.request, (response) => {
      single.response = response;
      single.responseCount++;
      if (response === "refused" || single.isDone) return;
      if (single.historyId === undefined) {
        single.isDone = response.type !== "ErrorResponse" && response.type !== "RedirectResponse";
      } else if (response.type === "GetResponse") {
        single.value = response.found ? decoder.decode(response.value) : undefined;
        this.#finish(single, single.value);
      } else if (response.type === "PutResponse") {
        this.#finish(single, undefined);
      } else if (response.type === "DeleteResponse") {
        this.#finish(single, response.found);
      } else {
        this.#world.history.failedIds.add(single.historyId);
      }
    });
  }

  #start(request: ClientRequest, client: number, historyId: number | undefined, node: NodeId): SingleRequest {
    const single = new SingleRequest(request, client, historyId);
    this.#all.push(single);
    this.send(single, node);
    return single;
  }

  #finish(single: SingleRequest, output: string | boolean | undefined): void {
    single.isDone = true;
    if (single.historyId === undefined) return;
    const { history } = this.#world;
    const { request } = single;
    // Stale reads need not be linearizable; `ReadChecker` verifies their staleness bound instead.
    if (request.type === "GetRequest" && request.mode === "stale") history.drop(single.historyId);
    else history.complete(single.historyId, output);
  }

  #nextClient(): number {
    return FIRST_CLIENT + this.#all.length;
  }
}

function sessionOf(client: number): { clientId: Uint8Array; sequence: number; acknowledgedUpTo: number } {
  const clientId = new Uint8Array(16);
  new DataView(clientId.buffer).setUint32(0, client);
  return { clientId, sequence: 1, acknowledgedUpTo: 0 };
}
