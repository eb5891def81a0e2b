/**
 * Calls every HTTP operation with tokens that have no right to the stored data, and looks for that data in
 * the responses. The operations come from each API's own table, so a new one is tried without a change here.
 */
import { assert, assertEquals } from "@std/assert";
import { ETCD_METHODS } from "../../../src/api/etcd/gateway.ts";
import { DATA_CALLS } from "../../../src/api/kv_connect/gateway.ts";
import { deriveDatabaseId } from "../../../src/api/kv_connect/mod.ts";
import { connect } from "../../../src/client/mod.ts";
import { ApiCluster, TOKENS } from "../../support/api/api_cluster.ts";
import { fromHex, SET_A, WATCH_A } from "../../support/api/test_gateway.ts";
import { type Token, writeTokens } from "../../support/api/token_files.ts";
import { slowTest } from "../../support/slow.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";

/** Part of every value and job, and of the keys and locks that no request names. */
const SECRET = "s3cr3t";
const ETCD_LEASE = "4242424242";
/** A monitor sees these names in the metrics. A scoped token must not. */
const DATABASE = "hiddendb";
const QUEUE = "hiddenqueue";
const DATABASES = [undefined, DATABASE, "etcd"];

const OUTSIDERS: readonly Token[] = [
  { name: "monitor", role: "monitor", token: "monitor-token" },
  { name: "tenant", role: "write", token: "tenant-token", database: "tenant" },
  { name: "neighbor", role: "write", token: "neighbor-token", prefix: "own/" },
  { name: "etcd-neighbor", role: "write", token: "etcd-neighbor-token", database: "etcd", prefix: "own/" },
];

const OPEN_TO_MONITOR = [
  "GET /v1/status",
  "GET /v1/explain",
  "GET /v1/events",
  "GET /v1/overview",
  "GET /v1/whoami",
  "GET /v1/members",
  "Maintenance/Status",
  "Maintenance/Alarm",
  "Cluster/MemberList",
  "GET /metrics",
  "GET /recent",
];

interface Probe {
  readonly operation: string;
  /** The method and the URL's path and query. */
  readonly line: string;
  readonly body?: string | Uint8Array<ArrayBuffer>;
}

/** Every database gets the key "a", which the probes ask for, and one that they do not know. */
async function writeSecrets(cluster: ApiCluster): Promise<void> {
  for (const db of DATABASES) {
    for (const key of ["a", SECRET]) {
      const { version } = await cluster.json(`PUT /v1/kv/${key}?${formatQuery({ db })}`, { body: SECRET });
      assert(version !== undefined);
    }
  }
}

/** Also adds an etcd lease and lock, a waiting job and a claimed one. Returns the claim. */
async function fillStore(cluster: ApiCluster): Promise<{ id: string; receipt: string }> {
  await writeSecrets(cluster);
  await cluster.json("POST /v3/lease/grant", { json: { ID: ETCD_LEASE, TTL: 600 } });
  const { key } = await cluster.json("POST /v3/lock/lock", { json: { name: btoa("a"), lease: ETCD_LEASE } });
  await cluster.json("POST /v3/kv/put", { json: { key, value: btoa(SECRET), lease: ETCD_LEASE } });
  const post = (action: string, json: object) =>
    cluster.json(`POST /v1/queues/${QUEUE}/${action}?db=${DATABASE}`, { json });
  for (const id of ["a", "b"]) {
    await post("messages", { json: SECRET, deduplication: { id, until: "finished" } });
  }
  return (await post("claim", { ttl_ms: 600_000 })).message;
}

/** What an outsider's writes must leave as it is. */
function readStore(cluster: ApiCluster): Promise<unknown[]> {
  const queue = ["ready", "claimed"].map((state) => `queues/${QUEUE}/messages?db=${DATABASE}&state=${state}`);
  const keys = DATABASES.map((db) => `kv?${formatQuery({ db })}`);
  return Promise.all([...keys, ...queue].map(async (path) => {
    const { entries, messages } = await cluster.json(`GET /v1/${path}`);
    const items: Record<string, unknown>[] = entries ?? messages;
    assert(items.length > 0, path);
    return items.map(({ key, version, id }) => ({ key, version, id }));
  }));
}

function formatQuery(parameters: Record<string, string | undefined>): string {
  return Object.entries(parameters).filter(([, value]) => value).map((pair) => pair.join("=")).join("&");
}

/** Tries each operation in each database, with and without optional parameters, and with each body. */
async function listJsonProbes(cluster: ApiCluster, { id, receipt }: { id: string; receipt: string }) {
  const bodies = [
    {},
    { json: 1 },
    { id },
    { id, json: 1 },
    { receipt },
    { receipt, delay_ms: 1 },
    { state: "ready" },
    { state: "ready", tenant: "a" },
    { tenant: "a" },
    { writes: [{ delete: "a" }] },
  ];
  const paths: Record<string, Record<string, { parameters: { name: string }[]; requestBody?: object }>> =
    (await cluster.json("GET /v1/openapi.json")).paths;
  const probes: Probe[] = [];
  for (const [template, methods] of Object.entries(paths)) {
    const path = template.replace("{id}", template.includes("queues") ? id : "1")
      .replace(/{\w+}/, template.includes("queues") ? QUEUE : "a");
    for (const [name, { parameters, requestBody }] of Object.entries(methods)) {
      const method = name.toUpperCase();
      const accepts = ([key]: [string, unknown]) => parameters.some(({ name }) => name === key);
      const queries = DATABASES.flatMap((
        db,
      ) => [
        { db },
        { db, prefix: "a", ttl: "1h", state: "ready" },
        { db, state: "ready", tenant: "a" },
        { db, deduplication_id: "a" },
      ])
        .map((query) => formatQuery(Object.fromEntries(Object.entries(query).filter(accepts))));
      for (const query of new Set(queries)) {
        for (const json of requestBody ? bodies : [undefined]) {
          const line = `${method} ${path}?${query}`;
          probes.push({ operation: `${method} ${template}`, line, body: JSON.stringify(json) });
        }
      }
    }
  }
  return probes;
}

/** Tries each method with an empty request, and with a sample for each field that has one. */
function listEtcdProbes(): Probe[] {
  const range = { key: btoa("a"), range_end: btoa("z") };
  const samples = {
    ...range,
    name: btoa("a"),
    leader: { name: btoa("a"), key: btoa(`a/${Number(ETCD_LEASE).toString(16)}`), lease: ETCD_LEASE },
    lease: ETCD_LEASE,
    ID: ETCD_LEASE,
    keys: true,
    prev_kv: true,
    revision: 2,
    targetID: 1,
    success: [{ request_range: range }],
    create_request: { ...range, start_revision: 1 },
  };
  return ETCD_METHODS.flatMap((method) => {
    const { name, paths: [path], input } = method;
    const fields = Object.entries(samples).filter(([key]) => input.fields.some(({ name }) => name === key));
    const sample = JSON.stringify(Object.fromEntries(fields));
    // A stream would ignore an empty request, and never respond.
    const bodies = new Set("serve" in method ? [sample] : ["{}", sample]);
    return [...bodies].map((body) => ({ operation: name, line: `POST /v3/${path}`, body }));
  });
}

function listKvConnectProbes(): Probe[] {
  const readAll = "0a08 0a0100 1201ff 180a";
  const line = `POST /db/${DATABASE}`;
  return [
    { operation: "KV Connect metadata", line, body: '{"supportedVersions":[3]}' },
    ...DATA_CALLS.flatMap((call) =>
      [readAll, SET_A, WATCH_A].map((hex) => (
        { operation: `KV Connect ${call}`, line: `${line}/kv/${call}`, body: fromHex(hex) }
      ))
    ),
  ];
}

/** Also looks inside hex and base64, which etcd's JSON uses for keys, values and snapshots. */
function contains(text: string, mark: string): boolean {
  const decoded = (text.match(/[\w+/]{4,}/g) ?? []).map((run) => {
    const digits = run.replaceAll("_", "/");
    return atob(digits.length % 4 === 1 ? digits.slice(0, -1) : digits);
  });
  const hex = new TextEncoder().encode(mark).toHex();
  return text.includes(hex) || [text, ...decoded].some((part) => part.includes(mark));
}

slowTest("no HTTP operation shows or changes data that its token has no right to", async () => {
  await using cluster = await ApiCluster.start();
  const setTokens = async (tokens: readonly Token[], monitorStatus: number) => {
    await writeTokens(cluster.tokensFile, tokens);
    await eventually("the tokens to be reloaded", WAIT_TIMEOUT_MS, async () => {
      const response = await cluster.send("GET /v1/whoami", { as: "monitor" });
      await response.body?.cancel();
      return response.status === monitorStatus;
    });
  };
  await setTokens([...TOKENS, ...OUTSIDERS], 200);
  await using client = await connect({ servers: cluster.servers, token: "admin-token" });
  await client.lock(SECRET);
  const probes: Probe[] = [
    ...await listJsonProbes(cluster, await fillStore(cluster)),
    ...listEtcdProbes(),
    ...listKvConnectProbes(),
    ...["GET /metrics", "GET /recent"].map((line) => ({ operation: line, line })),
  ];
  const headers = {
    "x-denokv-version": "3",
    "x-denokv-database-id": await deriveDatabaseId(cluster.config.clusterId),
  };
  const before = await readStore(cluster);

  const calls = [];
  const signal = AbortSignal.timeout(3 * WAIT_TIMEOUT_MS);
  for (const { name: as } of OUTSIDERS) {
    for (const probe of probes) {
      const response = await cluster.send(probe.line, { as, headers, body: probe.body, signal });
      // A stream's body ends when its token is revoked below.
      calls.push({ ...probe, as, status: response.status, text: response.text() });
    }
  }
  assertEquals(await readStore(cluster), before);
  await writeSecrets(cluster); // for any watch that was accepted
  await setTokens(TOKENS, 401);

  for (const { as, line, body, text } of calls) {
    const marks = as === "monitor" ? [SECRET, ETCD_LEASE] : [SECRET, ETCD_LEASE, DATABASE, QUEUE];
    // A response may repeat what its request said.
    for (const mark of marks.filter((mark) => !`${line} ${body}`.includes(mark))) {
      assert(!contains(await text, mark), `${line} shows ${mark} to ${as}: ${await text}`);
    }
  }
  const listOperations = (some: readonly Probe[]) => [...new Set(some.map(({ operation }) => operation))];
  assertEquals(
    listOperations(calls.filter(({ as, status }) => as !== "monitor" && status !== 400)).sort(),
    listOperations(probes).sort(),
    "an operation rejects all its probes as malformed, so add a parameter or body that it accepts",
  );
  const monitored = calls.filter(({ as, status }) => as === "monitor" && status !== 403);
  assertEquals(listOperations(monitored), OPEN_TO_MONITOR);
  const metrics = await monitored.find(({ line }) => line === "GET /metrics")!.text;
  assert(metrics.includes(DATABASE) && metrics.includes(QUEUE));
});
