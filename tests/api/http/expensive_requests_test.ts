/** The most expensive request of each kind is rejected, or does work in proportion to the keys that it names, in slices. */
import { assertLess, assertLessOrEqual, assertMatch } from "@std/assert";
import { MAX_TRANSACTION_STEPS, MAX_WATCHED, type Transaction } from "../../../packraft/mod.ts";
import { deriveDatabaseId } from "../../../src/api/kv_connect/mod.ts";
import { connect, RpcClient } from "../../../src/client/mod.ts";
import { EntryRecords } from "../../../src/kv/engine/entry_records.ts";
import { EntryStore } from "../../../src/kv/engine/entry_store.ts";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { Slicer } from "../../../src/state_machine/slicer.ts";
import { ALL_KEYS, EtcdClient } from "../../support/api/etcd_client.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { bytes } from "../../support/kv/commands.ts";
import {
  decodeResult,
  encodeStoreCommand,
  encodeStoreQuery,
  mutation,
} from "../../support/kv/store_commands.ts";
import { slowTest } from "../../support/slow.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";

const KEY_COUNT = 3_000;
/** How many records may be removed without a chance to pause. A queue message has several. */
const MAX_REMOVALS_PER_STEP = 1_024;
const NONE = new Uint8Array();
const STEP = { parent: 0, from: NONE, before: NONE, value: NONE };
const COMPARE = { ...STEP, target: "writeCount", operator: "greater", operand: 0n } as const;
const PUT = {
  ...STEP,
  kind: "put",
  onSuccess: true,
  lease: 0n,
  keepValue: false,
  keepLease: false,
  revision: 0,
} as const;

const list = <T>(length: number, item: (i: number) => T) => Array.from({ length }, (_, i) => item(i));
const fields = (count: number) => `{${list(count, (i) => `"_${i}":0`)}}`;

/** `passes` is how often it may walk over the keys. */
type Case = [name: string, outcome: RegExp, passes: number, send: () => Promise<unknown>];

/** Counts the keys that the store visits, and the most records that it removes between two points where it can pause. */
function countWork() {
  const patches = new DisposableStack();
  const patch = <T, Name extends keyof T>(target: T, name: Name, wrap: (original: T[Name]) => T[Name]) => {
    target[name] = wrap(patches.adopt(target[name], (original) => target[name] = original));
  };
  const work = { visitCount: 0, maxRemovals: 0, [Symbol.dispose]: () => patches.dispose() };
  let removals = 0;
  patch(EntryStore.prototype, "recordsIn", (recordsIn) =>
    function (this: EntryStore, ...args) {
      const records = recordsIn.apply(this, args);
      if (this.observer !== undefined) work.visitCount += records.length; // not the stores of its history
      return records;
    });
  patch(EntryRecords.prototype, "remove", (remove) =>
    function (this: EntryRecords, record) {
      if (removals === 0) queueMicrotask(() => removals = 0);
      work.maxRemovals = Math.max(work.maxRemovals, ++removals);
      remove.call(this, record);
    });
  patch(Slicer.prototype, "run", (run) =>
    function (this: Slicer, steps) {
      return run.call(this, { next: () => (removals = 0, steps.next()) });
    });
  return work;
}

slowTest("no cheap request does unbounded work, through any API", async (test) => {
  await using cluster = new HttpCluster(1);
  await cluster.start(1);
  await cluster.untilReady();
  using client = new RpcClient({ servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS });
  using etcd = new EtcdClient(`http://${cluster.address(1).host}:${cluster.address(1).httpPort}`);
  const headers = {
    "authorization": "Bearer any",
    "x-requested-with": "drafty",
    "x-denokv-version": "3",
    "x-denokv-database-id": await deriveDatabaseId(cluster.config.clusterId),
  };
  const http = async (path: string, body?: string, method = "POST") => {
    const response = await cluster.fetch(1, path, { method, headers, body });
    return `${response.status} ${await response.text()}`;
  };
  const putJson = (body: string) => http("/v1/kv/k?db=default&as=json", body, "PUT");
  const submit = async (...command: Parameters<typeof encodeStoreCommand>) =>
    decodeResult((await client.submit(encodeStoreCommand(...command))).result);
  const transact = (steps: Partial<Transaction>) =>
    submit("transaction", { database: "etcd", comparisons: [], operations: [], ...steps });
  const repeat = <T>(step: T) => list(MAX_TRANSACTION_STEPS, () => step);
  const deleteAll = (count: number) =>
    submit("atomic", {
      database: "etcd",
      checks: [],
      mutations: list(count, () => mutation("deleteRange", "")),
    });
  const compare = (count: number) => ({
    compare: list(count, () => ({ ...ALL_KEYS, target: "VERSION", result: "GREATER" })),
    success: [{ request_put: { key: btoa("0"), lease: 1 } }],
  });
  const fill = async () => {
    await etcd.json("lease/grant", { ID: 1, TTL: 3_600 });
    for (let at = 0; at < KEY_COUNT; at += 750) {
      await transact({ operations: list(750, (i) => ({ ...PUT, from: bytes(`${at + i}`), lease: 1n })) });
    }
  };
  const expire = async () => {
    for (let at = 0; at < KEY_COUNT; at += 750) {
      const mutations = list(750, (i) => ({ ...mutation("set", `${at + i}`), ttlMs: 1_000 }));
      await submit("atomic", { database: "etcd", checks: [], mutations });
    }
    await eventually(
      "all keys to expire",
      WAIT_TIMEOUT_MS,
      async () => !(await etcd.json("kv/range", { ...ALL_KEYS, count_only: true })).count,
    );
    return "expired";
  };
  const purge = async () => {
    await using store = await connect({ servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS });
    await Promise.all(list(KEY_COUNT, (i) => store.queue("q").enqueue(i)));
    return await http("/v1/queues/q/purge", '{"state":"all"}');
  };
  const watch = async () => {
    const ranges = list(MAX_WATCHED, () => ({ from: NONE, before: NONE }));
    const query = encodeStoreQuery("watch", { database: "etcd", keys: [], ranges, afterVersion: 0 });
    for await (const batch of client.subscribe(query)) return batch;
  };

  const cases: Case[] = [
    ["packraft: watch", /progressIndex/, 0, watch],
    ["packraft: expiry", /expired/, 0, expire],
    ["packraft: comparisons", /tooExpensive/, 0, () => transact({ comparisons: repeat(COMPARE) })],
    [
      "packraft: copies",
      /tooExpensive/,
      0,
      () => transact({ operations: repeat({ ...PUT, from: bytes("0"), keepValue: true }) }),
    ],
    ["packraft: deletes", /done/, 1, () => transact({ operations: repeat({ ...PUT, kind: "delete" }) })],
    ["packraft: 10 ranges", /done/, 1, () => deleteAll(10)],
    ["packraft: 1,000 ranges", /tooManyRanges/, 0, () => deleteAll(1_000)],
    ...(["grpc", "json"] as const).flatMap((api): Case[] => [
      [`etcd ${api}: 4 comparisons`, /"succeeded":true/, 4, () => etcd[api]("kv/txn", compare(4))],
      [`etcd ${api}: 5 comparisons`, /"code":3.*4 times/, 0, () => etcd[api]("kv/txn", compare(5))],
      [`etcd ${api}: 128 comparisons`, /"code":3.*4 times/, 0, () => etcd[api]("kv/txn", compare(128))],
      [`etcd ${api}: fields`, /16384 fields/, 0, () => etcd[api]("kv/txn", compare(5_000))],
      [
        `etcd ${api}: counts`,
        /"count":"3000"/,
        0,
        () =>
          etcd[api]("kv/txn", {
            success: list(128, () => ({ request_range: { ...ALL_KEYS, count_only: true } })),
          }),
      ],
      [
        `etcd ${api}: deletes`,
        /"deleted":"3000"/,
        1,
        () => etcd[api]("kv/txn", { success: list(128, () => ({ request_delete_range: ALL_KEYS })) }),
      ],
      [`etcd ${api}: compaction`, /^{"header/, 0, async () => {
        const { header } = await etcd.json("kv/range", { key: btoa("0") });
        return await etcd[api]("kv/compaction", { revision: header.revision });
      }],
      [`etcd ${api}: revocation`, /header/, 1, () => etcd[api]("lease/revoke", { ID: 1 })],
      [
        `etcd ${api}: watch`,
        /too large/,
        0,
        () => etcd[api]("watch", { create_request: { key: "A".repeat(24_000) } }),
      ],
    ]),
    ["JSON: field names", /400.*20000 fields/, 0, () => putJson(fields(100_000))],
    [
      "JSON: field orders",
      /400.*20000 fields/,
      0,
      () => putJson(`[${list(300, (i) => `{"${i}a":{},${fields(99).slice(1)}`)}]`),
    ],
    ["JSON: equal objects", /^"20/, 0, () => putJson(`[${list(300, () => fields(99))}]`)],
    ["JSON: objects", /400.*200000 objects/, 0, () => putJson(`[${list(200_000, () => "{}")}]`)],
    ["JSON: transaction", /400.*20000 fields/, 0, () => http("/v1/txn", fields(100_000))],
    ["JSON: enqueue", /400.*20000 fields/, 0, () => http("/v1/queues/q/messages", fields(100_000))],
    ["JSON: purge", /200.*3000/, 0, purge],
    [
      "JSON: prefix delete",
      /200.*3000/,
      1,
      () => http("/v1/kv?db=etcd&all=true", undefined, "DELETE"),
    ],
    ["JSON: watch", /^"4/, 0, () => http(`/v1/watch/${"k".repeat(30_000)}`, undefined, "GET")],
    ["KV Connect: metadata", /^"4.*1024 bytes/, 0, () => http("/", fields(1_000))],
    ["KV Connect: mutations", /400.*Too many/, 0, () => http("/kv/atomic_write", "\x12\0".repeat(900_000))],
    ["KV Connect: ranges", /400.*Too many/, 0, () => http("/kv/snapshot_read", "\n\0".repeat(900_000))],
    ["KV Connect: watch", /400.*Too many/, 0, () => http("/kv/watch", "\n\0".repeat(900_000))],
  ];

  using work = countWork();
  for (const [name, outcome, passes, send] of cases) {
    await test.step(name, async () => {
      if (!(await etcd.json("kv/range", { key: btoa("0") })).count) {
        await fill();
      }
      Object.assign(work, { visitCount: 0, maxRemovals: 0 });
      assertMatch(JSON.stringify(await send()), outcome);
      // A slice may fetch keys that it leaves to the next one.
      assertLessOrEqual(work.visitCount, 1.25 * passes * KEY_COUNT);
      assertLessOrEqual(work.maxRemovals, MAX_REMOVALS_PER_STEP);
    });
  }
});

Deno.test("creating a watch of many long keys looks up no string that V8 hashes by its length", () => {
  const watch = {
    database: "etcd",
    keys: list(30, (i) => new Uint8Array(2_000).fill(i)),
    ranges: [],
    afterVersion: 0,
    previous: true,
  };
  const { get } = Map.prototype;
  using _restore = { [Symbol.dispose]: () => Map.prototype.get = get };
  Map.prototype.get = function (key) {
    if (typeof key === "string") assertLess(key.length, 16_384);
    return get.call(this, key);
  };
  new KeyValueMachine().subscribe(encodeStoreQuery("watch", watch), () => {}).close();
});
