/**
 * Crosses writers with readers, and has the library's own. It runs in Deno and in Node.
 *
 * @module
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { inspect } from "node:util";
import { type Client, RequestError, type Value } from "../../../src/client/public.ts";
import { type KeySample, type Outcome, type Sample, type Stored, utf8 } from "./samples.ts";

export const DATABASES = ["", "etcd", "shop"];
export const isPlain = (db: string) => db === "" || db === "etcd";
export const open = (client: Client, db: string) => db === "" ? client : client.database(db);

/** A key, or the name of a queue. */
export interface Location {
  readonly db: string;
  readonly key: string;
}

export interface Writer {
  readonly name: string;
  readonly accepts: (sample: Sample) => boolean;
  /** Whether it sends JSON as a part of a larger document. */
  readonly embedsJson?: boolean;
  /** Throws a `RequestError` if the input is rejected. */
  write(location: Location, sample: Sample): Promise<unknown>;
}

/** By name, functions that assert that a location holds `expected`. They run in order. */
export type Readers = Record<string, (location: Location, expected: Stored) => Promise<void>>;

/** Writes each sample to a key with each writer, and reads it with each reader. */
export async function crossValues(
  client: Client,
  samples: readonly Sample[],
  writers: Writer[],
  readers: Readers,
) {
  for (const db of DATABASES) {
    await forEachWrite(db, samples, writers, async (location, sample, writer) => {
      const plain = writer.embedsJson && sample.reparsed || sample.plain;
      const expected = isPlain(db) ? plain : sample.database;
      await checkWrite(() => writer.write(location, sample), location, expected, readers);
      if ("rejected" in expected) assert.equal(await open(client, db).get(location.key), undefined);
      else await checkUpdates(client, location, sample, expected);
    });
  }
}

/** Likewise for jobs. Each gets a queue of its own. */
export async function crossJobs(
  client: Client,
  samples: readonly Sample[],
  writers: Writer[],
  readers: Readers,
) {
  await forEachWrite("", samples, writers, async (location, sample, writer) => {
    await checkWrite(() => writer.write(location, sample), location, sample.database, readers);
    if ("rejected" in sample.database) assert.equal((await client.queue(location.key).stats()).ready, 0);
  });
  await assertRejected(() => client.queue("mail").enqueue(Buffer.from("a")), "message is a Buffer");
}

/** Writes each key with each writer, and checks that no other key was written. */
export async function crossKeys(
  client: Client,
  keys: readonly KeySample[],
  writers: Writer[],
  readers: Readers,
) {
  const sample: Sample = { kind: "bytes", input: utf8("v").bytes, plain: utf8("v"), database: utf8("v") };
  await Promise.all(DATABASES.map(async (db) => {
    const store = open(client, db);
    for (const [key, tuple] of keys) {
      for (const writer of writers.filter(({ accepts }) => accepts(sample))) {
        await withContext(`${writer.name} of the key ${key} in "${db}"`, async () => {
          await store.deleteRange({ all: true });
          const isRejected = !isPlain(db) && typeof tuple === "string";
          const expected = isRejected ? { rejected: tuple } : sample.plain;
          await checkWrite(() => writer.write({ db, key }, sample), { db, key }, expected, readers);
          const entries = await store.list({}).toArray();
          const found = entries.map((entry) => isPlain(db) ? entry.keyText : entry.keyTuple);
          assert.deepEqual(found, isRejected ? [] : [isPlain(db) ? key : tuple]);
          for (const { keyText } of entries) assert.ok(await store.get(keyText));
        });
      }
    }
  }));
}

async function forEachWrite(
  db: string,
  samples: readonly Sample[],
  writers: Writer[],
  check: (location: Location, sample: Sample, writer: Writer) => Promise<void>,
) {
  for (const sample of samples) {
    const input = inspect(sample.input, { maxStringLength: 200 });
    const checks = writers.filter(({ accepts }) => accepts(sample)).map((writer) => {
      const location = { db, key: crypto.randomUUID() };
      return withContext(`${writer.name} of ${input} in "${db}"`, () => check(location, sample, writer));
    });
    await Promise.all(checks);
  }
}

async function checkWrite(
  write: () => Promise<unknown>,
  location: Location,
  expected: Outcome,
  readers: Readers,
) {
  if ("rejected" in expected) return await assertRejected(write, expected.rejected);
  await write();
  for (const [name, read] of Object.entries(readers)) await withContext(name, () => read(location, expected));
}

/** An update that returns its argument must keep the value, and must succeed where it is asked for the right kind. */
async function checkUpdates(client: Client, { db, key }: Location, sample: Sample, stored: Stored) {
  const store = open(client, db);
  const check = (options: object, expected: Outcome) =>
    checkWrite(() => store.update(key, (old) => old, options), { db, key }, expected, libraryReaders(client));
  if ("data" in stored) {
    await check({ text: true }, typeof stored.data === "string" ? stored : { rejected: "is not a string" });
    return await check({}, stored);
  }
  const unchanged = decodeUtf8(stored.bytes) === undefined ? { rejected: "not valid UTF-8" } : stored;
  await check({ text: true }, unchanged);
  if (!isPlain(db)) await check({}, { rejected: "is stored as bytes" });
  if (sample.kind !== "text") await check({ json: true }, sample.reparsed ?? unchanged);
}

export function libraryWriters(client: Client): Writer[] {
  const accepts = ({ kind }: Sample) => kind !== "json";
  return [
    { name: "put()", accepts, write: ({ db, key }, { input }) => open(client, db).put(key, input as Value) },
    {
      name: "atomic().set()",
      accepts,
      write: ({ db, key }, { input }) => open(client, db).atomic().set(key, input as Value).commit(),
    },
    {
      name: "update()",
      accepts: ({ kind }) => kind === "text" || kind === "object",
      write: ({ db, key }, { kind, input }) =>
        open(client, db).update(key, () => input, { text: kind === "text" }),
    },
    {
      name: "put() with json",
      accepts: ({ kind, database }) => kind === "json" && "data" in database,
      embedsJson: true,
      write: ({ db, key }, { input }) => open(client, db).put(key, JSON.parse(`${input}`), { json: true }),
    },
  ];
}

export function libraryReaders(client: Client): Readers {
  return {
    async "get()"({ db, key }, expected) {
      const entry = await open(client, db).get(key);
      assert.ok(entry);
      assert.equal(entry.encoding, "bytes" in expected ? "bytes" : "v8");
      assertData(entry.data, expected);
      if ("bytes" in expected) {
        assert.equal(entry.text, new TextDecoder("utf-8", { ignoreBOM: true }).decode(expected.bytes));
      } else if (expected.isJson) assertText(entry.text, expected.data);
      else assert.throws(() => entry.text, RequestError);
    },
  };
}

export function libraryProducers(client: Client): Writer[] {
  const options = (key: string) => ({ backoffScheduleMs: [], keysIfUndelivered: [key] });
  return [{
    name: "enqueue()",
    accepts: canEnqueue,
    write: ({ key }, { input }) => client.queue(key).enqueue(input, options(key)),
  }, {
    name: "atomic().enqueue()",
    accepts: canEnqueue,
    write: ({ key }, { input }) => client.atomic().enqueue(key, input, options(key)).commit(),
  }];
}

/** The handler fails the job, which makes it a dead letter. */
export function libraryWorker(client: Client): Readers {
  return {
    async "listen()"({ key }, expected) {
      const stop = new AbortController();
      let received: unknown;
      await client.queue(key).listen((message) => {
        received = message;
        throw new Error("undeliverable");
      }, { signal: stop.signal, onError: () => stop.abort() });
      assertData(received, expected);
    },
  };
}

/** `crossJobs` checks that a Buffer is rejected. */
function canEnqueue({ kind, input }: Sample): boolean {
  return kind !== "json" && !Buffer.isBuffer(input);
}

export function assertData(actual: unknown, expected: Stored): void {
  if ("data" in expected) return assert.deepEqual(actual, expected.data);
  assert.ok(actual instanceof Uint8Array);
  assert.deepEqual(Uint8Array.from(actual), expected.bytes);
}

/** The text of a JavaScript value is a string itself, and otherwise JSON. */
export function assertText(actual: string, data: unknown): void {
  assert.deepEqual(typeof data === "string" ? actual : JSON.parse(actual), data);
}

export async function assertRejected(call: () => Promise<unknown>, text: string): Promise<void> {
  await assert.rejects(
    async () => await call(),
    (error) => error instanceof RequestError && error.message.includes(text),
  );
}

export function decodeUtf8(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

async function withContext(context: string, run: () => Promise<void>): Promise<void> {
  try {
    await run();
  } catch (cause) {
    throw new Error(context, { cause });
  }
}
