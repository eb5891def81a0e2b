/**
 * KV Connect, the protocol of `Deno.openKv("http://…")` and of npm's `@deno/kv`: a request in, a response out.
 *
 * Clients repeat every request that gets a 5xx status, for ever, and the protocol does not mark a repeated write. So
 * the gateway answers 5xx only if nothing was done and nothing will be, and it finds the leader by itself.
 *
 * @module
 */
import { bearerTokenIn } from "../../access/mod.ts";
import { type DatabaseMetrics, type Databases, pathOf } from "../http/mod.ts";
import { BodyReader } from "./bodies.ts";
import { metadataFor } from "./metadata.ts";
import { answerRead } from "./reads.ts";
import { badRequest, Refusal, refusalOf } from "./refusals.ts";
import { endpointFrom, type Route, routeOf } from "./routes.ts";
import { Visitors, type VisitorsOptions } from "./visitors.ts";
import { answerWrite } from "./writes.ts";

const DATA_VERSIONS = ["2", "3"];
const MESSAGE_HEADERS = { "content-type": "application/x-protobuf" };
const WATCH_HEADERS = { "content-type": "application/octet-stream" };

export interface KvConnectOptions extends VisitorsOptions {
  /** A UUID that is the same on every node of a cluster, for its whole life. */
  readonly databaseId: string;
  /** The limit for all bodies that are being received together. */
  readonly bodyRoomBytes: number;
  readonly metrics?: DatabaseMetrics;
}

export class KvConnectGateway implements Databases {
  readonly #options: KvConnectOptions;
  readonly #visitors: Visitors;
  readonly #bodies: BodyReader;
  /** Kept because most requests have the same path as the one before. */
  #lastPath = "";
  #lastRoute: Route | undefined;

  constructor(options: KvConnectOptions) {
    this.#options = options;
    this.#visitors = new Visitors(options);
    this.#bodies = new BodyReader(options.clock, options.bodyRoomBytes);
  }

  hasPath(path: string): boolean {
    return this.#routeOf(path) !== undefined;
  }

  /** @param peerHost the IP address of the client */
  async answer(request: Request, peerHost: string): Promise<Response> {
    const beganMs = performance.now();
    let response: Response;
    try {
      response = await this.#answer(request, peerHost);
    } catch (error) {
      const { status, message, headers } = refusalOf(error);
      response = new Response(message, { status, headers });
    }
    this.#options.metrics?.note(performance.now() - beganMs, response.status);
    return response;
  }

  /** Ends all watches in the normal way, and accepts no more. */
  close(): void {
    this.#visitors.close();
    this.#bodies.close();
  }

  /** Ends the requests that are still under way. */
  giveUp(): void {
    this.#visitors.giveUp();
  }

  async #answer(request: Request, peerHost: string): Promise<Response> {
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
    const { store, watches } = this.#visitors.visitorOf(request, peerHost);
    if (route.call !== "metadata") this.#checkDatabase(request.headers);
    const body = await this.#bodies.read(request);
    const { databaseId, clock } = this.#options;
    switch (route.call) {
      case "metadata":
        return Response.json(
          metadataFor(body, { databaseId, endpoint: endpointFrom(path), token: ownTokenIn(request), clock }),
        );
      case "snapshot_read":
        return new Response(await answerRead(store, route.space, body), { headers: MESSAGE_HEADERS });
      case "atomic_write":
        return new Response(await answerWrite(store, route.space, body), { headers: MESSAGE_HEADERS });
      case "watch":
        return new Response(await watches.open(route.space, body), { headers: WATCH_HEADERS });
    }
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
