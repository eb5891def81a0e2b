/** Tests where the client sends its token and how it handles authentication errors. */
import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { type ClientResponse, NO_METADATA } from "../../packraft/mod.ts";
import {
  ClientError,
  RequestError,
  RpcClient,
  type ServerAddress,
  tlsPlatform,
} from "../../src/client/mod.ts";
import { withConnect } from "../../src/client/transport/platform.ts";
import { runtimePlatform } from "../../src/client/transport/runtimes.ts";
import { member, report, voters } from "../support/observability/node_reports.ts";
import { errorResponse, FakeServer, type Handler, type Reply } from "../support/client/fake_server.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/token.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";

class Servers implements AsyncDisposable {
  readonly #all: FakeServer[] = [];

  serve(handler: Handler): FakeServer {
    const server = new FakeServer(handler);
    this.#all.push(server);
    return server;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of this.#all) await server.stop();
  }
}

function createClient(token: string, ...servers: FakeServer[]): RpcClient {
  return new RpcClient({ servers: servers.map(({ address }) => address), timeoutMs: 5_000, token });
}

const AGE = { appliedIndex: 1, isAgeKnown: true, ageMs: 0 } as const;
const NOT_FOUND: ClientResponse = {
  type: "GetResponse",
  ...NO_METADATA,
  found: false,
  value: new Uint8Array(),
  ...AGE,
};

function statusWithMembers(...addresses: ServerAddress[]): ClientResponse {
  const members = addresses.map(({ host, port }, at) => member(at + 1, { host, clientPort: port }));
  return report(1, { configuration: { ...voters(0), members } });
}

Deno.test({
  name: "the token is sent to configured servers and the members they report",
  ignore: !isAllowed,
  async fn() {
    await using all = new Servers();
    const leader = all.serve(() => NOT_FOUND);
    const follower = all.serve(({ type }) =>
      type === "StatusRequest" ? statusWithMembers(leader.address) : leader.redirectTo()
    );
    using client = createClient("secret", follower);
    await client.get("a");
    const tokens = [follower, leader].map(({ hellos }) => hellos.map(({ token }) => token));
    assertEquals(tokens, [["secret"], ["secret"]]);
  },
});

Deno.test({
  name: "the token is not sent to a redirect target that is not a member",
  ignore: !isAllowed,
  async fn() {
    await using all = new Servers();
    const nonMember = all.serve(() => NOT_FOUND);
    const follower = all.serve(({ type }) =>
      type === "StatusRequest" ? statusWithMembers() : nonMember.redirectTo()
    );
    const leader = all.serve(() => NOT_FOUND);
    using client = createClient("secret", follower, leader);
    await client.get("a");
    assertEquals(nonMember.connectionCount, 0);
  },
});

Deno.test({
  name: "authentication and authorization errors are not retried",
  ignore: !isAllowed,
  async fn() {
    await using all = new Servers();
    for (const code of ["unauthenticated", "forbidden"] as const) {
      const first = all.serve(() => errorResponse(code));
      const second = all.serve(() => NOT_FOUND);
      using client = createClient("secret", first, second);
      const error = await assertRejects(() => client.put("a", "b"), ClientError);
      assertEquals([error.code, error.mayHaveTakenEffect, second.requests.length], [code, false, 0]);
    }
  },
});

Deno.test("a malformed token is rejected without being echoed", () => {
  for (const token of ["", "with spaces", "ü", "x".repeat(513)]) {
    const { message } = assertThrows(
      () => new RpcClient({ servers: [{ host: "h", port: 1 }], token }),
      RequestError,
    );
    golden(`invalid-length-${token.length}`, message);
  }
});

Deno.test({
  name: "a redirect whose target cannot be confirmed as a member is retried",
  ignore: !isAllowed,
  async fn() {
    await using all = new Servers();
    const leader = all.serve(() => NOT_FOUND);
    const failures: Reply[] = [
      "close",
      errorResponse("shuttingDown"),
      errorResponse("busy"),
      statusWithMembers(),
    ];
    const follower = all.serve(({ type }) =>
      type === "StatusRequest" ? failures.shift() ?? statusWithMembers(leader.address) : leader.redirectTo()
    );
    using client = createClient("secret", follower);
    await client.get("a", { timeoutMs: 60_000 });
    assertEquals(failures, []);
  },
});

Deno.test("a token for a non-loopback host requires mandatory TLS or insecure", () => {
  const create = (host: string, options = {}) =>
    new RpcClient({ servers: [{ host, port: 1 }], token: "secret", ...options }).close();
  const tls = { ca: "-----BEGIN CERTIFICATE-----" };
  for (const host of ["localhost", "127.0.0.1", "127.255.3.40", "::1", "::ffff:127.0.0.1"]) create(host);
  for (
    const host of ["192.0.2.1", "db1", "127.0.0.1.example", "127.0.0.256", "my-localhost", "2001:db8::1"]
  ) {
    for (const options of [{}, { insecure: false }, { tls: { ...tls, optional: true } }]) {
      assertEquals(assertThrows(() => create(host, options), RequestError).reason, "cleartextToken");
    }
    for (
      const options of [{ insecure: true }, { tls }, { platform: tlsPlatform(tls) }, { token: undefined }]
    ) {
      create(host, options);
    }
  }
});

Deno.test({
  name: "a redirect does not take a cleartext token beyond loopback",
  ignore: !isAllowed,
  async fn() {
    await using all = new Servers();
    const host = "192.0.2.1";
    let isForwarded = false;
    const follower = all.serve(({ type }) => {
      if (type === "StatusRequest") return statusWithMembers({ host, port: 1 });
      if (isForwarded) return NOT_FOUND;
      isForwarded = type === "ForwardRequest";
      return isForwarded
        ? { type: "PingResponse", node: 1, role: "leader", leader: 1 }
        : { type: "RedirectResponse", leader: 1, host, clientPort: 1 };
    });
    const runtime = runtimePlatform();
    const hosts = new Set<string>();
    const platform = withConnect(runtime, (address, signal) => {
      hosts.add(address.host);
      return runtime.connect(address, signal);
    });
    using client = new RpcClient({ servers: [follower.address], token: "secret", platform });
    await client.get("a", { timeoutMs: 60_000 });
    assertEquals([...hosts], [follower.address.host]);
  },
});

Deno.test({
  name: "a token function is called for each connection, and a failure reuses its last valid result",
  ignore: !isAllowed,
  async fn() {
    await using all = new Servers();
    const server = all.serve(() => NOT_FOUND);
    const results = [
      () => "old",
      () => Promise.reject(new Error("no such file")),
      () => "torn\n",
      () => "new",
    ];
    using client = new RpcClient({
      servers: [server.address],
      oneShot: true,
      token: () => results.shift()!(),
    });
    while (results.length > 0) await client.get("a", { timeoutMs: 60_000 });
    assertEquals(server.hellos.flatMap(({ token }) => token ?? []), ["old", "old", "old", "new"]);
  },
});
