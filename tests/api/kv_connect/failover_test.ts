/** Which node the KV Connect metadata names, and for which clients. */
import { assertEquals } from "@std/assert";
import type { Member } from "../../../packraft/mod.ts";
import { type ClusterConfig, defaultClusterConfig } from "../../../src/config/mod.ts";
import { Failover } from "../../../src/api/kv_connect/mod.ts";
import { withHttpUrls } from "../../../src/api/http/members.ts";
import { sleep } from "../../support/waiting.ts";
import { ManualClock } from "../../support/manual_clock.ts";
import { TestRequest } from "../../support/api/test_request.ts";

const nodeUrl = (id: number) => `http://db${id}:9101`;

/** Node 2 of a cluster. */
function setUp(config: Partial<ClusterConfig> = {}, ids = [1, 2, 3]) {
  const clock = new ManualClock();
  const state = { ready: ids, probes: 0 };
  const failover = new Failover({
    config: { ...defaultClusterConfig(), ...config },
    node: 2,
    clock,
    getMembers: () => ids.map((id) => ({ id, httpUrl: nodeUrl(id) })),
    isReady(url) {
      state.probes++;
      return Promise.resolve(state.ready.map(nodeUrl).includes(url));
    },
  });
  const assign = ({ url = nodeUrl(2), headers = {}, connection = {} } = {}) =>
    failover.assign(
      new TestRequest(url, { headers: { "user-agent": "Deno/2.9.11", ...headers } }),
      connection,
    );
  return { clock, state, assign };
}

Deno.test("names the next ready member, or itself, always with a short expiry", async () => {
  const { clock, state, assign } = setUp();
  for (const [ready, httpUrl] of [[[1, 3], nodeUrl(3)], [[1], nodeUrl(1)], [[], undefined]] as const) {
    state.ready = [...ready];
    clock.advance(1_000);
    assertEquals(await assign(), { httpUrl, ttlMs: 12_000 });
  }
});

Deno.test("the setting, the address and the client decide whether failover applies", async () => {
  const cases = [
    [{}, ["auto", "always"]],
    [{ url: "http://alias:9101" }, ["always"]],
    [{ url: "http://db2:8080" }, ["always"]],
    [{ headers: { "x-forwarded-for": "10.0.0.9" } }, ["always"]],
    [{ headers: { "user-agent": "node" } }, []],
    [{ headers: { "accept-language": "*" } }, []],
  ] as const;
  for (const [request, expected] of cases) {
    const modes = [];
    for (const kvFailover of ["auto", "always", "never"] as const) {
      if (await setUp({ kvFailover }).assign(request)) modes.push(kvFailover);
    }
    assertEquals(modes, [...expected], JSON.stringify(request));
  }
  assertEquals(await setUp({}, [2]).assign(), undefined);
  assertEquals(await setUp({ tls: { ca: "ca.pem", optional: true } }).assign(), undefined);
});

Deno.test("clients share one probe, and a client that refreshes in a loop is throttled", async () => {
  const { clock, state, assign } = setUp();
  const connection = {};
  await Promise.all([assign(), assign({ connection })]);
  await assign({ connection });
  assertEquals(state.probes, 1);
  const third = assign({ connection });
  assertEquals(await Promise.race([third, sleep(0).then(() => "pending")]), "pending");
  clock.advance(500);
  assertEquals((await third)?.httpUrl, nodeUrl(3));
});

Deno.test("a member's URL comes from the membership, or else from the configuration", () => {
  const endpoints = [{ name: "http", port: 7000 }];
  const members = [
    { id: 1, host: "127.0.0.1", endpoints },
    { id: 2, host: "127.0.0.1" },
    { id: 3, host: "moved" },
    { id: 4, host: "::1", endpoints },
  ] as Member[];
  const config = defaultClusterConfig();
  assertEquals(withHttpUrls(members, config).map(({ httpUrl }) => httpUrl), [
    "http://127.0.0.1:7000",
    "http://127.0.0.1:9102",
    undefined,
    "http://[::1]:7000",
  ]);
  const tls = { ca: "ca.pem", optional: false };
  assertEquals(withHttpUrls(members, { ...config, tls })[0]?.httpUrl, "https://127.0.0.1:7000");
});
