/**
 * The writers and readers besides the library: the CLI, the JSON API, the etcd API and `openKv`.
 *
 * @module
 */
import assert from "node:assert/strict";
import { deserialize } from "node:v8";
import { type Kv, RequestError } from "../../../src/client/public.ts";
import type { HttpCluster } from "../../support/api/http_node.ts";
import { SILENT_IO } from "../../support/cli/capture.ts";
import { main } from "../../../src/cli/main.ts";
import { concat } from "@std/bytes";
import {
  assertData,
  assertRejected,
  assertText,
  decodeUtf8,
  isPlain,
  type Location,
  type Readers,
  type Writer,
} from "./matrix.ts";
import { type Sample, type Stored, utf8 } from "./samples.ts";

/** Calls one node. Rejected input throws a `RequestError`, as in the library. */
export class Tools {
  constructor(readonly cluster: HttpCluster) {}

  get address(): string {
    return `127.0.0.1:${this.cluster.servers[0]?.port}`;
  }

  /** Resolves to the file that the command saved, or else its output. */
  async cli(words: string[], stdin: string | Uint8Array = ""): Promise<Uint8Array> {
    const output: Uint8Array[] = [];
    let saved: Uint8Array | undefined;
    let errors = "";
    const out = (data: string | Uint8Array) => void output.push(toBytes(data));
    const exitCode = await main([...words, "--server", this.address, "--timeout", "30s"], {
      ...SILENT_IO,
      out,
      print: (text) => Promise.resolve(out(text)),
      err: (text) => errors += text,
      input: () => toBytes(stdin),
      stream: () => ReadableStream.from([toBytes(stdin)]),
      save: (_, bytes) => saved = bytes,
    });
    if (exitCode === 2) throw new RequestError(errors);
    assert.equal(exitCode, 0, errors);
    return saved ?? concat(output);
  }

  async http(method: string, path: string, body?: string | Uint8Array): Promise<Uint8Array> {
    const response = await this.cluster.fetch(1, path, { method, body: body as BodyInit });
    const bytes = await response.bytes();
    if (response.status === 400) throw new RequestError(parse(bytes).error);
    assert.equal(response.status, 200, decodeUtf8(bytes));
    return bytes;
  }
}

export const parse = (bytes: Uint8Array) => JSON.parse(decodeUtf8(bytes) ?? "");
const toBytes = (input: unknown) => typeof input === "string" ? utf8(input).bytes : input as Uint8Array;
const dbFlags = (db: string) => db === "" ? ["--native"] : ["--db", db];
const dbQuery = (db: string) => db === "" ? "?" : `?db=${db}`;
const keyPath = ({ db, key }: Location) => `/v1/kv/${encodeURIComponent(key)}${dbQuery(db)}`;
const fitsInJson = ({ kind }: Sample) => kind !== "object";
/** A body is bytes, so it cannot carry a lone surrogate. */
const fitsInBody = (sample: Sample) => fitsInJson(sample) && "bytes" in sample.plain;

/** Built as text, because `JSON.stringify` cannot write a 64-bit integer. */
function valueField({ kind, input }: Sample, isPlainKey: boolean): string {
  if (kind === "json") return `"json":${`${input}`.trim()}`;
  if (kind === "bytes") return `"value":{"hex":"${toBytes(input).toHex()}"}`;
  return `"${isPlainKey ? "value" : "json"}":${JSON.stringify(input)}`;
}

function transaction({ db, key }: Location, sample: Sample): string {
  const keyJson = !isPlain(db) && key.startsWith("[") ? key : JSON.stringify(key);
  return `{"writes":[{"set":${keyJson},${valueField(sample, isPlain(db))}}]}`;
}

export function toolWriters(tools: Tools): Writer[] {
  return [{
    name: "drafty put",
    accepts: fitsInBody,
    write: ({ db, key }, { kind, input }) =>
      tools.cli(["put", key, "-", "--as", kind, ...dbFlags(db)], toBytes(input)),
  }, {
    name: "drafty atomic",
    accepts: fitsInJson,
    embedsJson: true,
    write: (location, sample) =>
      tools.cli(["atomic", ...dbFlags(location.db)], transaction(location, sample)),
  }, {
    name: "PUT /v1/kv",
    accepts: fitsInBody,
    write: (location, { kind, input }) =>
      tools.http("PUT", `${keyPath(location)}&as=${kind}`, toBytes(input)),
  }, {
    name: "POST /v1/txn",
    accepts: fitsInJson,
    embedsJson: true,
    write: (location, sample) =>
      tools.http("POST", `/v1/txn${dbQuery(location.db)}`, transaction(location, sample)),
  }];
}

/** Writers that take a database's key only as a tuple. `kv` is the database "shop". */
export function tupleWriters(tools: Tools, kv: Kv): Writer[] {
  return [{
    name: "drafty import",
    accepts: fitsInJson,
    embedsJson: true,
    write({ db, key }, sample) {
      const fields = JSON.stringify({ db: db || undefined, key: isPlain(db) ? key : [key] }).slice(1, -1);
      return tools.cli(["import", "-"], `{${fields},${valueField(sample, isPlain(db))}}\n`);
    },
  }, {
    name: "the database's own API",
    accepts: (sample) => fitsInBody(sample) && sample.kind !== "json",
    write({ db, key }, { input }) {
      if (db === "shop") return kv.set([key], input);
      if (db === "") return tools.http("PUT", keyPath({ db, key }), toBytes(input));
      return tools.http(
        "POST",
        "/v3/kv/put",
        JSON.stringify({ key: btoa(key), value: toBytes(input).toBase64() }),
      );
    },
  }];
}

export function toolReaders(tools: Tools): Readers {
  const readWhole = (...flags: string[]) => async ({ db, key }: Location, expected: Stored) => {
    const get = () => tools.cli(["get", key, ...flags, ...dbFlags(db)]);
    if ("bytes" in expected) assertData(await get(), expected);
    else if (!expected.isJson || hasLoneSurrogate(expected.data)) await assertRejected(get, "use --json");
    else assertText(decodeUtf8(await get()) ?? "", expected.data);
  };
  return {
    "drafty get --raw": readWhole("--raw"),
    "drafty get --out": readWhole("--out", "file"),
    async "drafty get --json"({ db, key }, expected) {
      assertFields(parse(await tools.cli(["get", key, "--json", ...dbFlags(db)])), expected, { db });
    },
    async "GET /v1/kv"(location, expected) {
      const body = await tools.http("GET", keyPath(location));
      if ("bytes" in expected) assertData(body, expected);
      else if (!expected.isJson) assertData(deserialize(body), expected);
      else if (hasLoneSurrogate(expected.data)) assertData(parse(body), expected);
      else assertText(decodeUtf8(body) ?? "", expected.data);
    },
    async "GET /v1/kv as an entry"(location, expected) {
      assertFields(parse(await tools.http("GET", `${keyPath(location)}&format=entry`)), expected, location);
    },
    async "GET /v1/kv with iso_dates"(location, expected) {
      const path = `${keyPath(location)}&iso_dates`;
      assertFields(parse(await tools.http("GET", `${path}&format=entry`)), expected, {
        ...location,
        isoDates: true,
      });
      if ("bytes" in expected || !expected.isJsonWithDates) return;
      assert.equal(decodeUtf8(await tools.http("GET", path)), JSON.stringify(expected.data));
    },
    async "the etcd API"({ db, key }, expected) {
      if (db !== "etcd") return;
      const { kvs } = parse(await tools.http("POST", "/v3/kv/range", `{"key":"${toBytes(key).toBase64()}"}`));
      assertData(Uint8Array.fromBase64(kvs[0].value ?? ""), expected);
    },
  };
}

/** Writes a printed entry's key and value back, character for character. */
export async function writeBack(tools: Tools, location: Location): Promise<void> {
  const printed = decodeUtf8(await tools.http("GET", `${keyPath(location)}&format=entry`)) ?? "";
  const write = printed.replace('"key"', '"set"').replace(/"version":"\w{20}".*?"lease":null,/, "");
  await tools.http("POST", `/v1/txn${dbQuery(location.db)}`, `{"writes":[${write}]}`);
}

export function httpProducer(tools: Tools): Writer {
  return {
    name: "POST /v1/queues",
    accepts: fitsInJson,
    write({ key }, sample) {
      const body = `{${valueField(sample, false)},"backoff_schedule_ms":[],"keys_if_undelivered":["${key}"]}`;
      return tools.http("POST", `/v1/queues/${key}/messages`, body);
    },
  };
}

export function cliProducer(tools: Tools): Writer {
  return {
    name: "drafty queue enqueue",
    accepts: fitsInBody,
    write({ key }, { kind, input }) {
      const flags = kind === "json" ? [] : ["--as", kind];
      return tools.cli(["queue", "enqueue", key, "-", ...flags], toBytes(input));
    },
  };
}

/** They leave the job in its queue. */
export function toolWorkers(tools: Tools): Readers {
  return {
    async "drafty queue list"({ key }, expected) {
      assertFields(
        parse(await tools.cli(["queue", "list", key, "--state", "ready", "--json"]))[0],
        expected,
        { isoDates: true },
      );
    },
    async "POST /v1/queues/claim"({ key }, expected) {
      const { message } = parse(await tools.http("POST", `/v1/queues/${key}/claim`));
      assertFields(message, expected, { isoDates: true });
      await tools.http("POST", `/v1/queues/${key}/release`, JSON.stringify({ receipt: message.receipt }));
    },
  };
}

function assertFields(
  { value, json, v8, lossy }: Record<string, unknown>,
  expected: Stored,
  { db, isoDates = false }: { db?: string; isoDates?: boolean },
): void {
  if ("bytes" in expected) {
    assert.deepEqual(value, decodeUtf8(expected.bytes) ?? { hex: expected.bytes.toHex() });
    return;
  }
  const hasJson = expected.isJson || (isoDates && expected.isJsonWithDates);
  assert.equal(JSON.stringify(json), hasJson ? JSON.stringify(expected.data) : undefined);
  const isExact = expected.isJson && !expected.isLossy;
  assert.equal(lossy, hasJson && !isExact || undefined);
  // On a plain key, `json` alone would be written back as text.
  if (isExact && db !== "") assert.equal(v8, undefined);
  else assertData(deserialize(Uint8Array.fromHex(`${v8}`)), expected);
}

function hasLoneSurrogate(data: unknown): boolean {
  return typeof data === "string" && !data.isWellFormed();
}
