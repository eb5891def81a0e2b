/** A request is authorized exactly if the role suffices and every key that any of its fields can reach is in scope. */
import { assertEquals } from "@std/assert";
import {
  type ClientRequest,
  DEFAULT_RETENTION,
  LOCK_DATABASE,
  MUTATION_DEFAULTS,
  type StoreCommands,
  type StoreQueries,
} from "../../packraft/mod.ts";
import { AccessPolicy, type Identity } from "../../src/auth/mod.ts";
import { toHistoryRead } from "../../src/calls/history/requests.ts";
import fc from "../support/fast_check.ts";
import { MUTATION_KINDS } from "../support/kv/sample_commands.ts";
import {
  atomic,
  changeFields,
  consumeFields,
  encodeStoreCommand,
  encodeStoreQuery,
  queueMessage,
  range,
} from "../support/kv/store_commands.ts";

// Keys are hex strings, which sort like their bytes. 61 is "a", and 026100 is the tuple ["a"].
const hex = (digits: string) => Uint8Array.fromHex(digits);
const KEYS = [
  "00",
  "60",
  "61",
  "6162",
  "6163",
  "62",
  "63",
  "ff",
  "0261",
  "026100",
  "026100026200",
  "026162",
  "0262",
  // The locks "a" and "ab" of the plain keys, and "a" of db.
  "02000161",
  "0200016162",
  "0264620001026100ff",
]
  .flatMap((key) => [key, `${key}00`, `${key}ff`]);
const DATABASES = ["", "db", "other", LOCK_DATABASE];

/** Each scope and the keys it covers per database, stated independently of the implementation. */
const SCOPES: { database: string; prefix: string; covers: Record<string, RegExp> }[] = [
  { database: "", prefix: "", covers: { "": /^/, [LOCK_DATABASE]: /^020001(?!ff)/ } },
  { database: "", prefix: "61", covers: { "": /^61/, [LOCK_DATABASE]: /^02000161(?!ff)/ } },
  { database: "", prefix: "6162", covers: { "": /^6162/, [LOCK_DATABASE]: /^0200016162(?!ff)/ } },
  { database: "", prefix: "ff", covers: { "": /^ff/ } },
  { database: "db", prefix: "", covers: { db: /^/, [LOCK_DATABASE]: /^0264620001(?!ff)/ } },
  {
    database: "db",
    prefix: "026100",
    covers: { db: /^026100(?!ff)/, [LOCK_DATABASE]: /^0264620001026100ff(?!ff)/ },
  },
];

/** A key or range in a request, and the keys that it reaches. */
interface Field {
  readonly from: string;
  readonly before: string;
  readonly reaches: readonly string[];
}

const PROBES = [...KEYS, "03", "020002", "0264620002"];
const WHOLE_DATABASE: Field = { from: "", before: "", reaches: PROBES };
const KEY_FIELDS: Field[] = KEYS.map((key) => ({ from: key, before: "", reaches: [key] }));
const RANGE_FIELDS: Field[] = ["", ...KEYS].flatMap((from) =>
  ["", ...KEYS].map((before) => (
    { from, before, reaches: PROBES.filter((key) => key >= from && (before === "" || key < before)) }
  ))
).filter(({ reaches }) => reaches.length > 0);

const SESSION = { clientId: new Uint8Array(16), sequence: 1, acknowledgedUpTo: 0 };
const value = new Uint8Array();
const submit = (command: Uint8Array): ClientRequest => ({ type: "SubmitRequest", ...SESSION, command });
const query = (bytes: Uint8Array): ClientRequest => ({
  type: "QueryRequest",
  query: bytes,
  mode: "any",
});

/** Draws the fields of one request, and records whether all are in scope. */
class Fields {
  isInScope = true;
  needsAdmin = false;
  #database = "";
  readonly #draw: fc.GeneratorValue;
  readonly #scopes: typeof SCOPES;

  constructor(draw: fc.GeneratorValue, scopes: typeof SCOPES) {
    this.#draw = draw;
    this.#scopes = scopes;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.#draw(fc.nat, choices.length - 1)] as T;
  }

  list<T>(create: () => T): T[] {
    return Array.from({ length: this.pick([0, 1, 2, 3, 4]) }, create);
  }

  database(): string {
    return this.#database = this.pick([...DATABASES, ...this.#scopes.map(({ database }) => database)]);
  }

  /** Any scope in a database gives access to its revision. */
  knownDatabase(): string {
    const name = this.database();
    this.isInScope &&= this.#scopes.some(({ database }) => database === name);
    return name;
  }

  key(): Uint8Array {
    return hex(this.#field(KEY_FIELDS).from);
  }

  range(): { from: Uint8Array; before: Uint8Array } {
    const { from, before } = this.#field(RANGE_FIELDS);
    return { from: hex(from), before: hex(before) };
  }

  wholeDatabase(): void {
    this.#field([WHOLE_DATABASE]);
  }

  /** At most one field is out of scope where possible, because a second one would hide a missing check. */
  #field(all: readonly Field[]): Field {
    const covers = (keys: readonly string[]) =>
      this.#scopes.some(({ covers }) => keys.every((key) => covers[this.#database]?.test(key)));
    const mode = this.isInScope ? this.pick(["inside", "inside", "inside", "startsInside", "any"]) : "inside";
    const choices = all.filter(({ from, reaches }) =>
      mode === "any" || covers(mode === "inside" ? reaches : [from])
    );
    const field = this.pick(choices.length > 0 ? choices : all);
    this.isInScope &&= covers(field.reaches);
    return field;
  }
}

function drawTransaction(fields: Fields): StoreCommands["transaction"] {
  return {
    database: fields.knownDatabase(),
    comparisons: fields.list(() => ({
      ...fields.range(),
      parent: fields.pick([0, 1]),
      target: "value",
      operator: "equal",
      operand: 0n,
      value,
    })),
    operations: fields.list(() => {
      const kind = fields.pick(["put", "delete", "read", "nested"] as const);
      const keys = kind === "nested" ? {} : kind === "put" ? { from: fields.key() } : fields.range();
      const unused = { from: value, before: value, value, lease: 0n, keepValue: false, keepLease: false };
      return {
        ...unused,
        ...keys,
        kind,
        parent: fields.pick([0, 1]),
        onSuccess: fields.pick([false, true]),
        revision: 0,
      };
    }),
  };
}

type Builders<Name extends string> = Record<Name, (fields: Fields) => ClientRequest>;

// These types force a builder for every new command and query.
const ofTenant = (fields: Fields) => ({
  database: fields.database(),
  queue: fields.key(),
  tenant: hex("00"),
});

const WRITES: Builders<keyof StoreCommands | "put" | "PutRequest" | "PutManyRequest" | "DeleteRequest"> = {
  PutRequest: (fields) => ({ type: "PutRequest", ...SESSION, key: fields.key(), value }),
  PutManyRequest: (fields) => ({
    type: "PutManyRequest",
    ...SESSION,
    entries: fields.list(() => ({ key: fields.key(), value })),
  }),
  DeleteRequest: (fields) => ({ type: "DeleteRequest", ...SESSION, key: fields.key() }),
  put(fields) {
    const key = fields.key();
    return submit(Uint8Array.of(key.length, ...key, 0));
  },
  delete: (fields) => submit(encodeStoreCommand("delete", { key: fields.key() })),
  atomic(fields) {
    const fences = fields.pick([false, true])
      ? [{ database: fields.database(), name: fields.key(), fencingToken: 1 }]
      : [];
    const database = fields.database();
    const checks = fields.list(() => ({ key: fields.key(), version: fields.pick([0, 1]) }));
    const mutations = fields.list(() => {
      const kind = fields.pick(MUTATION_KINDS);
      if (kind === "enqueue") {
        const value = queueMessage({ keysIfUndelivered: fields.list(() => fields.key()) });
        return { ...MUTATION_DEFAULTS, kind, key: fields.key(), value };
      }
      if (kind !== "deleteRange") {
        return { ...MUTATION_DEFAULTS, kind, key: fields.key(), lease: fields.pick([0, 1]) };
      }
      const { from, before } = fields.range();
      return { ...MUTATION_DEFAULTS, kind, key: from, before };
    });
    return submit(atomic(mutations, { database, checks, fences }));
  },
  deleteRange(fields) {
    const database = fields.database();
    fields.needsAdmin = database === LOCK_DATABASE;
    return submit(encodeStoreCommand("deleteRange", { database, ...fields.range() }));
  },
  dropDatabase(fields) {
    const database = fields.database();
    fields.wholeDatabase();
    fields.needsAdmin = database === LOCK_DATABASE;
    return submit(encodeStoreCommand("dropDatabase", { database }));
  },
  consume: (fields) =>
    submit(
      encodeStoreCommand("consume", consumeFields({ database: fields.database(), queue: fields.key() })),
    ),
  changeMessages: (fields) =>
    submit(
      encodeStoreCommand(
        "changeMessages",
        changeFields({ database: fields.database(), queue: fields.key() }),
      ),
    ),
  configureQueue: (fields) =>
    submit(
      encodeStoreCommand("configureQueue", { database: fields.database(), queue: fields.key(), changes: [] }),
    ),
  purge: (fields) =>
    submit(encodeStoreCommand("purge", { ...ofTenant(fields), group: hex("00"), state: "any" })),
  configureTenant: (fields) =>
    submit(encodeStoreCommand("configureTenant", { ...ofTenant(fields), changes: [] })),
  retryTenant: (fields) => submit(encodeStoreCommand("retryTenant", { ...ofTenant(fields), limit: 1 })),
  purgeGroup: (fields) =>
    submit(
      encodeStoreCommand("purgeGroup", {
        database: fields.database(),
        queue: fields.key(),
        group: hex("00"),
        state: "any",
        limit: 1,
      }),
    ),
  acquireLock(fields) {
    const lock = { database: fields.database(), name: fields.key() };
    return submit(encodeStoreCommand("acquireLock", { ...lock, value: lock.name, lease: 1, wait: true }));
  },
  setHistory(fields) {
    const database = fields.database();
    fields.wholeDatabase();
    return submit(
      encodeStoreCommand("setHistory", { database, enabled: true, retention: DEFAULT_RETENTION }),
    );
  },
  compact(fields) {
    const database = fields.database();
    fields.wholeDatabase();
    return submit(encodeStoreCommand("compact", { database, revision: 1 }));
  },
  transaction: (fields) => submit(encodeStoreCommand("transaction", drawTransaction(fields))),
  aliasedLease: (fields) =>
    submit(
      encodeStoreCommand("aliasedLease", {
        database: fields.knownDatabase(),
        action: "renew",
        alias: 1n,
        ttlMs: 0,
      }),
    ),
  advanceVersion: () => submit(encodeStoreCommand("advanceVersion", { version: 1 })),
  recordBackup: () => submit(encodeStoreCommand("recordBackup", {})),
  revokeCredentials: () => submit(encodeStoreCommand("revokeCredentials", { credentials: [] })),
  // ownership_test.ts covers the lease fields.
  grantLease: () => submit(encodeStoreCommand("grantLease", { ttlMs: 1 })),
  renewLease: () => submit(encodeStoreCommand("renewLease", { lease: 1 })),
  revokeLease: () => submit(encodeStoreCommand("revokeLease", { lease: 1 })),
};

const READS: Builders<keyof StoreQueries | "GetRequest"> = {
  GetRequest: (fields) => ({
    type: "GetRequest",
    database: fields.database(),
    key: fields.key(),
    mode: "any",
  }),
  data(fields) {
    fields.wholeDatabase();
    return query(encodeStoreQuery("data", {}));
  },
  leases: () => query(encodeStoreQuery("leases", {})),
  databases(fields) {
    fields.isInScope = false;
    return query(encodeStoreQuery("databases", {}));
  },
  read: (fields) =>
    query(encodeStoreQuery("read", {
      database: fields.database(),
      ranges: fields.list(() =>
        range({
          ...fields.range(),
          limit: fields.pick([0, 1]),
          reverse: fields.pick([false, true]),
          select: fields.pick(["entries", "keys", "count"] as const),
        })
      ),
    })),
  readMany: (fields) =>
    query(encodeStoreQuery("readMany", {
      database: fields.database(),
      keys: fields.list(() => fields.key()),
      ranges: fields.list(() => fields.range()),
    })),
  readIfSmall: (fields) =>
    query(encodeStoreQuery("readIfSmall", { database: fields.database(), range: range(fields.range()) })),
  transaction: (fields) => query(encodeStoreQuery("transaction", drawTransaction(fields))),
  queueMessage: (fields) =>
    query(
      encodeStoreQuery("queueMessage", {
        database: fields.database(),
        queue: fields.key(),
        id: { version: 1, position: 0 },
      }),
    ),
  queueMessages: (fields) =>
    query(
      encodeStoreQuery("queueMessages", {
        database: fields.database(),
        queue: fields.key(),
        state: "ready",
        start: hex("00"), // a position in the queue, which gives no access to other keys
        reverse: fields.pick([false, true]),
        limit: 10,
        upToVersion: Number.MAX_SAFE_INTEGER,
      }),
    ),
  queueStats: (fields) =>
    query(encodeStoreQuery("queueStats", { database: fields.database(), queue: fields.key() })),
  queueSettings: (fields) =>
    query(encodeStoreQuery("queueSettings", { database: fields.database(), queue: fields.key() })),
  queueGroups: (fields) =>
    query(
      encodeStoreQuery("queueGroups", {
        database: fields.database(),
        queue: fields.key(),
        onlyBlocked: false,
        limit: 1,
      }),
    ),
  queueTenants: (fields) =>
    query(encodeStoreQuery("queueTenants", { ...ofTenant(fields), filter: "all", limit: 1 })),
  tenantStats: (fields) => query(encodeStoreQuery("tenantStats", ofTenant(fields))),
  tenantGroups: (fields) =>
    query(encodeStoreQuery("tenantGroups", { ...ofTenant(fields), onlyBlocked: false, limit: 1 })),
  tenantMessages: (fields) =>
    query(
      encodeStoreQuery("tenantMessages", {
        ...ofTenant(fields),
        group: hex(""),
        state: "ready",
        start: hex("00"),
        reverse: false,
        limit: 10,
        upToVersion: 1,
      }),
    ),
  groupMessages: (fields) =>
    query(
      encodeStoreQuery("groupMessages", {
        database: fields.database(),
        queue: fields.key(),
        group: hex("00"),
        state: "ready",
        start: hex("00"),
        reverse: false,
        limit: 10,
        upToVersion: 1,
      }),
    ),
  revisionAt: (fields) =>
    query(encodeStoreQuery("revisionAt", { database: fields.knownDatabase(), timeMs: 1 })),
  historyStatus: (fields) => query(encodeStoreQuery("historyStatus", { database: fields.knownDatabase() })),
  readHistory: (fields) =>
    query(
      encodeStoreQuery("readHistory", {
        ...toHistoryRead(fields.database(), { key: hex("00") }, 0),
        ...fields.range(),
      }),
    ),
  keyHistory: (fields) =>
    query(
      encodeStoreQuery("keyHistory", {
        database: fields.database(),
        key: fields.key(),
        upToRevision: 0,
        limit: 0,
      }),
    ),
  aliasedLeases(fields) {
    const database = fields.knownDatabase();
    const alias = fields.pick([0n, 1n]);
    if (alias === 0n) fields.wholeDatabase();
    return query(
      encodeStoreQuery("aliasedLeases", { database, alias, ranges: fields.list(() => fields.range()) }),
    );
  },
  watch(fields) {
    const database = fields.database();
    const keys = fields.list(() => fields.key());
    const ranges = fields.list(() => fields.range());
    if (keys.length + ranges.length === 0) fields.wholeDatabase();
    return {
      type: "SubscribeRequest",
      query: encodeStoreQuery("watch", {
        database,
        keys,
        ranges,
        afterVersion: 0,
        previous: fields.pick([false, true]),
      }),
    };
  },
};

for (const [name, build] of [...Object.entries(WRITES), ...Object.entries(READS)]) {
  const isRead = Object.values(READS).includes(build);
  Deno.test(`the ${isRead ? "read" : "write"} ${name} is authorized exactly if the role suffices and every field is in scope`, async () => {
    const property = fc.property(fc.gen(), fc.shuffledSubarray(SCOPES, { maxLength: 3 }), (draw, scopes) => {
      const fields = new Fields(draw, scopes);
      const request = build(fields);
      for (const role of ["read", "write"] as const) {
        const isAllowed = (scopes: Identity["scopes"]) =>
          new AccessPolicy().authorize({ name: "app", role, scopes }, request, true) === undefined;
        const hasRole = (isRead || role === "write") &&
          !["advanceVersion", "recordBackup", "revokeCredentials", "leases"].includes(name) &&
          !fields.needsAdmin;
        assertEquals(isAllowed("everywhere"), hasRole);
        assertEquals(
          isAllowed(scopes.map(({ database, prefix }) => ({ database, prefix: hex(prefix) }))),
          hasRole && fields.isInScope,
        );
      }
    });
    await fc.assert(property, { numRuns: name === "atomic" ? 2_000 : 400 });
  });
}
