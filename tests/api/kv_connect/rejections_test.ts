/**
 * Status codes and messages of rejected requests. The status matters because clients retry a 5xx forever.
 *
 * @module
 */
import { assertEquals, assertMatch } from "@std/assert";
import { setImmediate } from "node:timers";
import { NoLeaderError, OutcomeUnknownError } from "../../../src/client/mod.ts";
import fc from "../../support/fast_check.ts";
import { createAccessPolicy, DATABASE_ID, fromHex, TestGateway } from "../../support/api/test_gateway.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/rejections.golden" with { type: "text" };
import { createConnection } from "../../support/api/test_request.ts";
import { slowTest } from "../../support/slow.ts";

const golden = goldenFile(import.meta, expected);

const METADATA_REQUEST = new TextEncoder().encode('{"supportedVersions":[1,2,3]}').toHex();

Deno.test("the metadata exchange returns exactly the fields that both clients accept", async () => {
  const server = new TestGateway(createAccessPolicy({ secret: "write" }));
  const token = { authorization: "Bearer secret" };
  const response = await server.respond("/db/orders", fromHex(METADATA_REQUEST), token);
  assertEquals(response.headers.get("content-type"), "application/json");
  assertEquals(await response.json(), {
    version: 3,
    databaseId: DATABASE_ID,
    endpoints: [{ url: "./orders/kv", consistency: "strong" }],
    token: "secret",
    expiresAt: "2026-01-02T00:00:00.000Z",
  });
  const rootMetadata = await (await server.respond("/", fromHex(METADATA_REQUEST), token)).json();
  assertEquals(rootMetadata.endpoints, [{ url: "./kv", consistency: "strong" }]);
});

Deno.test("with authentication off, the metadata exchange never leaks another client's token", async () => {
  const server = new TestGateway();
  for (const token of ["the-secret-of-another-cluster", "x"]) {
    const response = await server.respond("/", fromHex(METADATA_REQUEST), {
      authorization: `Bearer ${token}`,
    });
    assertEquals((await response.json()).token, token);
  }
});

Deno.test("an invalid metadata request is rejected", async () => {
  const server = new TestGateway();
  const errorText = async (body: string) =>
    (await server.send("/", new TextEncoder().encode(body).toHex())).text;
  golden("unsupported-version", await errorText(""));
  golden("oversized-handshake", await errorText(`{"supportedVersions":[${"{},".repeat(400)}3]}`));
  for (const body of ["{", "null", "[]", "{}", '{"supportedVersions":3}', "\0"]) {
    golden("malformed-handshake", await errorText(body));
  }
});

Deno.test("a valid token is required from any address", async () => {
  const server = new TestGateway(createAccessPolicy({ secret: "write" }));
  for (const authorization of ["Bearer secreT", "Bearer secret2", "Bearer ", "secret", null]) {
    assertEquals((await server.send("/", METADATA_REQUEST, { authorization })).status, 401);
    assertEquals((await server.send("/kv/snapshot_read", "", { authorization })).status, 401);
  }
  const remote = { peerHost: "192.0.2.1" };
  assertEquals(
    (await server.send("/", METADATA_REQUEST, { authorization: "Bearer secret" }, remote)).status,
    200,
  );
});

Deno.test("with authentication off, only direct local requests are served", async () => {
  const server = new TestGateway();
  const status = async (peerHost: string, headers = {}) => {
    return (await server.send("/", METADATA_REQUEST, headers, { peerHost })).status;
  };
  assertEquals(await status("127.0.0.1"), 200);
  assertEquals(await status("::1"), 200);
  assertEquals(await status("192.0.2.1"), 401);
  assertEquals(await status("::ffff:10.0.0.1"), 401);
  assertEquals(await status("127.0.0.1", { "x-forwarded-for": "192.0.2.1" }), 401);
  // With DNS rebinding, a web page controls every header except Host.
  assertEquals(await status("127.0.0.1", { host: "page.example:9101" }), 401);
  assertEquals(await status("127.0.0.1", { host: "127.0.0.1.page.example" }), 401);
  // Any web page can send a request without this header to localhost.
  assertEquals(await status("127.0.0.1", { authorization: null }), 401);
});

Deno.test("a wrong database id, protocol version, method or path is rejected", async () => {
  const server = new TestGateway();
  const status = async (headers = {}, path = "/kv/snapshot_read", method = "POST") => {
    return (await server.send(path, "", headers, { method })).status;
  };
  // A 401 makes Deno refetch the metadata, which has the right id.
  assertEquals(await status({ "x-denokv-database-id": "00000000-0000-0000-0000-000000000000" }), 401);
  assertEquals(await status({ "x-denokv-version": "1" }), 400);
  assertEquals(await status({ "x-denokv-version": null }), 400);
  assertEquals(await status({}, "/kv/snapshot_read", "GET"), 405);
  assertEquals(await status({}, "/kv/other"), 404);
  assertEquals(await status({}, "/db/"), 404);
  assertEquals(await status({}, `/db/${"x".repeat(65)}`), 404);
  assertEquals(await status({}, "/db/a%2Fb"), 404);
});

Deno.test("a write returns 5xx only if it was definitely not applied", async () => {
  const server = new TestGateway();
  const failWith = async (failure: Error) => {
    server.store.failure = failure;
    const { status, text } = await server.send("/kv/atomic_write", "");
    return `${status} ${text}`;
  };
  assertEquals(await failWith(new NoLeaderError("no leader")), "503 no leader");
  assertEquals(await failWith(new OutcomeUnknownError("no response")), "409 no response");
  assertMatch(await failWith(new Error("a bug")), /^409 .*a bug$/);
});

Deno.test("an enqueue that exceeds a limit is rejected", async () => {
  const server = new TestGateway();
  const manyKeys = `1a21 ${"1a0127".repeat(11)}`;
  for (
    const hex of [
      manyKeys,
      `1a16 ${"2001".repeat(11)}`,
      `1a66 2264 ${"01".repeat(100)}`,
      "1a05 20ffffff7f",
      "1a02 1a00",
    ]
  ) {
    assertEquals((await server.send("/kv/atomic_write", hex)).status, 400, hex);
  }
  const large = await server.send("/kv/atomic_write", `1a858004 0a818004 ${"00".repeat(65_537)}`);
  assertMatch(large.text, /payload too large/);
  golden("enqueue", (await server.send("/kv/atomic_write", manyKeys)).text);
  assertEquals(server.store.written, []);
});

Deno.test("malformed writes are rejected and not applied", async () => {
  const server = new TestGateway();
  const write = async (hex: string) => (await server.send("/kv/atomic_write", hex)).text;
  golden("mutation-type", await write("1207 0a03026100 1863"));
  golden("missing-value", await write("1207 0a03026100 1801"));
  golden("truncated-body", await write("1207 0a03"));
  golden("value-encoding", await write("120e 0a03026100 1205 0a0161 1009 1801"));
  golden("short-u64", await write("120e 0a03026100 1205 0a0161 1002 1801"));
  golden("short-versionstamp", await write("0a06 0a0161 120101"));
  assertEquals(server.store.written, []);
});

slowTest("random bodies never cause a 5xx", async () => {
  const server = new TestGateway();
  const call = fc.constantFrom("/kv/snapshot_read", "/kv/atomic_write", "/kv/watch", "/");
  await fc.assert(
    fc.property(call, fc.uint8Array({ maxLength: 60 }), async (path, bytes) => {
      const response = await server.respond(path, bytes as Uint8Array<ArrayBuffer>);
      await response.body?.cancel();
      return response.status === 200 || (response.status >= 400 && response.status < 500);
    }),
    { numRuns: 2_000 },
  );
});

Deno.test("oversized, aborted and stalled bodies are rejected", async () => {
  const server = new TestGateway();
  const endless = () =>
    new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(100_000)) });
  assertEquals((await server.respond("/kv/atomic_write", endless())).status, 413);
  const broken = new ReadableStream({ pull: (controller) => controller.error(new Error("gone")) });
  assertEquals((await server.respond("/kv/atomic_write", broken)).status, 400);
  const stalled = server.respond("/kv/atomic_write", new ReadableStream({}));
  for (let i = 0; i < 4; i++) server.clock.advance(5_000);
  assertEquals((await stalled).status, 408);
  assertEquals(server.store.written, []);
});

Deno.test("a rejection has an error code header in addition to its own headers", async () => {
  const server = new TestGateway(createAccessPolicy({ secret: "write" }));
  const responses = [
    await server.respond("/", fromHex(METADATA_REQUEST)),
    await server.respond("/no/such/path", null),
    await server.respond("/", null, {}, { method: "GET" }),
  ];
  assertEquals(
    responses.map(({ status, headers }) => [status, headers.get("drafty-error-code"), headers.get("allow")]),
    [[401, "unauthenticated", null], [404, "noSuchPath", null], [405, "badMethod", "POST"]],
  );
});

Deno.test("decoding stops early in an oversized list", async () => {
  const server = new TestGateway();
  // The last byte is invalid, so decoding that far would give a different error.
  const errorText = async (call: string, head: string, field: string) =>
    (await server.send(`/kv/${call}`, `${head}${field.repeat(2_000)}ff`)).text;
  const unknownFields = "78ffffffffffffffffff01 790000000000000000 7a810000 7d00000000";
  // These messages are Deno's own, and must stay identical to them.
  for (const head of ["", unknownFields]) {
    assertEquals(await errorText("atomic_write", head, "1200"), "Too many mutations (max 1000)");
    assertEquals(await errorText("atomic_write", head, "0a00"), "Too many checks (max 100)");
    assertEquals(await errorText("atomic_write", head, "1a00"), "Too many mutations (max 1000)");
    assertEquals(await errorText("snapshot_read", head, "0a00"), "Too many ranges (max 10)");
    assertEquals(await errorText("watch", head, "0a00"), "Too many keys (max 10)");
  }
});

Deno.test("pending writes are charged per mutation, and large ones cannot starve small ones", async () => {
  const server = new TestGateway();
  const leader = Promise.withResolvers<void>();
  const write = server.store.write.bind(server.store);
  let onPending = () => {};
  server.store.write = (atomic) => {
    onPending();
    return leader.promise.then(() => write(atomic));
  };
  const responses: Promise<Response>[] = [];
  const send = (mutationCount: number) => {
    const body = fromHex("1205 0a0101 1802".repeat(mutationCount));
    const response = server.respond("/kv/atomic_write", body, { "content-length": `${body.length}` });
    responses.push(response);
    return new Promise((resolve) => {
      onPending = () => resolve("pending");
      void response.then(({ status }) => resolve(status));
      setImmediate(() => resolve("waiting"));
    });
  };
  await send(1_000);
  assertEquals(server.capacity.requests.used, 8 * 1024 + 2 * 7_000 + 1_000 * 640);
  let outcome;
  for (let count = 0; count < 80; count++) outcome = await send(1_000);
  assertEquals([outcome, await send(1)], ["waiting", "pending"]);
  leader.resolve();
  for (const { status } of await Promise.all(responses)) assertEquals(status, 200);
  assertEquals(server.capacity.requests.used, 0);
});

Deno.test("watches are limited per connection to leave streams for other calls, except through a proxy", async () => {
  const server = new TestGateway(createAccessPolicy({ x: "read" }));
  const connection = createConnection();
  const watch = (headers = {}) =>
    server.respond("/kv/watch", fromHex("0a050a03026100"), headers, { connection });
  const open = await Array.fromAsync({ length: 2_000 }, () => watch());
  assertEquals(new Set(open.map(({ status }) => status)), new Set([200]));
  const rejected = await watch();
  assertEquals(rejected.status, 400);
  golden("watches-per-connection", await rejected.text());
  await open[0]?.body?.cancel();
  assertEquals((await watch()).status, 200);
  assertEquals((await watch({ "x-forwarded-for": "10.0.0.1" })).status, 200);
  server.gateway.close();
});

Deno.test("a write is not applied if its client disconnects while the body is buffered", async () => {
  const server = new TestGateway();
  const response = server.send("/kv/atomic_write", "1205 0a0101 1802");
  server.disconnectAll();
  assertEquals([(await response).status, server.store.written], [503, []]);
});
