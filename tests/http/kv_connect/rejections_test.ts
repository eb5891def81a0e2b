/**
 * What is refused, with which status and which words: clients send again for ever what is answered with 5xx.
 *
 * @module
 */
import { assertEquals, assertMatch } from "@std/assert";
import fc from "../../../tools/fast_check.ts";
import { NotDoneError, UnknownOutcomeError } from "../../../src/http/kv_connect/mod.ts";
import { accessWith, bytesOf, DATABASE_ID, Door, exchangeWith } from "../test_server.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/rejections.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const EXCHANGE = new TextEncoder().encode('{"supportedVersions":[1,2,3]}').toHex();

Deno.test("the exchange of metadata says exactly what both clients take", async () => {
  const door = new Door(accessWith({ secret: "write" }));
  const token = { authorization: "Bearer secret" };
  const response = await door.respond("/db/orders", bytesOf(EXCHANGE), token);
  assertEquals(response.headers.get("content-type"), "application/json");
  assertEquals(await response.json(), {
    version: 3,
    databaseId: DATABASE_ID,
    endpoints: [{ url: "./orders/kv", consistency: "strong" }],
    token: "secret",
    expiresAt: "2026-01-02T00:00:00.000Z",
  });
  const atTheTop = await (await door.respond("/", bytesOf(EXCHANGE), token)).json();
  assertEquals(atTheTop.endpoints, [{ url: "./kv", consistency: "strong" }]);
});

Deno.test("where any token will do, nobody is told that of another client", async () => {
  const door = new Door();
  for (const token of ["the-secret-of-another-cluster", "x"]) {
    const response = await door.respond("/", bytesOf(EXCHANGE), { authorization: `Bearer ${token}` });
    assertEquals((await response.json()).token, token);
  }
});

Deno.test("an exchange that cannot be", async () => {
  const door = new Door();
  const says = async (body: string) => (await door.send("/", new TextEncoder().encode(body).toHex())).text;
  golden("unsupported-version", await says(""));
  golden("oversized-handshake", await says(`{"supportedVersions":[${"{},".repeat(400)}3]}`));
  for (const body of ["{", "null", "[]", "{}", '{"supportedVersions":3}', "\0"]) {
    golden("malformed-handshake", await says(body));
  }
});

Deno.test("whoever has not the token is refused, wherever he is", async () => {
  const door = new Door(accessWith({ secret: "write" }));
  for (const authorization of ["Bearer secreT", "Bearer secret2", "Bearer ", "secret", null]) {
    assertEquals((await door.send("/", EXCHANGE, { authorization })).status, 401);
    assertEquals((await door.send("/kv/snapshot_read", "", { authorization })).status, 401);
  }
  const far = { peerHost: "192.0.2.1" };
  assertEquals((await door.send("/", EXCHANGE, { authorization: "Bearer secret" }, far)).status, 200);
});

Deno.test("without a token only this machine is served, and not what a proxy brings", async () => {
  const door = new Door();
  const status = async (peerHost: string, headers = {}) => {
    return (await door.send("/", EXCHANGE, headers, { peerHost })).status;
  };
  assertEquals(await status("127.0.0.1"), 200);
  assertEquals(await status("::1"), 200);
  assertEquals(await status("192.0.2.1"), 401);
  assertEquals(await status("::ffff:10.0.0.1"), 401);
  assertEquals(await status("127.0.0.1", { "x-forwarded-for": "192.0.2.1" }), 401);
  // A web page that gave its own name the address of its reader's machine may send what it likes, but for this.
  assertEquals(await status("127.0.0.1", { host: "page.example:9101" }), 401);
  assertEquals(await status("127.0.0.1", { host: "127.0.0.1.page.example" }), 401);
  // A web page could send a request without this header to any port of its reader's machine.
  assertEquals(await status("127.0.0.1", { authorization: null }), 401);
});

Deno.test("another database, another version, another method, another place", async () => {
  const door = new Door();
  const status = async (headers = {}, path = "/kv/snapshot_read", method = "POST") => {
    return (await door.send(path, "", headers, { method })).status;
  };
  // With 401 Deno asks for the metadata again, and then finds the right one.
  assertEquals(await status({ "x-denokv-database-id": "00000000-0000-0000-0000-000000000000" }), 401);
  assertEquals(await status({ "x-denokv-version": "1" }), 400);
  assertEquals(await status({ "x-denokv-version": null }), 400);
  assertEquals(await status({}, "/kv/snapshot_read", "GET"), 405);
  assertEquals(await status({}, "/kv/other"), 404);
  assertEquals(await status({}, "/db/"), 404);
  assertEquals(await status({}, `/db/${"x".repeat(65)}`), 404);
  assertEquals(await status({}, "/db/a%2Fb"), 404);
});

Deno.test("5xx is said if nothing was done, and else never", async () => {
  const door = new Door();
  const fails = async (failure: Error) => {
    door.store.failure = failure;
    const { status, text } = await door.send("/kv/atomic_write", "");
    return `${status} ${text}`;
  };
  assertEquals(await fails(new NotDoneError("nobody leads")), "503 nobody leads");
  assertEquals(await fails(new UnknownOutcomeError("no answer")), "409 no answer");
  assertMatch(await fails(new Error("a bug")), /^409 .*a bug$/);
});

Deno.test("an atomic with an enqueue is refused as a whole", async () => {
  const door = new Door();
  const enqueue = "1a23 0a07ff0f22036d7367 10e807 1a060264656164 00 2064 20c801 209003 20a006";
  const { status } = await door.send("/kv/atomic_write", enqueue);
  assertEquals(status, 400);
  const { status: whole, text } = await door.send("/kv/atomic_write", "1a02 0a00");
  assertEquals(whole, 400);
  golden("enqueue", text);
  assertEquals(door.store.written, []);
});

Deno.test("what no client of Deno KV would send is the client's mistake", async () => {
  const door = new Door();
  const write = async (hex: string) => (await door.send("/kv/atomic_write", hex)).text;
  golden("mutation-type", await write("1207 0a03026100 1863"));
  golden("missing-value", await write("1207 0a03026100 1801"));
  golden("truncated-body", await write("1207 0a03"));
  golden("value-encoding", await write("120e 0a03026100 1205 0a0161 1009 1801"));
  golden("short-u64", await write("120e 0a03026100 1205 0a0161 1002 1801"));
  golden("short-versionstamp", await write("0a06 0a0161 120101"));
  assertEquals(door.store.written, []);
});

Deno.test("no bytes are answered with 5xx, nor with a write that they do not say", async () => {
  const door = new Door();
  const call = fc.constantFrom("/kv/snapshot_read", "/kv/atomic_write", "/kv/watch", "/");
  await fc.assert(
    fc.asyncProperty(call, fc.uint8Array({ maxLength: 60 }), async (path, bytes) => {
      const response = await door.respond(path, bytes as Uint8Array<ArrayBuffer>);
      await response.body?.cancel();
      return response.status === 200 || (response.status >= 400 && response.status < 500);
    }),
    { numRuns: 2_000 },
  );
});

Deno.test("a body that breaks off, that is too long, or that does not come", async () => {
  const door = new Door();
  const endless = () =>
    new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(100_000)) });
  assertEquals((await door.respond("/kv/atomic_write", endless())).status, 413);
  const broken = new ReadableStream({ pull: (controller) => controller.error(new Error("gone")) });
  assertEquals((await door.respond("/kv/atomic_write", broken)).status, 400);
  const silent = door.respond("/kv/atomic_write", new ReadableStream({}));
  for (let i = 0; i < 4; i++) door.clock.pass(5_000);
  assertEquals((await silent).status, 408);
  assertEquals(door.store.written, []);
});

Deno.test("a refusal has its code in a header, beside the headers of its own", async () => {
  const door = new Door(accessWith({ secret: "write" }));
  const responses = [
    await door.respond("/", bytesOf(EXCHANGE)),
    await door.respond("/no/such/path", null),
    await door.respond("/", null, {}, { method: "GET" }),
  ];
  assertEquals(
    responses.map(({ status, headers }) => [status, headers.get("drafty-error-code"), headers.get("allow")]),
    [[401, "unauthenticated", null], [404, "noSuchPath", null], [405, "badMethod", "POST"]],
  );
});

Deno.test("a list that is too long is not decoded to its end", async () => {
  const door = new Door();
  // Whoever reads as far as the last byte calls the body broken.
  const says = async (call: string, head: string, field: string) =>
    (await door.send(`/kv/${call}`, `${head}${field.repeat(2_000)}ff`)).text;
  const unknownFields = "78ffffffffffffffffff01 790000000000000000 7a810000 7d00000000";
  // These messages are Deno's own, and must stay identical to them.
  for (const head of ["", unknownFields]) {
    assertEquals(await says("atomic_write", head, "1200"), "Too many mutations (max 1000)");
    assertEquals(await says("atomic_write", head, "0a00"), "Too many checks (max 100)");
    assertMatch(await says("atomic_write", head, "1a01ff"), /^Enqueue operations are not supported/);
    assertEquals(await says("snapshot_read", head, "0a00"), "Too many ranges (max 10)");
    assertEquals(await says("watch", head, "0a00"), "Too many keys (max 10)");
  }
});

Deno.test("writes that wait count with each of their mutations, and leave room for short ones", async () => {
  const door = new Door();
  const leader = Promise.withResolvers<void>();
  const write = door.store.write.bind(door.store);
  let waits = () => {};
  door.store.write = (atomic) => {
    waits();
    return leader.promise.then(() => write(atomic));
  };
  const answers: Promise<Response>[] = [];
  const send = (mutationCount: number) => {
    const body = bytesOf("1205 0a0101 1802".repeat(mutationCount));
    const answer = door.respond("/kv/atomic_write", body, { "content-length": `${body.length}` });
    answers.push(answer);
    return new Promise((resolve) => {
      waits = () => resolve("waits");
      void answer.then(({ status }) => resolve(status));
    });
  };
  await send(1_000);
  assertEquals(door.gateway.memory[0]?.bytes, 8 * 1024 + 2 * 7_000 + 1_000 * 640);
  let outcome;
  for (let count = 0; count < 40; count++) outcome = await send(1_000);
  assertEquals([outcome, await send(1)], [503, "waits"]);
  leader.resolve();
  await Promise.all(answers);
  assertEquals(door.gateway.memory[0]?.bytes, 0);
});

Deno.test("watches leave room for other calls on their connection, and a proxy may have more", async () => {
  const door = new Door(accessWith({ x: "read" }));
  const exchange = { ...exchangeWith("127.0.0.1"), whenSent: () => door.watchersGone.promise };
  const watch = (more = {}) => {
    const headers = {
      authorization: "Bearer x",
      "x-denokv-version": "3",
      "x-denokv-database-id": DATABASE_ID,
      ...more,
    };
    const request = new Request("http://localhost/kv/watch", {
      method: "POST",
      headers,
      body: bytesOf("0a050a03026100"),
    });
    return door.gateway.answer(request, exchange);
  };
  const open = await Array.fromAsync({ length: 190 }, () => watch());
  assertEquals(new Set(open.map(({ status }) => status)), new Set([200]));
  /** One that comes when there is no room, and `meanwhile` something happens. */
  const oneMore = async (meanwhile = () => {}) => {
    const { timerCount } = door.clock;
    const answer = watch();
    while (door.clock.timerCount === timerCount) await new Promise((resolve) => setTimeout(resolve));
    meanwhile();
    door.clock.pass(250);
    return await answer;
  };
  const refused = await oneMore();
  assertEquals(refused.status, 400);
  golden("watches-per-connection", await refused.text());
  assertEquals((await oneMore(() => void open[0]?.body?.cancel())).status, 200);
  assertEquals((await watch({ "x-forwarded-for": "10.0.0.1" })).status, 200);
  door.gateway.close();
});
