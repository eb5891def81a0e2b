/**
 * Who is known by what, and what he may do: the policy that every door asks.
 */
import { assert, assertEquals } from "@std/assert";
import { createHash } from "node:crypto";
import { encodeTupleKey } from "../../src/encodings/mod.ts";
import {
  ByteWriter,
  type ClientRequest,
  LOCK_DATABASE,
  type Mutation,
  STORE_COMMANDS,
  STORE_QUESTIONS,
  type StoreCommands,
  type StoreQuestions,
} from "../../packraft/mod.ts";
import { AccessPolicy, ANYBODY, bearerTokenIn, type Grant, OWN_PROCESS } from "../../src/auth/mod.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/access_policy.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const sha256 = (text: string) => new Uint8Array(createHash("sha256").update(text).digest());
const bytes = (text: string) => new TextEncoder().encode(text);
const NONE = new Uint8Array();
const SESSION = { clientId: new Uint8Array(16), sequence: 1, answeredUpTo: 0 };

const READER: Grant = { name: "reader", role: "read", scopes: "everywhere", tokenHash: sha256("r") };
const WRITER: Grant = { name: "writer", role: "write", scopes: "everywhere", tokenHash: sha256("w") };
const ADMIN: Grant = { name: "admin", role: "admin", scopes: "everywhere", tokenHash: sha256("a") };
const SHOP: Grant = {
  name: "shop",
  role: "write",
  scopes: [{ space: "", prefix: bytes("shop/") }, { space: "db", prefix: encodeTupleKey(["orders"]) }],
  tokenHash: undefined,
};
const KEY_VALUE_STORE = true;
const policyWith = (...grants: Grant[]) => new AccessPolicy({ grants, sha256 });

Deno.test("without grants everybody is an admin, whatever he shows", () => {
  const policy = new AccessPolicy();
  assertEquals([policy.identify({}), policy.identify({ token: "x" })], [ANYBODY, ANYBODY]);
  assertEquals(policy.refusalOf(policy.identify({}), { type: "SnapshotRequest" }), undefined);
});

Deno.test("a token is known by its hash, and a certificate by its name", () => {
  const policy = policyWith(READER, WRITER, SHOP);
  assertEquals(policy.identify({ token: "w" }), WRITER);
  assertEquals(policy.identify({ certificateName: "shop" }), SHOP);
  for (const stranger of [{}, { token: "" }, { token: "W" }, { certificateName: "other" }]) {
    assertEquals(policy.identify(stranger), undefined);
  }
  // Who shows a wrong token is told so, though his certificate would do.
  assertEquals(policy.identify({ token: "x", certificateName: "shop" }), undefined);
  assertEquals(policy.refusalOf(undefined, { type: "PingRequest" })?.code, "unauthenticated");
});

Deno.test("each role may do what the ones before it may, and what is its own", () => {
  const policy = policyWith(READER, WRITER, ADMIN);
  const allowed = (request: ClientRequest) =>
    [READER, WRITER, ADMIN].filter((who) => policy.refusalOf(who, request) === undefined).map((who) =>
      who.name
    );
  const key = bytes("k");
  for (const type of ["PingRequest", "StatusRequest", "MembersRequest"] as const) {
    assertEquals(allowed(type === "StatusRequest" ? { type, includeActivity: true } : { type }), [
      "reader",
      "writer",
      "admin",
    ]);
  }
  assertEquals(allowed({ type: "GetRequest", key, mode: "leader" }), ["reader", "writer", "admin"]);
  assertEquals(allowed({ type: "SubscribeRequest", question: bytes("?") }), ["reader", "writer", "admin"]);
  assertEquals(allowed({ type: "PutRequest", ...SESSION, key, value: key }), ["writer", "admin"]);
  assertEquals(allowed({ type: "SubmitRequest", ...SESSION, command: bytes("?") }), ["writer", "admin"]);
  assertEquals(allowed({ type: "SnapshotRequest" }), ["admin"]);
  assertEquals(allowed({ type: "TransferRequest", to: 0 }), ["admin"]);
  assertEquals(allowed({ type: "ConsoleRequest", line: "" }), ["admin"]);
  assertEquals(
    policy.refusalOf(READER, { type: "PutRequest", ...SESSION, key, value: key })?.message,
    "reader has the role read, and this needs write",
  );
});

function commandOf<Name extends keyof StoreCommands>(name: Name, fields: StoreCommands[Name]): ClientRequest {
  const writer = new ByteWriter();
  writer.raw(Uint8Array.of(0, STORE_COMMANDS[name].number));
  STORE_COMMANDS[name].schema.write(writer, fields);
  return { type: "SubmitRequest", ...SESSION, command: writer.finish() };
}

function questionOf<Name extends keyof StoreQuestions>(
  name: Name,
  fields: StoreQuestions[Name],
): ClientRequest {
  const writer = new ByteWriter();
  writer.raw(Uint8Array.of(0, STORE_QUESTIONS[name].number));
  STORE_QUESTIONS[name].schema.write(writer, fields);
  const question = writer.finish();
  return name === "watch"
    ? { type: "SubscribeRequest", question }
    : { type: "QueryRequest", question, mode: "any" };
}

function mutation(kind: Mutation["kind"], key: string, before = ""): Mutation {
  const numbers = { expiresAtMs: 0, ttlMs: 0, lease: 0, sumMin: NONE, sumMax: NONE, sumClamp: false };
  return { kind, key: bytes(key), before: bytes(before), value: NONE, encoding: "bytes", ...numbers };
}

const range = (from: string, before: string) => ({ from: bytes(from), before: bytes(before) });
const FULL_RANGE = { limit: 0, reverse: false, select: "pairs" } as const;

Deno.test("who is limited to scopes reaches all keys there, by every way, and none elsewhere", () => {
  const policy = policyWith(SHOP);
  const inside: ClientRequest[] = [];
  const outside: ClientRequest[] = [];
  const ways = (key: string): ClientRequest[] => [
    { type: "GetRequest", key: bytes(key), mode: "leader" },
    { type: "PutRequest", ...SESSION, key: bytes(key), value: NONE },
    {
      type: "PutManyRequest",
      ...SESSION,
      pairs: ["shop/1", key, "shop/2"].map((one) => ({ key: bytes(one), value: NONE })),
    },
    { type: "DeleteRequest", ...SESSION, key: bytes(key) },
    { type: "SubmitRequest", ...SESSION, command: Uint8Array.of(key.length, ...bytes(key), 0) },
    commandOf("delete", { key: bytes(key) }),
    commandOf("atomic", { space: "", checks: [{ key: bytes(key), version: 0 }], mutations: [] }),
    ...(["set", "delete", "sum", "setVersionstamped"] as const).map((kind) =>
      commandOf("atomic", {
        space: "",
        checks: [],
        mutations: [mutation("set", "shop/1"), mutation(kind, key)],
      })
    ),
    questionOf("watch", { space: "", keys: [bytes("shop/1"), bytes(key)], ranges: [], afterVersion: 0 }),
  ];
  const rangeWays = (from: string, before: string): ClientRequest[] => [
    commandOf("atomic", { space: "", checks: [], mutations: [mutation("deleteRange", from, before)] }),
    commandOf("deleteSome", { space: "", ...range(from, before) }),
    questionOf("read", { space: "", ranges: [{ ...range(from, before), ...FULL_RANGE }] }),
    questionOf("watch", { space: "", keys: [], ranges: [range(from, before)], afterVersion: 0 }),
  ];
  inside.push(
    ...ways("shop/"),
    ...ways("shop/a"),
    ...rangeWays("shop/", "shop0"),
    ...rangeWays("shop/a", "shop/b"),
  );
  outside.push(...ways("shop"), ...ways("shop0"), ...ways("a"), ...rangeWays("shop/", "shop1"));
  outside.push(...rangeWays("", "shop/a"), ...rangeWays("shop/", ""), ...rangeWays("", ""));

  const orders = {
    from: encodeTupleKey(["orders"]),
    before: Uint8Array.of(...encodeTupleKey(["orders"]), 0xff),
  };
  inside.push(questionOf("read", { space: "db", ranges: [{ ...orders, ...FULL_RANGE }] }));
  outside.push(
    questionOf("read", { space: "other", ranges: [{ ...orders, ...FULL_RANGE }] }),
    questionOf("watch", { space: "", keys: [], ranges: [], afterVersion: 0 }),
    questionOf("data", {}),
    questionOf("spaces", {}),
    commandOf("dropSpace", { space: "db" }),
    { type: "DataRequest", mode: "leader" },
    // What nobody here understands may be about any key.
    { type: "SubmitRequest", ...SESSION, command: Uint8Array.of(0, 200) },
    { type: "SubmitRequest", ...SESSION, command: Uint8Array.of(0) },
    { type: "SubmitRequest", ...SESSION, command: Uint8Array.of(0, STORE_COMMANDS.atomic.number, 0xff) },
    { type: "QueryRequest", question: bytes("?"), mode: "leader" },
  );
  for (const request of inside) {
    assertEquals(policy.refusalOf(SHOP, request, KEY_VALUE_STORE), undefined, Deno.inspect(request));
  }
  for (const request of outside) {
    assertEquals(policy.refusalOf(SHOP, request, KEY_VALUE_STORE)?.code, "forbidden", Deno.inspect(request));
  }
  golden("out-of-scope", String(policy.refusalOf(SHOP, { type: "DataRequest", mode: "leader" })?.message));
});

Deno.test("a token for the tuples of one name is not for those of a longer name that begins with the same bytes", () => {
  const policy = policyWith(SHOP);
  const [key, other] = [encodeTupleKey(["orders", 1]), encodeTupleKey(["orders\0of others"])];
  const codesFor = (key: Uint8Array) =>
    [
      commandOf("atomic", { space: "db", checks: [{ key, version: 0 }], mutations: [] }),
      questionOf("watch", { space: "db", keys: [key], ranges: [], afterVersion: 0 }),
      questionOf("read", {
        space: "db",
        ranges: [{ from: key, before: Uint8Array.of(...key, 0), ...FULL_RANGE }],
      }),
    ].map((request) => policy.refusalOf(SHOP, request, KEY_VALUE_STORE)?.code);
  assertEquals(codesFor(key), [undefined, undefined, undefined]);
  assertEquals(codesFor(other), ["forbidden", "forbidden", "forbidden"]);
});

Deno.test("another state machine has no keys, so a token for some does nothing there", () => {
  const policy = policyWith(SHOP, WRITER);
  // What would be a put of a key in its scope, or a look at one.
  const put = { type: "SubmitRequest", ...SESSION, command: Uint8Array.of(5, ...bytes("shop/"), 0) } as const;
  const question = questionOf("read", { space: "", ranges: [{ ...range("shop/", "shop0"), ...FULL_RANGE }] });
  for (const request of [put, question]) {
    assertEquals(policy.refusalOf(SHOP, request, KEY_VALUE_STORE), undefined);
    assertEquals(policy.refusalOf(SHOP, request)?.code, "forbidden");
    assertEquals(policy.refusalOf(WRITER, request), undefined);
  }
});

Deno.test("a token for some plain keys is for the locks with such names too", () => {
  const policy = policyWith(SHOP);
  const codeFor = (name: string, space = LOCK_DATABASE) => {
    const key = encodeTupleKey([name]);
    const set = { ...mutation("setVersionstamped", ""), key };
    const before = Uint8Array.of(...key, 0xff);
    return [
      commandOf("atomic", { space, checks: [], mutations: [set] }),
      questionOf("read", { space, ranges: [{ from: key, before, ...FULL_RANGE }] }),
    ].map((request) => policy.refusalOf(SHOP, request, KEY_VALUE_STORE)?.code);
  };
  assertEquals(codeFor("shop/till"), [undefined, undefined]);
  assertEquals(codeFor("shop"), ["forbidden", "forbidden"]);
  assertEquals(codeFor("shop/till", "other"), ["forbidden", "forbidden"]);
});

Deno.test("the end of a prefix of the largest bytes is the end of all keys", () => {
  const top: Grant = { ...SHOP, scopes: [{ space: "", prefix: Uint8Array.of(0xff, 0xff) }] };
  const read = (before: Uint8Array) =>
    questionOf("read", { space: "", ranges: [{ from: Uint8Array.of(0xff, 0xff), before, ...FULL_RANGE }] });
  assertEquals(policyWith(top).refusalOf(top, read(NONE), KEY_VALUE_STORE), undefined);
});

Deno.test("new grants: who is as before stays current, who was changed or removed does not", () => {
  const policy = policyWith(READER, WRITER, ADMIN);
  const [reader, writer, admin] = ["r", "w", "a"].map((token) => policy.identify({ token }));
  assert(reader !== undefined && writer !== undefined && admin !== undefined);
  let calls = 0;
  const end = policy.onChange(() => calls++);
  policy.replace([{ ...READER }, { ...WRITER, role: "read" }]);
  assertEquals([reader, writer, admin, OWN_PROCESS].map((who) => policy.isCurrent(who)), [
    true,
    false,
    false,
    true,
  ]);
  assertEquals(policy.identify({ token: "a" }), undefined);
  end();
  policy.replace([]);
  assertEquals([calls, policy.isOpen, policy.identify({ token: "r" })], [1, false, undefined]);
});

Deno.test("the token of an HTTP request stands behind the word Bearer", () => {
  assertEquals(["Bearer abc", "bearer  abc ", "Basic abc", "Bearer", "", null].map(bearerTokenIn), [
    "abc",
    "abc",
    undefined,
    undefined,
    undefined,
    undefined,
  ]);
});

Deno.test("a refusal fits into a response, however many scopes a token has", () => {
  const scopes = Array.from({ length: 100 }, () => ({ space: "€".repeat(21), prefix: new Uint8Array() }));
  const refusal = new AccessPolicy().refusalOf({ name: "many", role: "write", scopes }, {
    type: "SubmitRequest",
    clientId: new Uint8Array(16),
    sequence: 1,
    answeredUpTo: 0,
    command: new Uint8Array(),
  });
  golden("many-scopes", String(refusal?.message));
});
