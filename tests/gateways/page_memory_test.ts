/** What visitors of the page can make a node hold. */
import { assertEquals } from "@std/assert";
import { type ClientPlatform, runtimePlatform } from "../../src/client/mod.ts";
import { pageOf } from "../../src/gateways/page/mod.ts";
import { testOnLoopback } from "../node/loopback.ts";
import { exchangeWith } from "./door.ts";
import { HttpNode } from "./http_node.ts";

const HOST = "127.0.0.1";

/** The page of a node, with a way to it that the test can see. */
function pageAt(node: HttpNode, platform: ClientPlatform) {
  const page = pageOf({ node: 1, address: { host: HOST, port: node.clientPort } }, platform);
  return async (path: string) => {
    const visit = { request: new Request(`http://${HOST}${path}`), path, peerHost: HOST };
    return await page.routes.find((route) => route.path === path)?.answer(visit, exchangeWith(HOST));
  };
}

testOnLoopback("a crowd gets few clients, and the page serves again when it has gone", async () => {
  await using node = await HttpNode.start();
  const visit = pageAt(node, runtimePlatform());
  const crowd = await Promise.all(Array.from({ length: 20 }, () => visit("/page/databases")));
  assertEquals(crowd.map((answer) => answer?.status), [...Array(16).fill(200), ...Array(4).fill(503)]);
  assertEquals((await visit("/page/databases"))?.status, 200);
});
