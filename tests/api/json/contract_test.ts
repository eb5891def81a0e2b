/** Holds the served OpenAPI document to the server: all that happens is documented, and all that is documented happens. */
import { assert, assertEquals } from "@std/assert";
import { Ajv2020 } from "ajv/2020";
import { connect, RpcCalls, RpcClient, runtimePlatform } from "../../../src/client/mod.ts";
import { HistoryClient } from "../../../src/calls/history/history_client.ts";
import { ApiCluster, type Call, readChanges } from "../../support/api/api_cluster.ts";
import { slowTest } from "../../support/slow.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";

interface Body {
  readonly content?: Record<string, { schema: object }>;
  readonly headers?: object;
}

interface Documented {
  readonly operationId: string;
  readonly parameters: { name: string; in: string }[];
  readonly requestBody?: Body & { readonly required: boolean };
  readonly responses: Record<string, Body>;
}

async function loadContract(cluster: ApiCluster) {
  const document: { paths: Record<string, Record<string, Documented>>; components: object } = JSON.parse(
    (await cluster.get(1, "/v1/openapi.json")).text,
    (name, value) => {
      if (name === "$ref") return `api${value}`;
      return value?.type === "object" ? { ...value, additionalProperties: false } : value;
    },
  );
  const ajv = new Ajv2020({ keywords: ["components"] }).addSchema({ components: document.components }, "api");
  const operations = Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({
      ...operation,
      line: `${method.toUpperCase()} ${path}`,
    }))
  );
  const documented = new Set(operations.flatMap(({ operationId, parameters, responses }) =>
    [
      ...parameters.filter((parameter) => parameter.in !== "path").map(({ name }) => name),
      ...Object.keys({ ...responses, ...responses[200]?.content }),
      ...Object.keys(responses[200]?.headers ?? {}).map((name) => name.toLowerCase()),
    ].map((item) => `${operationId} ${item}`)
  ));
  const observed = new Set<string>();

  async function call(status: number, line: string, options: Call = {}) {
    const [target = "", query] = line.split("?");
    const operation = operations.find(({ line }) =>
      new RegExp(`^${line.replace(/{.*?}/g, ".*")}$`).test(target)
    );
    assert(operation !== undefined, `${line} is not documented`);
    const validate = (body: Body | undefined, type: string, data: unknown) =>
      assert(
        ajv.validate(body?.content?.[type]?.schema ?? false, data),
        `${line}: ${ajv.errorsText()}: ${JSON.stringify(data)}`,
      );
    const response = await cluster.send(line, options);
    const type = response.headers.get("content-type")?.split(";")[0] ?? "";
    const data = type === "text/event-stream"
      ? (await readChanges(response, 1))[0]?.data
      : await (type.endsWith("json") ? response.json() : response.text());
    assertEquals(response.status, status, `${line}: ${JSON.stringify(data)}`);
    const name = status in operation.responses ? `${status}` : "default";
    if (status !== 304) validate(operation.responses[name], type, data);
    if (status === 200 && options.json) validate(operation.requestBody, "application/json", options.json);
    const used = [name];
    if (status !== 400) {
      used.push(...new URLSearchParams(query).keys(), ...Object.keys(options.headers ?? {}));
    }
    if (status === 200) {
      used.push(
        type,
        ...[...response.headers.keys()].filter((name) => /^(etag|drafty-)/.test(name)),
      );
    }
    for (const item of used) observed.add(`${operation.operationId} ${item}`);
    return data;
  }
  const optionalBodies = operations.filter(({ requestBody }) => requestBody && !requestBody.required);
  assertEquals(optionalBodies.map(({ operationId }) => operationId), [
    "claimMessage",
    "retryAllMessages",
    "pauseQueue",
    "resumeQueue",
    "transferLeadership",
    "takeSnapshot",
  ]);
  return { call, lines: operations.map(({ line }) => line), documented, observed };
}

slowTest("the server and its OpenAPI document agree", async () => {
  await using cluster = await ApiCluster.start(2, "election_timeout_ms = [1000, 1200]");
  const { call, lines, documented, observed } = await loadContract(cluster);
  assertEquals(Object.keys((await cluster.json("GET /")).operations).sort(), lines.toSorted());
  for (const line of lines) {
    await call(401, line, { as: "unknown" });
    await call(400, `${line}?undocumented=1`);
    for (
      const other of ["GET", "PUT", "POST", "DELETE", "PATCH"].map((method) => line.replace(/\w+/, method))
    ) {
      if (!lines.includes(other)) assertEquals((await cluster.json(other)).code, "badMethod");
    }
  }

  const once = { headers: { "Idempotency-Key": "1" } };
  await call(412, "PUT /v1/kv/a", { headers: { "If-Match": "*" } });
  const { version: first } = await call(200, "PUT /v1/kv/a", { headers: { "If-None-Match": "*" } });
  const { version } = await call(200, "PUT /v1/kv/61?key_encoding=hex&ttl=1h", {
    body: "x",
    headers: { ...once.headers, "If-Match": "*" },
  });
  await call(422, "PUT /v1/kv/a", once);
  for (const expiry of ["keep_expiry", "expires_at=2099-01-01T00:00:00Z"]) {
    await call(412, `PUT /v1/kv/a?${expiry}`, { headers: { "If-None-Match": "*" } });
  }
  await call(404, "PUT /v1/kv/b?keep_expiry");
  await call(413, "PUT /v1/kv/a", { body: new Uint8Array(1536 * 1024 + 1) });
  assertEquals(await call(200, "GET /v1/kv/61?key_encoding=hex"), "x");
  assert((await call(200, "GET /v1/kv/a?format=entry&with_v8")).ttl_ms > 0);
  await call(304, "GET /v1/kv/a", { headers: { "If-None-Match": `"other", W/"${version}"` } });
  await call(412, "GET /v1/kv/a", { headers: { "If-Match": `"${first}"` } });
  await call(404, "GET /v1/kv/b");
  for (const tag of [`"${first}"`, `W/"${version}"`, "", '"001ffffffffffffe0000"']) {
    assertEquals((await call(412, "DELETE /v1/kv/a", { headers: { "If-Match": tag } })).version, version);
  }
  await call(412, "DELETE /v1/kv/61?key_encoding=hex", { headers: { "If-None-Match": "*" } });
  await call(422, "DELETE /v1/kv/a", once);
  assertEquals((await call(200, "DELETE /v1/kv/a?db=d")).deleted, false);

  await call(200, "PUT /v1/kv/users/ada?db=d&as=json", { json: { age: 36 } });
  assertEquals(await call(200, 'GET /v1/kv/["users","ada"]?db=d'), { age: 36 });
  const writes = [
    { sum: ["n"], u64: "2" },
    { max: ["n"], u64: 5 },
    {
      set: [{ bigint: "1" }, { hex: "ff" }, { number: "NaN" }],
      v8: "ff0f5f",
      expires_at: "2200-01-01T00:00:00Z",
    },
    { delete_prefix: ["old"] },
  ];
  assertEquals(
    (await call(200, "POST /v1/txn?db=d", { json: { checks: [{ key: ["n"], version: null }], writes } }))
      .sums,
    ["2"],
  );
  assertEquals(await call(200, "GET /v1/kv/n?db=d"), "5");
  await call(422, "POST /v1/txn?db=d", { json: { writes }, ...once });
  assertEquals(
    (await call(412, "POST /v1/txn", { json: { checks: [{ key: "a", version: null }] } })).key,
    "a",
  );
  assertEquals(
    (await call(409, "POST /v1/txn", { json: { writes: [{ sum: "a", u64: 1 }] } })).reason,
    "unsupportedValue",
  );

  assertEquals((await call(200, "GET /v1/kv?db=d")).entries.length, 3);
  const { cursor } = await call(200, "GET /v1/kv?db=d&limit=1&keys_only&reverse");
  assertEquals((await call(200, `GET /v1/kv?db=d&reverse&cursor=${cursor}&delimiter=/&search=ada`)).folders, [
    ["users"],
  ]);
  const range = "prefix=61&start=61&end=62&key_encoding=hex&preview=9&iso_dates";
  assertEquals((await call(200, `GET /v1/kv?${range}`)).entries[0].preview, "x");
  for (const watch of [`/v1/watch?${range}`, "/v1/watch/61?key_encoding=hex&preview=9&iso_dates"]) {
    assertEquals(await call(200, `GET ${watch}&after=${first}`), {
      kind: "set",
      key: "a",
      version,
      preview: "x",
      bytes: 1,
      create_revision: null,
      mod_revision: null,
      write_count: null,
      previous: null,
    });
    await call(409, `GET ${watch}&previous`);
    await call(410, `GET ${watch}`, { headers: { "Last-Event-ID": "00000000ffffffff0000" } });
  }
  assertEquals((await call(200, `GET /v1/watch?db=d&after=${first}`)).json, { age: 36 });
  assertEquals((await call(200, `GET /v1/watch/n?db=d&after=${first}`)).key, ["n"]);

  await using client = await connect({ servers: cluster.servers, token: "admin-token" });
  await client.lock("job");
  await client.queue("mail").enqueue(1);
  assertEquals((await call(200, "GET /v1/queues?cursor=")).queues[0].ready, 1);
  const post = (status: number, action: string, json: object, key: string = crypto.randomUUID()) =>
    call(status, `POST /v1/queues/612f62/${action}?db=d&key_encoding=hex`, {
      json,
      headers: { "Idempotency-Key": key },
    });
  const job = { json: { n: 1 }, backoff_schedule_ms: [], keys_if_undelivered: [["dead"]] };
  const { id } = await post(200, "messages", job, "job");
  assertEquals(await post(200, "messages", job, "job"), { id, is_duplicate: false });
  await post(422, "messages", { json: 2 }, "job");
  for (const action of ["release", "postpone", "fail", "acknowledge"]) {
    const { receipt, enqueued_at: _, ...message } =
      (await call(200, "POST /v1/queues/612f62/claim?db=d&key_encoding=hex", { json: { ttl_ms: 60_000 } }))
        .message;
    assertEquals(message, {
      id,
      tenant: null,
      group: null,
      priority: 0,
      attempt: 1,
      suspect: false,
      json: job.json,
    });
    for (const status of [200, 409]) {
      for (const each of ["extend", action]) {
        await post(status, each, { receipt, ...each === "postpone" && { delay_ms: 600_000 } });
      }
    }
    const { messages } = await call(
      200,
      "GET /v1/queues/612f62/messages?db=d&key_encoding=hex&state=failed&limit=1&cursor=&preview=9&reverse",
    );
    assertEquals(messages.length, Number(action === "fail"));
    await call(
      action === "acknowledge" ? 404 : 200,
      `GET /v1/queues/612f62/messages/${id}?db=d&key_encoding=hex&full_preview`,
    );
    await post(action === "fail" || action === "postpone" ? 200 : 404, "retry", { id });
  }
  for (const completes of [false, true]) {
    await post(200, "messages", { json: 1, outcome: { key: ["runs", 7], ttl_ms: 60_000 } });
    const { receipt } = (await call(200, "POST /v1/queues/a%2Fb/claim?db=d")).message;
    const fence = { queue: "a/b", receipt };
    const json = { fence, complete: { ...fence, result: [1] } };
    for (const status of [200, 409]) {
      if (completes) await call(status, "POST /v1/txn?db=d", { json });
      else await post(status, "acknowledge", { receipt, result: [1] });
    }
  }
  await post(404, "cancel", { id });
  await post(404, "update", { id, json: 2 });
  await post(412, "update", { id, json: 2, if_checksum: "00000000" });
  await post(200, "cancel", { id: (await post(200, "messages", job)).id });
  await post(200, "messages", { value: "later", delay_ms: 600_000 });
  assertEquals((await call(200, "GET /v1/queues/a%2Fb/stats?db=d")).delayed, 1);
  assertEquals((await call(200, "GET /v1/queues/612f62/stats?db=d&key_encoding=hex")).delayed, 1);
  assertEquals((await call(200, "GET /v1/queues/612f62/activity?db=d&key_encoding=hex")).minutes.length, 60);
  const controlled = { json: 1, group: "g", priority: 2, deduplication: { id: "x", until: "started" } };
  const original = await post(200, "messages", controlled);
  assertEquals(await post(200, "messages", controlled), { id: original.id, is_duplicate: true });
  const find = "GET /v1/queues/612f62/find?db=d&key_encoding=hex&deduplication_id=x";
  assertEquals((await call(200, `${find}&full_preview`)).id, original.id);
  await call(404, `${find}&tenant=other`);
  const settings = {
    concurrency: 3,
    group_concurrency: 2,
    rate_limit: { max: 1, window_ms: 9 },
    failed_retention_ms: null,
    tenant_concurrency: 4,
    tenant_rate_limit: { max: 5, window_ms: 6 },
    tenant_max_jobs: 7,
  };
  await post(200, "configure", settings);
  for (const action of ["pause", "resume"]) {
    await call(200, `POST /v1/queues/612f62/${action}?db=d&key_encoding=hex`, {
      headers: { "Idempotency-Key": action },
    });
    assertEquals(await call(200, "GET /v1/queues/612f62/settings?db=d&key_encoding=hex"), {
      ...settings,
      is_paused: action === "pause",
    });
  }
  assertEquals(
    (await call(200, "GET /v1/queues/612f62/groups?db=d&key_encoding=hex&blocked=false&limit=1")).groups[0]
      .name,
    "g",
  );
  await post(200, "messages", { json: 2, group: "g" });
  const page = await call(
    200,
    "GET /v1/queues/612f62/messages?db=d&key_encoding=hex&state=ready&group=g&limit=1",
  );
  const rest = await call(
    200,
    `GET /v1/queues/612f62/messages?db=d&key_encoding=hex&state=ready&group=g&cursor=${page.cursor}`,
  );
  assertEquals([...page.messages, ...rest.messages].map(({ json, priority }) => [json, priority]), [
    [1, 2],
    [2, 0],
  ]);
  assertEquals(
    await call(200, "POST /v1/queues/612f62/purge?db=d&key_encoding=hex", {
      json: { state: "all", group: "g" },
    }),
    {
      count: 2,
    },
  );
  assertEquals(await call(200, "POST /v1/queues/612f62/retry-all?db=d&key_encoding=hex"), { count: 0 });
  assertEquals(await call(200, "POST /v1/queues/a/b/purge?db=d", { json: { state: "delayed" } }), {
    count: 1,
  });
  const tenant = "t";
  const debounced = {
    json: 1,
    tenant,
    group: "g",
    deduplication: { id: "x", until: "started", replace: true },
  };
  await post(200, "update", { id: (await post(200, "messages", debounced)).id, json: 2 });
  await post(200, "configure", { tenant, concurrency: 1, rate_limit: { max: 1, window_ms: 1 }, max_jobs: 1 });
  await post(200, "pause", { tenant, for_ms: 600_000 });
  for (const read of ["stats?", "settings?", "groups?", "messages?state=ready&"]) {
    await call(200, `GET /v1/queues/a/b/${read}db=d&tenant=t`);
  }
  await call(200, "GET /v1/queues/612f62/tenants?db=d&key_encoding=hex&held&paused=false&limit=1");
  await post(200, "purge", { tenant, state: "all" });
  assertEquals((await call(200, "GET /v1/databases")).databases.map(({ db }: { db: string }) => db), [
    null,
    "d",
  ]);
  const [{ holder }] = (await call(200, "GET /v1/locks")).locks;
  assertEquals([holder.lease, holder.owner], [(await call(200, "GET /v1/leases")).leases[0].id, "admin"]);
  for (const _ of [1, 2]) {
    await call(200, `DELETE /v1/leases/${holder.lease}`, { headers: { "Idempotency-Key": "2" } });
  }
  await call(404, `DELETE /v1/leases/${holder.lease}`);

  for (const body of ["one", "two", "three"]) await call(200, "PUT /v1/kv/a?db=etcd", { body });
  using rpc = new RpcClient({ servers: cluster.servers, token: "admin-token" });
  await new HistoryClient(new RpcCalls(rpc, runtimePlatform())).compact(3);
  assertEquals((await call(200, "GET /v1/databases")).databases.at(-1).history, {
    revision: 4,
    compacted_revision: 3,
  });
  await call(200, "DELETE /v1/kv/a?db=etcd");
  assertEquals(
    (await call(200, "GET /v1/history/61?db=etcd&key_encoding=hex&limit=1")).entries[0].deleted,
    true,
  );
  for (const path of ["kv/a", "kv", "history/a"]) {
    const at = path === "history/a" ? "revision" : "stale&at";
    const found = await call(200, `GET /v1/${path}?db=etcd&${at}=3&preview=9&iso_dates`);
    assertEquals((found.entries?.[0] ?? found).preview, "two");
    await call(410, `GET /v1/${path}?db=etcd&${at}=2`);
    assertEquals((await call(409, `GET /v1/${path}?db=etcd&${at}=9`)).reason, "futureRevision");
    assertEquals((await call(409, `GET /v1/${path}?${at}=1`)).reason, "noHistory");
  }

  assertEquals((await call(200, "GET /v1/watch?db=etcd&after=3&previous")).previous.value, "two");

  await call(404, "POST /v1/touch/n?db=etcd&ttl=1h");
  assertEquals((await call(200, "POST /v1/increment/6e?db=etcd&key_encoding=hex&by=-2&ttl=1h")).value, "-2");
  await call(409, "POST /v1/increment/a");
  assertEquals((await call(409, "POST /v1/increment/seats?by=-1&min=0&max=9")).key, "seats");
  await call(400, "POST /v1/increment/seats?min=none");
  const book = (bounds: object) => ({
    json: { writes: [{ set: ["booking"], json: 1 }, { sum: ["seats", 7], u64: 2, ...bounds }] },
  });
  for (const bounds of [{ max: 1 }, { min: "3" }]) {
    const { reason, key } = await call(409, "POST /v1/txn?db=hall", book(bounds));
    assertEquals([reason, key], ["outOfRange", ["seats", 7]]);
  }
  assertEquals((await call(200, "POST /v1/txn?db=hall", book({ min: 2, max: "2" }))).sums, ["2"]);
  await call(200, "POST /v1/touch/6e?db=etcd&key_encoding=hex&ttl=1h");
  await call(412, "POST /v1/touch/a?ttl=1h", { headers: { "If-Match": first } });
  for (const action of ["touch", "increment"]) await call(422, `POST /v1/${action}/a?ttl=1h`, once);
  assertEquals(await call(200, "DELETE /v1/kv?db=etcd&key_encoding=hex&prefix=6e"), { deleted: 1 });
  await call(400, "DELETE /v1/kv?db=d");
  await call(400, "POST /v1/txn?db=d", { json: { writes: [{ delete_prefix: [] }] } });
  await call(200, "POST /v1/txn?db=d", { json: { writes: [{ delete_all: true }, { set: "a/b", json: 1 }] } });
  assertEquals(await call(200, "DELETE /v1/kv?db=d&all"), { deleted: 1 });

  assertEquals((await call(200, "GET /v1/whoami", { as: "shop" })).scopes, [{ db: null, prefix: "shop/" }]);
  const node = 3 - (await call(200, "GET /v1/members")).leader;
  assertEquals((await call(200, "POST /v1/snapshot", { json: { node: 2 } })).node, 2);
  await call(404, "POST /v1/snapshot", { json: { node: 9 } });
  const member = { node: 3, host: "127.0.0.1", peer_port: 1, client_port: 2, http_port: 3 };
  assertEquals(
    (await call(200, "POST /v1/members", { json: member })).members[2].http_url,
    "http://127.0.0.1:3",
  );
  for (const view of ["status", "explain", "events", "overview"]) await call(200, `GET /v1/${view}`);
  assertEquals((await call(200, "DELETE /v1/members/3")).members.length, 2);
  // The leader aborts a transfer after one election timeout, which a slow fsync on the target can exceed.
  const transfer = async () => (await cluster.json("POST /v1/transfer", { json: { node } })).leader === node;
  await eventually(`node ${node} to lead`, WAIT_TIMEOUT_MS, transfer);
  assertEquals(await call(200, "POST /v1/transfer", { json: { node } }), { leader: node });

  assertEquals([...documented.difference(observed)], [], "documented, but not observed");
  assertEquals([...observed.difference(documented)], [], "observed, but not documented");
});
