/**
 * A sample of every store command, and a transaction for every mutation kind. All keys start with "k".
 *
 * @module
 */
import { DEFAULT_RETENTION, MUTATION, type Mutation, type StoreCommands } from "../../../packraft/mod.ts";
import { bytes } from "./commands.ts";
import {
  atomic,
  changeFields,
  configureQueue,
  consumeFields,
  encodeStoreCommand,
  mutation,
  putTransaction,
  queueMessage,
} from "./store_commands.ts";

/** The type forces a sample for every new command. */
const FIELDS: StoreCommands = {
  delete: { key: bytes("k") },
  atomic: { database: "db", checks: [], mutations: [mutation("set", "k", "v", { ttlMs: 5 })] },
  grantLease: { ttlMs: 1 },
  renewLease: { lease: 1 },
  revokeLease: { lease: 1 },
  acquireLock: { database: "db", name: bytes("k"), value: bytes("v"), lease: 1, wait: true },
  dropDatabase: { database: "db" },
  deleteRange: { database: "", from: bytes("k1"), before: bytes("k2") },
  advanceVersion: { version: 1_000 },
  recordBackup: {},
  revokeCredentials: { credentials: ["certificate:shop:0"] },
  consume: consumeFields(),
  changeMessages: changeFields(),
  configureQueue: { database: "", queue: bytes("k"), changes: [{ name: "concurrency", value: 1 }] },
  purgeGroup: { database: "", queue: bytes("k"), group: bytes("g"), state: "any", limit: 1 },
  purge: { database: "", queue: bytes("k"), tenant: bytes("t"), group: bytes("g"), state: "any" },
  configureTenant: {
    database: "",
    queue: bytes("k"),
    tenant: bytes("t"),
    changes: [{ name: "isPaused", value: 1 }],
  },
  retryTenant: { database: "", queue: bytes("k"), tenant: bytes("t"), limit: 1 },
  setHistory: { database: "db", enabled: true, retention: DEFAULT_RETENTION },
  transaction: putTransaction("db", "k"),
  compact: { database: "db", revision: 1 },
  aliasedLease: { database: "etcd", action: "grant", alias: -1n, ttlMs: 1 },
};

const KINDS = MUTATION.shape.kind === "record" ? MUTATION.shape.fields.kind : undefined;
export const MUTATION_KINDS = (KINDS?.kind === "oneOf" ? KINDS.names : []) as readonly Mutation["kind"][];

const RESULT = { json: bytes("1"), error: "" };

/** Keyed by command name or "atomic KIND". */
export const SAMPLE_COMMANDS: ReadonlyMap<string, Uint8Array> = new Map([
  ["put", Uint8Array.of(1, ...bytes("k"), 1, ...bytes("v"))],
  ...Object.entries(FIELDS).map(([name, fields]) =>
    [name, encodeStoreCommand(name as keyof StoreCommands, fields)] as const
  ),
  ...MUTATION_KINDS.map((kind) => {
    const range = kind === "deleteRange" ? { before: bytes("k2") } : {};
    return [
      `atomic ${kind}`,
      atomic([mutation(kind, "k1", kind === "enqueue" ? queueMessage() : "", range)]),
    ] as const;
  }),
  [
    "atomic enqueue with controls",
    atomic([mutation("enqueue", "k1", queueMessage({}, { group: bytes("g") }))]),
  ],
  [
    "atomic enqueue with a tenant",
    atomic([mutation("enqueue", "k1", queueMessage({}, { tenant: bytes("t") }))]),
  ],
  [
    "atomic enqueue with a replacement",
    atomic([
      mutation(
        "enqueue",
        "k1",
        queueMessage({}, {}, { ids: [{ version: 1, position: 0 }], writable: [] }),
      ),
    ]),
  ],
  [
    "atomic enqueue with an outcome",
    atomic([mutation("enqueue", "k1", queueMessage({}, { outcome: { key: bytes("k2"), ttlMs: 1 } }))]),
  ],
  [
    "atomic enqueue with an outcome prefix",
    atomic([
      mutation("enqueue", "k1", queueMessage({}, { outcome: { key: bytes("k"), ttlMs: 1, isPrefix: true } })),
    ]),
  ],
  [
    "atomic enqueue after an outcome",
    atomic([mutation("enqueue", "k1", queueMessage({}, {}, undefined, [bytes("k2")]), { ttlMs: 1 })]),
  ],
  [
    "atomic with a claim",
    encodeStoreCommand("atomic", {
      database: "",
      checks: [],
      mutations: [],
      claims: [{ queue: bytes("k"), id: { version: 1, position: 0 }, claim: 2, completes: true, ...RESULT }],
    }),
  ],
  [
    "consume with a result",
    encodeStoreCommand("consume", consumeFields({ results: [{ position: 0, ...RESULT }] })),
  ],
  [
    "atomic enqueue with a conditional replacement",
    atomic([
      mutation(
        "enqueue",
        "k1",
        queueMessage({}, {}, { ids: [{ version: 1, position: 0 }], writable: [], checksum: 0 }),
      ),
    ]),
  ],
  ["configureQueue with a tenant limit", configureQueue("k", { tenantMaxJobs: 1 })],
  ["configureQueue with a timed pause", configureQueue("k", { pauseMs: 1 })],
]);
