/**
 * What an admin can do from the page.
 *
 * @module
 */
import { nameOf, type RpcClient } from "../../client/mod.ts";
import type { Route, Visit } from "../mod.ts";
import { BadQuestion, clientFor, routeFor, TIMEOUT_MS, type Way } from "./user_client.ts";

const MAX_BYTES = 4_096;

type Wish = Readonly<Record<string, unknown>>;

export function actionRoutes(way: Way): readonly Route[] {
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
