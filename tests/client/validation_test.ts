/**
 * Every client call rejects invalid options before it sends anything.
 */
import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { Client, connect, Kv, openKv, RequestError, RpcCalls, RpcClient } from "../../src/client/mod.ts";
import { suggestOption } from "../../src/calls/validation.ts";
import { FakeTime } from "../support/client/fake_time.ts";

const servers = [{ host: "localhost", port: 1 }];
// The client is closed, so a call that passes validation fails with a different error.
const client = new RpcClient({ servers });
client.close();
const calls = new RpcCalls(client, new FakeTime());
const store = new Client(calls);
const address = { host: "h", peerPort: 1, clientPort: 2 };

const JOB_SET_METHODS = {
  stats: [],
  list: ["ready"],
  find: ["id"],
  retryAll: [],
  purge: [],
  pause: [],
  resume: [],
  configure: [{}],
  settings: [],
  groups: [],
};

/** The arguments that precede each method's options; null if it has none. */
const METHODS: [object, Record<string, unknown[] | null>][] = [
  [client, {
    put: ["k", "v"],
    delete: ["k"],
    get: ["k"],
    call: null,
    stream: null,
    submit: ["c"],
    query: ["q"],
    queryStream: ["q"],
    readKey: null, // its callers validate
    subscribe: ["q"],
    openSubscription: ["q"],
    members: [],
    register: [1, address],
    deregister: [1],
    move: [1, address],
    transfer: [1],
    consent: [1],
    ping: [],
    status: [],
    snapshot: [],
    console: [""],
    createSuccessor: null,
    holdWrites: null,
    describeWait: null,
    recentFailures: null,
    close: null,
  }],
  [store, {
    database: ["d"],
    databases: [],
    dropDatabase: ["d"],
    get: ["k"],
    put: ["k", "v"],
    delete: ["k"],
    deleteRange: [{ all: true }],
    atomic: [],
    list: [{}],
    count: [{}],
    getRanges: [[]],
    watch: [{}],
    queue: ["q"],
    lease: [],
    lock: ["l"],
    elect: ["l", () => {}],
    lockHolder: ["l"],
    waitForOutcome: ["l"],
    getOutcomes: [["l"]],
    tryLock: ["l"],
    observe: ["l"],
    getMany: [[]],
    update: ["k", () => 1],
    touch: ["k"],
    increment: ["k", 1],
    close: null,
  }],
  [store.queue("q"), {
    ...JOB_SET_METHODS,
    enqueue: [1],
    listen: [() => {}],
    get: ["id"],
    update: ["id", 1],
    cancel: ["id"],
    retry: ["id"],
    tenant: null,
    tenants: [],
  }],
  [store.queue("q").tenant("t"), JOB_SET_METHODS],
  [store.history, {
    enable: [],
    disable: [],
    status: [],
    compact: [1],
    changes: ["k"],
  }],
  [store.cluster, {
    status: [],
    members: [],
    addMember: [1, address],
    updateMember: [1, address],
    removeMember: [1],
    transferLeadership: [1],
    snapshot: [],
  }],
  [store.admin, {
    backup: [() => {}],
    recordBackup: [],
    leases: [],
    revokeLease: [1],
    locks: [],
    queues: [],
  }],
  [store.atomic(), {
    check: null,
    set: ["k", "v"],
    enqueue: ["q", 1],
    setVersionstamped: ["k", "v"],
    delete: ["k"],
    deleteRange: [{ all: true }],
    sum: ["k", 1n],
    min: ["k", 1n],
    complete: null, // its last argument is the result
    max: ["k", 1n],
    commit: [],
  }],
];

async function assertInvalid(call: () => unknown, reason: string, label?: string): Promise<void> {
  const error = await assertRejects(async () => await call(), RequestError, undefined, label);
  assertEquals(error.reason, reason, label);
}

Deno.test("every method rejects unknown options and options that are not an object", async () => {
  for (const [target, methods] of METHODS) {
    const prototype = Object.getPrototypeOf(target);
    const parent = Object.getPrototypeOf(prototype);
    const properties = {
      ...parent !== Object.prototype && Object.getOwnPropertyDescriptors(parent),
      ...Object.getOwnPropertyDescriptors(prototype),
    };
    for (const [name, { value: method }] of Object.entries(properties)) {
      const args = methods[name];
      if (name === "constructor" || method === undefined || args === null) continue;
      if (args === undefined) throw new Error(`add ${name}() to METHODS`);
      const callWith = (options: unknown) => () => {
        const result = method.call(target, ...args, options);
        return result.next?.() ?? result;
      };
      for (const options of [{ ifMatch: undefined }, { toString: 1 }]) {
        await assertInvalid(callWith(options), "unknownOption", name);
      }
      for (const options of [5, "v", null, [], new Date(), Promise.resolve(), new AbortController().signal]) {
        await assertInvalid(callWith(options), "invalidOption", name);
      }
    }
  }
});

Deno.test("connection options are validated, including nested ones", async () => {
  for (const options of [{ timeout: 1 }, { cluster: { name: "a" } }, { tls: { caFile: "a" } }] as object[]) {
    await assertInvalid(() => new RpcClient({ servers, ...options }), "unknownOption");
    await assertInvalid(() => connect("localhost:1", options), "unknownOption");
    await assertInvalid(() => openKv({ servers, ...options }), "unknownOption");
  }
  await assertInvalid(() => connect("localhost:1", { database: "d" } as never), "unknownOption");
});

Deno.test("option values of the wrong type are rejected", async () => {
  for (const lease of [7, 0, "7", null, { id: 7 }, Promise.resolve()] as never[]) {
    await assertInvalid(() => store.put("k", "v", { lease }), "invalidOption");
    await assertInvalid(() => store.atomic().set("k", "v", { lease }), "invalidOption");
  }
  await assertInvalid(() => store.list({}, { reverse: "false" as never }), "invalidOption");
  await assertInvalid(() => store.lock("l", { value: {} as never }), "invalidOption");
  await assertInvalid(() => store.watch({}, { signal: new AbortController() as never }), "invalidOption");
  await assertInvalid(() => store.watch({ keys: "k" as never }), "invalidOption");
});

Deno.test("an option misplaced in the value or the address is rejected", async () => {
  const value = { value: Uint8Array.of(1), encoding: "bytes", ttlMs: 1_000 } as const;
  await assertInvalid(() => store.put("k", value), "unknownOption");
  await assertInvalid(() => store.atomic().set("k", value), "unknownOption");
  const withTimeout = { ...address, timeoutMs: 1 };
  await assertInvalid(() => store.cluster.addMember(1, withTimeout), "unknownOption");
});

Deno.test("a mistaken argument never deletes everything", async () => {
  for (const selector of [/^a/, new Map(), Promise.resolve(), new Uint8Array(), store.list()] as never[]) {
    await assertInvalid(() => store.deleteRange(selector), "invalidOption");
  }
  await assertRejects(() => store.dropDatabase(undefined as never), RequestError);
});

Deno.test("suggestions cover typos and the names that other clients use", () => {
  const known = ["ttlMs", "expiresAt", "lease", "timeoutMs", "signal", "insecure", "tls"];
  const expected = {
    ttl: "ttlMs",
    EX: "ttlMs",
    expiresIn: "ttlMs",
    expireAt: "expiresAt",
    leaseId: "lease",
    timeout_ms: "timeoutMs",
    singal: "signal",
    secure: "tls",
    colour: undefined,
  };
  for (const [name, option] of Object.entries(expected)) {
    assertEquals(suggestOption(name, known)?.split('"')[1], option, name);
  }
});

Deno.test("Kv rejects mistaken options but ignores those of a wrapping library", async () => {
  const kv = new Kv(calls, "d");
  for (const options of [{ expiresIn: 1 }, { ttlMs: 1 }, { lease: 1 }, { nx: true }, 5] as never[]) {
    await assertRejects(() => kv.set(["k"], 1, options), TypeError);
  }
  for (const expiry of [{ ttl: 1 }, { expireIn: "1" }] as object[]) {
    assertThrows(() => kv.atomic().mutate({ type: "set", key: ["k"], value: 1, ...expiry }), TypeError);
  }
  await assertRejects(() => kv.delete(["k"], { versionstamp: "0" } as never), TypeError);
  assertThrows(() => kv.list({ prefix: [] }, { reversed: true } as never), TypeError);
  kv.atomic().set(["k"], 1, { expireIn: 1, retry: 3 } as never);
});

Deno.test("a token with a trailing newline is reported as such, not as having the wrong length", async () => {
  await assertInvalid(() => new RpcClient({ servers, token: "secret\n" }), "untrimmedToken");
});

Deno.test("every public method names itself in its errors, once", async () => {
  const prefixes = {
    Client: "",
    AtomicOperation: "",
    Admin: "admin.",
    Cluster: "cluster.",
    DatabaseHistory: "history.",
    Queue: "queue.",
  };
  for (const [className, prefix] of Object.entries(prefixes)) {
    const [target, methods] = METHODS.find(([target]) => target.constructor.name === className)!;
    for (const [name, args] of Object.entries(methods)) {
      if (args === null) continue;
      const method = Reflect.get(target, name);
      const { operation, message } = await assertRejects(async () => {
        const result = method.call(target, ...args, { colour: 1 });
        await (result.next?.() ?? result);
      }, RequestError);
      assertEquals([method.name, operation], [name, prefix + name]);
      assertEquals(message.split(";")[0], `${operation}(): unknown option "colour"`);
    }
  }
});

Deno.test("missing addresses are blamed on the environment variable that they usually come from", async () => {
  await assertRejects(() => connect(undefined as never), RequestError, "environment variable");
});

Deno.test("common mistakes in a transaction are explained", async () => {
  const entry = { key: ["k"], versionstamp: null } as never;
  for (const handle of [store, store.database()]) {
    assertThrows(() => handle.atomic().check(entry, undefined as never), RequestError, "check(entry.key,");
  }
  assertThrows(() => store.database().atomic().delete(entry), RequestError, "got an object");
  const [writes, checks] = [store.atomic(), store.atomic()];
  for (let i = 0; i < 1_001; i++) writes.delete("k");
  for (let i = 0; i < 101; i++) checks.check("k", null);
  await assertRejects(() => writes.commit(), RequestError, "at most 1000 writes, got 1001; split it");
  await assertRejects(() => checks.commit(), RequestError, "at most 100 checks, got 101; split it");
});
