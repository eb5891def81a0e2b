/**
 * The page of a node: the cluster as a picture that moves.
 *
 * The browser asks this node only, once a second while somebody looks, and this node asks the others. So a page that is
 * closed, hidden or cut off costs nothing, and there is nothing to end.
 *
 * @module
 */
import { bearerTokenIn } from "../../auth/mod.ts";
import { type ClientPlatform, nameOf, type RpcClient } from "../../client/mod.ts";
import type { ClusterAdviser, Target } from "../../diagnostics/mod.ts";
import { ClusterWatcher, type Picture } from "../../diagnostics/overview/mod.ts";
import type { AnswerCounter } from "../exchange.ts";
import { limitConcurrency, type Route, sentence, type Visit } from "../route.ts";
import { type Asset, ASSETS, PAGE } from "./assets.ts";
import { storeRoutes } from "./store_routes.ts";
import { BadQuestion, clientFor, type Identify, routeFor, TIMEOUT_MS, type Way } from "./user_client.ts";

/** However many visitors look, the nodes are asked once in this time. */
const MAX_AGE_MS = 500;
const IDLE_MS = 10_000;
const MAX_WATCHERS = 16;

const MAX_BYTES = 4_096;

/** Nothing comes from elsewhere, nothing goes there, and nobody can put the page into a frame. */
const HEADERS = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "x-content-type-options": "nosniff",
  "referrer-policy": "no-referrer",
  "cache-control": "no-cache",
};

/** Actions have a limit of their own, so that those who only read cannot keep an admin out. */
const MAX_ACTIONS = 4;
/** Visitors share a picture, and wait for it for a moment only. So a whole class can look. */
const MAX_LOOKS = 256;

export interface Page {
  readonly routes: readonly Route[];
  close(): void;
}

/**
 * @param self the node that has the page
 * @param store undefined on a node whose state machine has no keys to show
 */
export function pageOf(
  self: Target,
  platform: ClientPlatform,
  store?: { readonly counter: AnswerCounter; readonly identify: Identify },
  advise?: ClusterAdviser,
): Page {
  const watchers = new Watchers(self, platform, advise);
  const way = { self: self.address, platform };
  const routes: Route[] = [
    { path: "/", method: "GET", accepts: "text/html", audience: "anybody", answer: () => fileOf(PAGE) },
    ...limitConcurrency(MAX_LOOKS, [{
      path: "/page/picture",
      method: "GET",
      audience: "read",
      async answer({ request }) {
        const token = bearerTokenIn(request.headers.get("authorization"));
        return Response.json(await watchers.look(token), { headers: { "cache-control": "no-store" } });
      },
    }]),
    // The page asks this to know whether to offer the actions of an admin.
    {
      path: "/page/admin",
      method: "GET",
      audience: "admin",
      answer: () => new Response(null, { status: 204 }),
    },
    ...storeRoutes({ ...way, counter: store?.counter }, store?.identify),
    ...limitConcurrency(MAX_ACTIONS, actionRoutes(way)),
    {
      path: "/page/*",
      method: "GET",
      audience: "anybody",
      answer({ path }) {
        const asset = ASSETS.get(path.slice("/page/".length));
        return asset === undefined ? sentence(404, "the page has no such file") : fileOf(asset);
      },
    },
  ];
  return { routes, close: () => watchers.close() };
}

function fileOf({ type, text }: Asset): Response {
  return new Response(text, { headers: { ...HEADERS, "content-type": type } });
}

type Wish = Readonly<Record<string, unknown>>;

/** What an admin can do from the page. */
function actionRoutes(way: Way): readonly Route[] {
  const action = (name: string, act: (client: RpcClient, wish: Wish, visit: Visit) => Promise<string>) =>
    routeFor(way, { path: `/page/${name}`, method: "POST", audience: "admin" }, async (client, visit) => {
      return { done: await act(client, await wishOf(visit, way), visit) };
    });
  return [
    action("transfer", async (client, wish) => {
      const { leader } = await client.transfer(numberIn(wish, "node"));
      return `Node ${leader} leads now`;
    }),
    action("snapshot", async (client, wish, visit) => {
      const node = numberIn(wish, "node");
      const member = (await client.members()).members.find(({ id }) => id === node);
      if (member === undefined) throw new BadQuestion(`node ${node} is no member`);
      const server = { host: member.host, port: member.clientPort };
      using there = clientFor(visit, way, nameOf(server) === nameOf(way.self) ? way.self : server);
      const { index } = await there.snapshot();
      return `Node ${node} has a snapshot up to entry ${index}`;
    }),
    action("register", async (client, wish) => {
      const node = numberIn(wish, "node");
      const [peerPort, clientPort] = [numberIn(wish, "peerPort"), numberIn(wish, "clientPort")];
      await client.register(node, { host: textIn(wish, "host"), peerPort, clientPort });
      return `Node ${node} is a member; now start it`;
    }),
    action("deregister", async (client, wish) => {
      const node = numberIn(wish, "node");
      await client.deregister(node);
      return `Node ${node} is no member any more`;
    }),
  ];
}

async function wishOf({ request }: Visit, { platform }: Way): Promise<Wish> {
  const length = Number(request.headers.get("content-length") ?? Infinity);
  if (!(length <= MAX_BYTES)) throw new BadQuestion(`a wish has at most ${MAX_BYTES} bytes`);
  // Few actions run at once. Whoever holds back a body would keep out all others, also after losing the token.
  const late = Promise.withResolvers<undefined>();
  const cancel = platform.after(TIMEOUT_MS, () => late.resolve(undefined));
  const wish = await Promise.race([request.json().catch(() => undefined), late.promise]).finally(cancel);
  if (typeof wish === "object" && wish !== null) return wish;
  throw new BadQuestion(`a wish is an object of JSON, and comes within ${TIMEOUT_MS / 1_000} s`);
}

function numberIn(wish: Wish, name: string): number {
  const value = wish[name];
  if (typeof value === "number" && Number.isSafeInteger(value) && value >= 0) return value;
  throw new BadQuestion(`${name} is ${JSON.stringify(value)}; give a whole number`);
}

function textIn(wish: Wish, name: string): string {
  const value = wish[name];
  if (typeof value === "string") return value;
  throw new BadQuestion(`${name} is ${JSON.stringify(value)}; give a text`);
}

interface Entry {
  readonly watcher: ClusterWatcher;
  cancelEnd: () => void;
}

/**
 * Looks at the cluster for those who have the page open. They see with their own tokens, so each token has a watcher; it
 * ends when nobody has asked it for a while.
 */
class Watchers {
  readonly #self: Target;
  readonly #platform: ClientPlatform;
  readonly #advise: ClusterAdviser | undefined;
  /** By token; the watchers that were asked last come last. */
  readonly #entries = new Map<string, Entry>();

  /** @param self the node that has the page */
  constructor(self: Target, platform: ClientPlatform, advise?: ClusterAdviser) {
    this.#self = self;
    this.#platform = platform;
    this.#advise = advise;
  }

  look(token = ""): Promise<Picture> {
    const entry = this.#entries.get(token) ?? { watcher: this.#begin(token), cancelEnd: () => {} };
    entry.cancelEnd();
    entry.cancelEnd = this.#platform.after(IDLE_MS, () => this.#end(token));
    this.#entries.delete(token);
    this.#entries.set(token, entry);
    for (const oldest of this.#entries.keys()) if (this.#entries.size > MAX_WATCHERS) this.#end(oldest);
    return entry.watcher.look(MAX_AGE_MS);
  }

  close(): void {
    for (const token of this.#entries.keys()) this.#end(token);
  }

  #begin(token: string): ClusterWatcher {
    return new ClusterWatcher({
      targets: [this.#self],
      platform: this.#platform,
      insecure: true, // the node's configuration decides whether traffic between members uses TLS
      wallNow: Date.now,
      advise: this.#advise,
      ...(token === "" ? {} : { token }),
    });
  }

  #end(token: string): void {
    const entry = this.#entries.get(token);
    entry?.cancelEnd();
    entry?.watcher.close();
    this.#entries.delete(token);
  }
}
