/** A name that an error quotes stays text, in the library, on the wire and in the HTTP APIs. */
import { assert, assertMatch, assertNotMatch, assertStringIncludes } from "@std/assert";
import { createErrorResponse, encodePacket, MAX_GROUP_BYTES } from "../../packraft/mod.ts";
import { GrpcError } from "../../src/api/etcd/errors.ts";
import { formatCall } from "../../src/client/operation_names.ts";
import { type ClientError, connect, openKv } from "../../src/client/mod.ts";
import { checkQuotaResult, encodeTenantFullResult } from "../../src/kv/quota.ts";
import { textResponse } from "../../src/net/http/mod.ts";
import { formatLogLine } from "../../src/platform/log_formats.ts";
import { register } from "../../src/recipes/discovery.ts";
import { ApiCluster } from "../support/api/api_cluster.ts";
import { virtualTest } from "../support/client/virtual_store.ts";
import { testOnLoopback } from "../support/loopback.ts";
import { WAIT_TIMEOUT_MS } from "../support/waiting.ts";

/** ESC, a line feed, DEL, a C1 control, a bidirectional override and a line separator. */
const NAME = "\x1b\n\x7f\u009b\u202e\u2028MARK";

function assertEscaped(message: string, label?: string): void {
  assertStringIncludes(message, "MARK", label);
  assertNotMatch(message, /[\p{Cc}\p{Cf}\p{Zl}]/u, label);
}

async function catchError(call: () => unknown): Promise<Error> {
  try {
    await call();
  } catch (error) {
    return error as Error;
  }
  throw new Error(`${call} did not fail`);
}

testOnLoopback("the library and the JSON API escape the names that their errors quote", async () => {
  await using cluster = await ApiCluster.start();
  const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`);
  const options = { timeoutMs: WAIT_TIMEOUT_MS, token: "admin-token" };
  await using client = await connect(servers, options);
  await using scoped = await connect(servers, { ...options, token: "shop-token" });
  using kv = await openKv(servers, options);
  await using _lock = await client.lock(NAME);
  await client.put(NAME, "not JSON");
  const queue = client.queue(NAME);
  await queue.configure({ tenantMaxJobs: 1 });
  await queue.enqueue(1, { tenant: NAME });
  const unknownOption: object = { [NAME]: 1 };

  for (
    const call of [
      () => queue.enqueue(2, { tenant: NAME }),
      () => client.lock(NAME, { timeoutMs: 200 }),
      () => client.update(NAME, () => 1),
      async () => (await client.get(NAME))?.json(),
      () => client.get("key", unknownOption),
      () => client.put("key", { [NAME]: () => {} }),
      () => client.database("other").atomic().enqueue(queue, 1),
      () => client.database("other").get(`[${NAME}`),
      () => client.database("other").get(`${NAME}/`),
      () => scoped.database(NAME).get([NAME]),
      () => scoped.database(NAME).queue("mail").enqueue(1),
      () => connect(`${NAME}:port`),
      () => kv.set(["key"], 1, { [`revision${NAME}`]: 1 } as object),
      () => register(client, { key: "key", value: "", ...unknownOption }),
    ]
  ) {
    const { message, detail = message } = await catchError(call) as ClientError;
    for (const text of [message, detail]) assertEscaped(text, `${call}: ${JSON.stringify(text)}`);
  }

  const name = encodeURIComponent(NAME);
  for (
    const [line, call] of [
      [`POST /v1/queues/${name}/messages`, { json: { json: 1, tenant: NAME } }],
      [`POST /v1/queues/mail/messages`, { json: { json: 1, [NAME]: 1 } }],
      [`GET /v1/kv/key?${name}=1`, {}],
      [`GET /v1/kv/[${name}?db=other`, {}],
      [`GET /v1/kv/${name}?db=${name}`, { as: "shop" }],
      [`POST /v1/increment/key?by=${name}`, {}],
    ] as const
  ) assertEscaped((await cluster.json(line, call)).error, line);
});

virtualTest("the client's log escapes the name of a queue or a key", async (client, host, store) => {
  assertEscaped(formatCall({ operation: "listen", name: NAME }));
  const stop = new AbortController();
  const { signal } = stop;
  const queue = client.queue(NAME);
  await queue.enqueue(1);
  const running = [
    queue.listen(() => store.pass(50), { timeoutMs: 10, signal }),
    register(client, { key: NAME, value: "", log: host.warn, signal }),
  ];
  await store.pass(100);
  stop.abort();
  await Promise.all(running);
  assert(host.warnings.length >= 2);
  for (const line of host.warnings) assertEscaped(line);
});

Deno.test("a node escapes every error response and log line", () => {
  assertEscaped(createErrorResponse("badRequest", NAME).message);
  assertEscaped(new GrpcError("InvalidArgument", NAME).message);
  assertEscaped(`${textResponse(400, NAME).body}`.trimEnd());
  for (const format of ["text", "json"] as const) {
    assertEscaped(formatLogLine(format, NAME, { level: "info", fields: {} }));
  }
});

Deno.test("an error response stays within its limit when escapes make its names longer", () => {
  const name = "\x01".repeat(MAX_GROUP_BYTES);
  const full = checkQuotaResult(
    encodeTenantFullResult(1, 1, 1, { database: name, name }, new TextEncoder().encode(name)),
  );
  assert(full?.type === "ErrorResponse");
  assertMatch(full.message, /raise its limit \(docs\S+\)$/);
  for (const message of [full, createErrorResponse("badRequest", "\u202e".repeat(1_000))]) {
    encodePacket({ family: "response", envelope: { transactionId: "" }, message }); // throws if it is too long
  }
});
