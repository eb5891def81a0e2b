/**
 * KV Connect, the protocol of `Deno.openKv("http://…")` and of npm's `@deno/kv`: a request in, a response out.
 *
 * Clients repeat every request that gets a 5xx status, for ever, and the protocol does not mark a repeated write. So
 * the gateway answers 5xx only if nothing was done and nothing will be, and it finds the leader by itself.
 *
 * @module
 */
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";
import { bearerTokenIn } from "../../auth/mod.ts";
import type { Limits } from "../../config/mod.ts";
import { type MemoryShares, Semaphore } from "../../node/mod.ts";
import type { ShareReport } from "../../observability/metrics/mod.ts";
import { isFromProxy } from "../authenticator.ts";
import { BodyReader, type CountMore, REQUEST_BYTES } from "../limits/bodies.ts";
import { FrameRoom } from "../limits/frame_budget.ts";
import { OwedAnswer, OwedAnswers } from "../limits/pending_responses.ts";
import { Writers } from "../limits/writers.ts";
import type { AnswerCounter, Exchange } from "../exchange.ts";
import type { DatabaseMetrics } from "../admin/metrics.ts";
import { type Databases, pathOf } from "../router.ts";
import { Refusal } from "../http_error.ts";
import { metadataFor } from "./metadata.ts";
import { type Visitor, Visitors, type VisitorsOptions } from "./principals.ts";
import { answerRead } from "./reads.ts";
import { badRequest, refusalOf } from "./rejections.ts";
import { answerWrite } from "./writes.ts";

const NAME = "[A-Za-z0-9._-]{1,64}";
const ROUTE = new RegExp(`^(?:/|/db/(${NAME}))$`);
const DATA_ROUTE = new RegExp(`^(?:/db/(${NAME}))?/kv/(snapshot_read|atomic_write|watch)$`);

const DATA_VERSIONS = ["2", "3"];
/**
 * A longer answer to a read leaves as a stream, so that it can be counted until it has gone. A stream makes a short get a
 * quarter dearer, and Deno itself keeps almost this much for each answer that is not taken.
 */
const SHORT_ANSWER_BYTES = 16 * 1024;
/**
 * What a watch takes, even of a key without a value. Three quarters of it are in Deno's server
 * (docs/internals/design/http.md).
 */
const WATCH_BYTES = 64 * 1024;
/** The room for watches, in shares. One share would hold only 512 of them. */
const WATCH_SHARES = 8;
/** A token may have so many watches in any case. */
const OWN_WATCHES = 64;
/**
 * Reads may have this part of the share for requests, and one on each connection. Those with long answers wait for
 * seconds, so clients that never read would else leave no room for a write.
 */
const READS_PART = 1 / 2;
const MESSAGE_HEADERS = { "content-type": "application/x-protobuf" };
const WATCH_HEADERS = { "content-type": "application/octet-stream" };

export interface KvConnectOptions extends VisitorsOptions {
  /** A UUID that is the same on every node of a cluster, for its whole life. */
  readonly databaseId: string;
  readonly shares: Pick<MemoryShares, "httpRequestBytes" | "httpAnswerBytes">;
  readonly limits: Pick<Limits, "frameTimeoutMs" | "idleTimeoutMs">;
  readonly metrics?: DatabaseMetrics;
  /** Hears of each request for which there was no room. Deno's client asks again for ever, so no call fails. */
  readonly onOverload?: (why: string) => void;
}

export class KvConnectGateway implements Databases, AnswerCounter {
  readonly #options: KvConnectOptions;
  readonly #visitors: Visitors;
  readonly #bodies: BodyReader;
  readonly #writers: Writers;
  readonly #answers: OwedAnswers;
  readonly #reads: Semaphore;
  readonly #watches: Semaphore;
  readonly #frames: FrameRoom;
  /** Kept because most requests have the same path as the one before. */
  #lastPath = "";
  #lastRoute: Route | undefined;

  constructor(options: KvConnectOptions) {
    const { clock, shares, limits } = options;
    this.#options = options;
    this.#bodies = new BodyReader(clock, shares.httpRequestBytes);
    this.#writers = new Writers(clock, limits.idleTimeoutMs);
    this.#answers = new OwedAnswers(clock, shares.httpAnswerBytes, limits, this.#writers);
    this.#reads = new Semaphore(READS_PART * shares.httpRequestBytes / REQUEST_BYTES, {
      reservePerHolder: 1,
    });
    this.#watches = new Semaphore(WATCH_SHARES * shares.httpAnswerBytes / WATCH_BYTES, {
      reservePerHolder: OWN_WATCHES,
    });
    this.#frames = new FrameRoom({
      limitBytes: shares.httpAnswerBytes,
      clock,
      frameTimeoutMs: limits.frameTimeoutMs,
      mayClose: (line) => this.#writers.mayClose(line),
    });
    this.#visitors = new Visitors(options, {
      answers: this.#answers,
      frames: this.#frames,
      places: this.#watches,
      writers: this.#writers,
    });
  }

  /** The memory that clients make this gateway hold. */
  get memory(): readonly ShareReport[] {
    const { httpRequestBytes, httpAnswerBytes } = this.#options.shares;
    return [
      { share: "http_requests", bytes: this.#bodies.bytes, limitBytes: httpRequestBytes },
      { share: "http_responses", bytes: this.#answers.bytes, limitBytes: httpAnswerBytes },
      {
        share: "http_watches",
        bytes: this.#watches.used * WATCH_BYTES,
        limitBytes: this.#watches.capacity * WATCH_BYTES,
      },
      { share: "http_frames", bytes: this.#frames.bytes, limitBytes: this.#frames.limitBytes },
    ];
  }

  hasPath(path: string): boolean {
    return this.#routeOf(path) !== undefined;
  }

  async answer(request: Request, exchange: Exchange): Promise<Response> {
    const beganMs = performance.now();
    let response: Response;
    try {
      response = await this.#answer(request, exchange);
    } catch (error) {
      const { code, status, message, headers } = refusalOf(error);
      if (code === "overloaded") this.#options.onOverload?.(message);
      response = new Response(message, { status, headers });
    }
    this.#options.metrics?.note(performance.now() - beganMs, response.status);
    return response;
  }

  async countedAnswer(
    { line, whenSent }: Exchange,
    headers: HeadersInit,
    make: (isAgain: boolean) => Promise<Uint8Array<ArrayBuffer>>,
  ): Promise<Response> {
    const answer = await this.#answers.make(line, SHORT_ANSWER_BYTES, make);
    if (!(answer instanceof OwedAnswer)) return new Response(answer, { headers });
    void whenSent().then(answer.settle);
    return new Response(answer.stream(), { headers });
  }

  /** Ends all watches in the normal way, and accepts no more. */
  close(): void {
    this.#visitors.close();
    this.#bodies.close();
    this.#answers.close();
    this.#frames.close();
  }

  /** Ends the requests that are still under way. */
  giveUp(): void {
    this.#visitors.giveUp();
  }

  #answer(request: Request, exchange: Exchange): Promise<Response> {
    const path = pathOf(request.url);
    const route = this.#routeOf(path);
    if (route === undefined) {
      throw new Refusal("noSuchPath", 'there is nothing here; a database is at "/" or at "/db/NAME"');
    }
    if (request.method !== "POST") {
      throw new Refusal(
        "badMethod",
        "this is a database of drafty: open it with Deno.openKv and this address",
        {
          allow: "POST",
        },
      );
    }
    const visitor = this.#visitors.visitorOf(request, exchange.peerHost);
    if (route.call !== "metadata") this.#checkDatabase(request.headers);
    return this.#bodies.withBody(
      request,
      (body, countMore) => this.#answerCall(route, visitor, request, body, countMore, exchange),
    );
  }

  async #answerCall(
    { call, space }: Route,
    { identity, store, watches }: Visitor,
    request: Request,
    body: Uint8Array,
    countMore: CountMore,
    exchange: Exchange,
  ): Promise<Response> {
    const { line } = exchange;
    exchange.bodyCame?.();
    switch (call) {
      case "metadata": {
        const { databaseId, clock } = this.#options;
        const endpoint = endpointFrom(pathOf(request.url));
        return Response.json(metadataFor(body, { databaseId, endpoint, token: ownTokenIn(request), clock }));
      }
      case "snapshot_read":
        return await this.#answerToRead(
          exchange,
          (isAgain) => answerRead(store, identity, space, body, isAgain),
        );
      case "atomic_write": {
        const answer = await this.#writers.whileWriting(
          line,
          () => answerWrite(store, space, body, countMore),
        );
        return new Response(answer, { headers: MESSAGE_HEADERS });
      }
      case "watch": {
        const stream = await watches.open(space, body, exchange, isFromProxy(request.headers));
        return new Response(stream, { headers: WATCH_HEADERS });
      }
    }
  }

  #answerToRead(
    exchange: Exchange,
    make: (isAgain: boolean) => Promise<Uint8Array<ArrayBuffer>>,
  ): Promise<Response> {
    const giveBack = this.#reads.tryAcquire(1, exchange.line);
    if (giveBack === undefined) {
      throw new Refusal(
        "overloaded",
        `more than ${this.#reads.capacity} reads wait at this node (limits.memory_bytes)`,
      );
    }
    const answer = this.countedAnswer(exchange, MESSAGE_HEADERS, make);
    answer.then(giveBack, giveBack);
    return answer;
  }

  #routeOf(path: string): Route | undefined {
    if (path !== this.#lastPath) {
      this.#lastPath = path;
      this.#lastRoute = routeOf(path);
    }
    return this.#lastRoute;
  }

  #checkDatabase(headers: Headers): void {
    const version = headers.get("x-denokv-version") ?? "";
    if (!DATA_VERSIONS.includes(version)) {
      throw badRequest(`x-denokv-version is ${JSON.stringify(version.slice(0, 20))}; give 2 or 3`);
    }
    // This answer makes Deno fetch the metadata again and then retry once.
    if (headers.get("x-denokv-database-id") !== this.#options.databaseId) {
      throw new Refusal(
        "unauthenticated",
        "x-denokv-database-id is not that of this cluster; open the database again",
      );
    }
  }
}

/** Where any token will do, each client keeps its own: it may be that of another cluster, and is nobody else's business. */
function ownTokenIn({ headers }: Request): string {
  return bearerTokenIn(headers.get("authorization")) ?? "";
}

/** The purpose of a request. */
interface Route {
  readonly space: string;
  readonly call: "metadata" | "snapshot_read" | "atomic_write" | "watch";
}

// The URLs of databases: `/` is the default one, and `/db/NAME` any other. Clients send their requests to `kv/…` beside
// that URL.

/** The route of a URL's path; undefined if there is none. */
function routeOf(path: string): Route | undefined {
  const data = DATA_ROUTE.exec(path);
  if (data !== null) return { space: data[1] ?? DEFAULT_DATABASE, call: data[2] as Route["call"] };
  const database = ROUTE.exec(path);
  return database === null ? undefined : { space: database[1] ?? DEFAULT_DATABASE, call: "metadata" };
}

/**
 * The URL for the requests to a database, relative to the URL that the client asked for. So it also works behind a
 * proxy that adds a prefix.
 */
function endpointFrom(path: string): string {
  return path === "/" ? "./kv" : `./${path.slice(path.lastIndexOf("/") + 1)}/kv`;
}
