/** What any API writes, every API reads, unless the write is rejected: the rules of `docs/reference/values.md`. */
import { Buffer } from "node:buffer";
import { fileURLToPath } from "node:url";
import { assert, assertEquals } from "@std/assert";
import { type Client, connect, openKv } from "../../../src/client/public.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import fc from "../../support/fast_check.ts";
import { programProblem, testOnProcesses } from "../../support/registration.ts";
import {
  assertData,
  assertRejected,
  crossJobs,
  crossKeys,
  crossValues,
  DATABASES,
  libraryProducers,
  libraryReaders,
  libraryWorker,
  libraryWriters,
  open,
  type Readers,
} from "./matrix.ts";
import { inexactJson, json, KEYS, type KeySample, object, SAMPLES, text } from "./samples.ts";
import {
  cliProducer,
  httpProducer,
  parse,
  toolReaders,
  Tools,
  toolWorkers,
  toolWriters,
  tupleWriters,
  writeBack,
} from "./tools.ts";

/** Of each kind. The nightly runs use other seeds. */
const GENERATED_COUNT = 3;
const generate = <T>(arbitrary: fc.Arbitrary<T>) => fc.sample(arbitrary, { numRuns: GENERATED_COUNT });

const documents = await generate(
  fc.array(fc.jsonValue({ stringUnit: "binary" }), { minLength: 5 }).map((items) => JSON.stringify(items)),
);
// A double prints with at most 17 significant digits, and these have 19 with their suffix.
const longIds = await generate(fc.bigInt(10n ** 17n, 9n * 10n ** 17n));
const samples = [
  ...SAMPLES,
  ...documents.map(json),
  ...documents.map((document) => object(JSON.parse(document), document)),
  ...(await generate(fc.string({ unit: "binary" }))).map(text),
  ...longIds.map((id) => inexactJson(`{"id":${id}1}`, `${id}1 at `)),
];
const keyPart = fc.oneof(fc.string({ unit: "grapheme" }), fc.maxSafeInteger(), fc.boolean());
const tuples = await generate(fc.array(keyPart, { minLength: 1 }));
const keys = [...KEYS, ...tuples.map((tuple): KeySample => [JSON.stringify(tuple), tuple])];

testOnProcesses(
  `every writer agrees with every reader (seed ${fc.readConfigureGlobal().seed})`,
  async (test) => {
    await using cluster = new HttpCluster(1);
    await cluster.start(1);
    const tools = new Tools(cluster);
    await using client = await connect(tools.address, { timeoutMs: 30_000 });
    using kv = await openKv(tools.address, { database: "shop", timeoutMs: 30_000 });
    const writers = [...libraryWriters(client), ...toolWriters(tools)];
    const readers = { ...libraryReaders(client), ...toolReaders(tools) };
    const rewriter: Readers = {
      async "writing the printed entry back"(location, expected) {
        await writeBack(tools, location);
        assertData((await open(client, location.db).get(location.key))?.data, expected);
      },
    };

    await test.step("keys", () => crossKeys(client, keys, writers, { ...readers, ...rewriter }));
    await test.step("a prefix can end in a slash", () => checkPrefixes(client, tools));
    await test.step("input that has no UTF-8 form is rejected", async () => {
      const set = (key: string) =>
        tools.http("POST", "/v1/txn?db=etcd", `{"writes":[{"set":${key},"value":""}]}`);
      await assertRejected(() => set('["a"]'), "key must be a string");
      await assertRejected(() => set('"\\ud800"'), "key contains a lone surrogate");
    });
    await test.step("values, and updates of them", async () => {
      await crossValues(client, samples, [...writers, ...tupleWriters(tools, kv)], {
        ...readers,
        async "openKv()"({ db, key }, expected) {
          if (db === "shop") assertData((await kv.get([key])).value, expected);
        },
        ...rewriter,
      });
    });
    await test.step("jobs, and their dead letters", async () => {
      const workers = { ...toolWorkers(tools), ...libraryWorker(client) };
      await crossJobs(client, samples, [...libraryProducers(client), httpProducer(tools)], {
        ...workers,
        ...readers,
      });
      // The CLI cannot name a key for undelivered jobs.
      await crossJobs(client, samples, [cliProducer(tools)], workers);
    });
    await test.step("an object that a value repeats many times still arrives as JSON", async () => {
      const template = { body: "x".repeat(1_000) };
      const mails = Array.from({ length: 50 }, (_, to) => ({ to, template }));
      await client.queue("mails").enqueue(mails);
      assertEquals(parse(await tools.http("POST", "/v1/queues/mails/claim")).message.json, mails);
      await client.database("shop").put("mails", mails);
      assertEquals(parse(await tools.http("GET", "/v1/kv/mails?db=shop")), mails);
    });
    await test.step("a list converts valid Dates on request, and writing both forms back keeps them", async () => {
      await client.database("rows").put("a", { at: new Date(0) });
      await client.database("rows").put("b", { at: new Date(NaN) });
      const [{ json, v8 }, invalid] = parse(await tools.http("GET", "/v1/kv?db=rows&iso_dates")).entries;
      assertEquals([json, invalid.json], [{ at: "1970-01-01T00:00:00.000Z" }, undefined]);
      const write = (json: object) =>
        tools.http("POST", "/v1/txn?db=rows", JSON.stringify({ writes: [{ set: ["c"], json, v8 }] }));
      await assertRejected(() => write({ ...json, edited: true }), "different values");
      await write(json);
      assertEquals((await client.database("rows").get("c"))?.data, { at: new Date(0) });
      await client.dropDatabase("rows");
    });
    await test.step("an undefined field does not keep an object from arriving as JSON", async () => {
      await client.database("shop").put("mail", { to: "ada", cc: undefined });
      assertEquals(parse(await tools.http("GET", "/v1/kv/mail?db=shop")), { to: "ada" });
      assertEquals(parse(await tools.http("GET", "/v1/kv/mail?db=shop&format=entry")).json, { to: "ada" });
      assertEquals(parse(await tools.cli(["get", "mail", "--db", "shop"])), { to: "ada" });
    });
    await test.step("a media type that ends in +json is JSON", async () => {
      const headers = { "content-type": "application/cloudevents+json; charset=utf-8" };
      const response = await cluster.fetch(1, "/v1/kv/event?db=shop", {
        method: "PUT",
        headers,
        body: '{"a":1}',
      });
      await response.bytes();
      assertEquals((await client.database("shop").get("event"))?.data, { a: 1 });
    });
    await test.step("writes that other languages could not read say what to do instead", async (test) => {
      const bytes = Uint8Array.of(0, 255);
      await test.step("bytes from update()", () =>
        assertRejected(() => client.database("shop").update("icon", () => bytes), "put() with ifVersion"));
      await test.step("a dead letter on an etcd key", async () => {
        const queue = client.database("etcd").queue("mail");
        const options = { keysIfUndelivered: ["failed"] };
        await assertRejected(() => queue.enqueue({ to: "ada" }, options), "send the message as bytes");
        await queue.enqueue(bytes, options);
        await queue.enqueue({ to: "ada" });
      });
      await test.step("a nested Buffer", () =>
        assertRejected(
          () => client.queue("mail").enqueue({ file: Buffer.from(bytes) }),
          "if only JavaScript reads it",
        ));
    });
    await test.step("export and import of all that", () => checkExport(client, tools));
    await test.step({
      name: "the library on Node",
      ignore: programProblem("node") !== undefined,
      fn: () => runOnNode(tools.address),
    });
  },
);

async function checkPrefixes(client: Client, tools: Tools): Promise<void> {
  const site = client.database("site");
  const cli = (line: string, stdin?: string) => tools.cli([...line.split(" "), "--db", "site"], stdin);
  await site.put("docs", "index");
  for (
    const deletePrefix of [
      () => site.deleteRange({ prefix: "docs/" }),
      () => cli("delete --prefix docs/"),
      () => cli("atomic", "delete --prefix docs/"),
      () => tools.http("DELETE", "/v1/kv?db=site&prefix=docs/"),
      () => tools.http("POST", "/v1/txn?db=site", '{"writes":[{"delete_prefix":"docs/"}]}'),
    ]
  ) {
    await site.put("docs/a", "page");
    assertEquals(parse(await cli("list docs/ --start a --end z --count")), 1);
    await deletePrefix();
    assertEquals((await site.list({}).toArray()).map(({ keyText }) => keyText), ["docs"]);
  }
  await assertRejected(() => cli("delete docs/"), "ends in a slash");
}

async function checkExport(client: Client, tools: Tools): Promise<void> {
  const readAll = async () => {
    const lists = await Promise.all(DATABASES.map((db) => open(client, db).list({}).toArray()));
    return lists.map((list) =>
      list.map(({ key, encoding, value }) => `${key.toHex()} ${encoding} ${value.toHex()}`)
    );
  };
  const before = await readAll();
  assert(before.every((list) => list.length > samples.length));
  const exported = await tools.cli(["export", "--all", "-"]);
  for (const db of DATABASES) await open(client, db).deleteRange({ all: true });
  await tools.cli(["import", "-"], exported);
  assertEquals(await readAll(), before);
}

async function runOnNode(address: string): Promise<void> {
  const run = async (program: string, ...args: string[]) => {
    const signal = AbortSignal.timeout(240_000);
    const { success, stdout, stderr } = await new Deno.Command(program, { args, signal }).output();
    assert(success, new TextDecoder().decode(stderr));
    return new TextDecoder().decode(stdout);
  };
  const bundle = await Deno.makeTempFile({ suffix: ".mjs" });
  try {
    const source = fileURLToPath(new URL("on_node.ts", import.meta.url));
    await run(Deno.execPath(), "bundle", "--quiet", "--output", bundle, source);
    assertEquals(await run("node", bundle, address, ...documents), "passed\n");
  } finally {
    await Deno.remove(bundle);
  }
}
