/**
 * Routes of the web dashboard.
 *
 * The browser polls this node once a second while the tab is visible, and this node queries the others. A
 * closed, hidden or disconnected tab therefore costs nothing and needs no cleanup.
 *
 * @module
 */
import { parseBearerToken } from "../../auth/mod.ts";
import { type ClientPlatform, formatServerAddress, type RpcClient } from "../../client/mod.ts";
import type { ClusterAdviser, Target } from "../../diagnostics/mod.ts";
import { ClusterWatcher, type Overview } from "../../diagnostics/overview/mod.ts";
import { serveFile } from "../../web/mod.ts";
import type { ResponseLimiter } from "../exchange.ts";
import { limitConcurrency, type RequestContext, type Route } from "../route.ts";
import { ASSETS } from "./assets.ts";
import { storeRoutes } from "./store_routes.ts";
import {
  type ApiOptions,
  BadInputError,
  createApiRoute,
  createUserClient,
  type Identify,
  TIMEOUT_MS,
} from "./user_client.ts";

/** How long an overview is cached and shared between viewers. */
const MAX_AGE_MS = 500;
const IDLE_MS = 10_000;
const MAX_WATCHERS = 16;

const MAX_BODY_BYTES = 4_096;

/** Actions have their own concurrency limit so that readers cannot lock out an admin. */
const MAX_ACTIONS = 4;
/** Overview requests are brief and share their result, so the limit can accommodate a whole classroom. */
const MAX_OVERVIEW_REQUESTS = 256;

export interface Dashboard {
  readonly routes: readonly Route[];
  close(): void;
}

/**
 * @param self the local node
 * @param store undefined for custom state machines
 */
export function createDashboard(
  self: Target,
  platform: ClientPlatform,
  store?: { readonly limiter: ResponseLimiter; readonly identify: Identify },
  advise?: ClusterAdviser,
): Dashboard {
  const watchers = new Watchers(self, platform, advise);
  const options = { self: self.address, platform };
  const routes: Route[] = [
    {
      path: "/",
      method: "GET",
      accepts: "text/html",
      role: "none",
      handle: () => serveFile(ASSETS, "index.html"),
    },
    ...limitConcurrency(MAX_OVERVIEW_REQUESTS, [{
      path: "/dashboard/overview",
      method: "GET",
      role: "read",
      async handle({ request }) {
        const token = parseBearerToken(request.headers.get("authorization"));
        return Response.json(await watchers.overview(token), { headers: { "cache-control": "no-store" } });
      },
    }]),
    // Lets the dashboard decide whether to show admin actions.
    {
      path: "/dashboard/admin",
      method: "GET",
      role: "admin",
      handle: () => new Response(null, { status: 204 }),
    },
    ...storeRoutes({ ...options, limiter: store?.limiter }, store?.identify),
    ...limitConcurrency(MAX_ACTIONS, actionRoutes(options)),
    {
      path: "/dashboard/*",
      method: "GET",
      role: "none",
      handle: ({ path }) => serveFile(ASSETS, path.slice("/dashboard/".length)),
    },
  ];
  return { routes, close: () => watchers.close() };
}

type ActionBody = Readonly<Record<string, unknown>>;

function actionRoutes(options: ApiOptions): readonly Route[] {
  const action = (
    name: string,
    act: (client: RpcClient, body: ActionBody, context: RequestContext) => Promise<string>,
  ) =>
    createApiRoute(
      options,
      { path: `/dashboard/${name}`, method: "POST", role: "admin" },
      async (client, context) => {
        return { done: await act(client, await readActionBody(context, options), context) };
      },
    );
  return [
    action("transfer", async (client, body) => {
      const { leader } = await client.transfer(requireInteger(body, "node"));
      return `Node ${leader} is now the leader`;
    }),
    action("snapshot", async (client, body, context) => {
      const node = requireInteger(body, "node");
      const member = (await client.members()).members.find(({ id }) => id === node);
      if (member === undefined) throw new BadInputError(`node ${node} is not a member`);
      const server = { host: member.host, port: member.clientPort };
      using target = createUserClient(
        context,
        options,
        formatServerAddress(server) === formatServerAddress(options.self) ? options.self : server,
      );
      const { index } = await target.snapshot();
      return `Node ${node} has a snapshot up to entry ${index}`;
    }),
    action("register", async (client, body) => {
      const node = requireInteger(body, "node");
      const [peerPort, clientPort] = [requireInteger(body, "peerPort"), requireInteger(body, "clientPort")];
      await client.register(node, { host: requireString(body, "host"), peerPort, clientPort });
      return `Node ${node} was added; start it now`;
    }),
    action("deregister", async (client, body) => {
      const node = requireInteger(body, "node");
      await client.deregister(node);
      return `Node ${node} was removed`;
    }),
  ];
}

async function readActionBody({ request }: RequestContext, { platform }: ApiOptions): Promise<ActionBody> {
  const length = Number(request.headers.get("content-length") ?? Infinity);
  if (!(length <= MAX_BODY_BYTES)) {
    throw new BadInputError(`request body must have a Content-Length of at most ${MAX_BODY_BYTES} bytes`);
  }
  // Without a timeout, a stalled body would hold one of the few action slots, even after its token is
  // revoked.
  const timeout = Promise.withResolvers<undefined>();
  const cancel = platform.after(TIMEOUT_MS, () => timeout.resolve(undefined));
  const body = await Promise.race([request.json().catch(() => undefined), timeout.promise]).finally(cancel);
  if (typeof body === "object" && body !== null) return body;
  throw new BadInputError(`request body must be a JSON object and arrive within ${TIMEOUT_MS / 1_000} s`);
}

function requireInteger(body: ActionBody, name: string): number {
  const value = body[name];
  if (typeof value === "number" && Number.isSafeInteger(value) && value >= 0) return value;
  throw new BadInputError(`${name} must be a non-negative integer, got ${JSON.stringify(value)}`);
}

function requireString(body: ActionBody, name: string): string {
  const value = body[name];
  if (typeof value === "string") return value;
  throw new BadInputError(`${name} must be a string, got ${JSON.stringify(value)}`);
}

interface Entry {
  readonly watcher: ClusterWatcher;
  cancelIdleTimer: () => void;
}

/**
 * Keeps one cluster watcher per token, so that each user sees only what the token allows. Idle watchers are
 * closed.
 */
class Watchers {
  readonly #self: Target;
  readonly #platform: ClientPlatform;
  readonly #advise: ClusterAdviser | undefined;
  /** Keyed by token, least recently used first. */
  readonly #entries = new Map<string, Entry>();

  /** @param self the local node */
  constructor(self: Target, platform: ClientPlatform, advise?: ClusterAdviser) {
    this.#self = self;
    this.#platform = platform;
    this.#advise = advise;
  }

  overview(token = ""): Promise<Overview> {
    const entry = this.#entries.get(token) ?? { watcher: this.#create(token), cancelIdleTimer: () => {} };
    entry.cancelIdleTimer();
    entry.cancelIdleTimer = this.#platform.after(IDLE_MS, () => this.#evict(token));
    this.#entries.delete(token);
    this.#entries.set(token, entry);
    for (const oldest of this.#entries.keys()) if (this.#entries.size > MAX_WATCHERS) this.#evict(oldest);
    return entry.watcher.getOverview(MAX_AGE_MS);
  }

  close(): void {
    for (const token of this.#entries.keys()) this.#evict(token);
  }

  #create(token: string): ClusterWatcher {
    return new ClusterWatcher({
      targets: [this.#self],
      platform: this.#platform,
      insecure: true, // the node's configuration decides whether traffic between members uses TLS
      wallNow: Date.now,
      advise: this.#advise,
      ...(token === "" ? {} : { token }),
    });
  }

  #evict(token: string): void {
    const entry = this.#entries.get(token);
    entry?.cancelIdleTimer();
    entry?.watcher.close();
    this.#entries.delete(token);
  }
}
