/**
 * Bugs in the key-value store. Most affect all nodes equally, so only a comparison with the model detects
 * them.
 *
 * @module
 */
import {
  type Atomic,
  ByteReader,
  ByteWriter,
  type Schema,
  STORE_COMMANDS,
  STORE_QUERIES,
  type Watch,
} from "../../packraft/mod.ts";
import { type KeyValueMachine, Store } from "../../src/kv/mod.ts";
import type { Mutant, StoreReplica } from "../mutant.ts";

const STORE_CLIENTS = { storeClients: 3, thinkMs: 100, safetyMs: 10_000 } as const;

/** Returns a factory for stores with a patched state machine. */
export function storeWith(tamper: (machine: KeyValueMachine) => void): () => Store {
  return () => {
    const store = new Store();
    tamper(store.machine);
    return store;
  };
}

/** Rewrites each transaction before it is applied. */
export function rewriteAtomics(change: (atomic: Atomic) => Atomic): () => Store {
  const { number, schema } = STORE_COMMANDS.atomic;
  return storeWith((machine) => {
    const apply = machine.apply.bind(machine);
    machine.apply = (command, context) => apply(changed(command, number, schema, change), context);
  });
}

/** Rewrites each watch request. */
function rewriteWatches(change: (watch: Watch) => Watch): () => Store {
  const { number, schema } = STORE_QUERIES.watch;
  return storeWith((machine) => {
    const subscribe = machine.subscribe.bind(machine);
    machine.subscribe = (query, listener) => subscribe(changed(query, number, schema, change), listener);
  });
}

/** Rewrites a command or query if it has this opcode. */
export function changed<T>(
  bytes: Uint8Array,
  number: number,
  schema: Schema<T>,
  change: (fields: T) => T,
): Uint8Array {
  if (bytes[0] !== 0 || bytes[1] !== number) return bytes;
  const writer = new ByteWriter();
  writer.raw(bytes.subarray(0, 2));
  schema.write(writer, change(schema.read(new ByteReader(bytes, 2))));
  return writer.finish();
}

/**
 * Makes the replica handle requests of this type as if no command were partly applied, so that they do not
 * wait for a long command to finish.
 */
function ignoreGate(replica: StoreReplica, type: string): void {
  const { slicer } = replica.store;
  const handle = replica.request.bind(replica);
  replica.request = (requester, request) => {
    if (request.type !== type) return handle(requester, request);
    const overrides = { isPaused: false, assertReadable() {} };
    Object.defineProperties(slicer, Object.getOwnPropertyDescriptors(overrides));
    handle(requester, request);
    for (const name of Object.keys(overrides)) Reflect.deleteProperty(slicer, name);
  };
}

export const STORE_MUTANTS: readonly Mutant[] = [
  {
    name: "atomic-without-checks",
    summary: "a transaction is applied although its version check fails",
    origin: "a lost update",
    hooks: () => ({ createStore: rewriteAtomics((atomic) => ({ ...atomic, checks: [] })) }),
    settings: STORE_CLIENTS,
  },
  {
    name: "fence-ignored",
    summary: "a fenced write is applied although its lock has a new holder",
    origin: "a lock that only its holder checks",
    hooks: () => ({ createStore: rewriteAtomics((atomic) => ({ ...atomic, fences: [] })) }),
    settings: { coordinationClients: 3 },
  },
  {
    name: "quota-from-local-setting",
    summary: "each node enforces its own storage quota instead of the logged one",
    origin: "configuration that leaks into a replicated state machine",
    hooks: (node) => ({
      createStore: storeWith((machine) =>
        machine.quota = { effectiveBytes: [3_000, 2_000][node - 1] ?? 200 }
      ),
    }),
    scenario: "storage-quota",
  },
  {
    name: "atomic-partly-applied",
    summary: "a rejected transaction keeps its earlier mutations",
    origin: "denokv and Deno's own database: a set followed by a sum on a non-numeric value",
    hooks: () => ({
      createStore: storeWith((machine) => {
        const { number, schema } = STORE_COMMANDS.atomic;
        const apply = machine.apply.bind(machine);
        machine.apply = (command, context) => {
          const result = apply(command, context);
          const isRejected = command[0] === 0 && command[1] === number && result[0] === 2;
          const first = (atomic: Atomic) => ({ ...atomic, mutations: atomic.mutations.slice(0, 1) });
          if (isRejected) apply(changed(command, number, schema, first), context);
          return result;
        };
      }),
    }),
    settings: STORE_CLIENTS,
  },
  {
    name: "reads-between-slices",
    summary: "a stale read is served while a command is partly applied",
    origin: "a reader that predates sliced commands",
    hooks: () => ({ afterStart: (replica) => ignoreGate(replica, "QueryRequest") }),
    scenario: "reads-during-long-command",
  },
  {
    name: "snapshot-between-slices",
    summary: "a snapshot contains part of a command",
    origin: "assuming that every event loop iteration ends between two entries",
    hooks: () => ({ afterStart: (replica) => ignoreGate(replica, "SnapshotRequest") }),
    scenario: "crash-during-long-command",
  },
  {
    name: "install-strands-readers",
    summary: "readers keep waiting for a command that an installed snapshot has replaced",
    origin: "a wake-up that only the usual path sends",
    hooks: () => ({
      createStore: storeWith((machine) => {
        const { slicer } = machine;
        const restore = machine.restore.bind(machine);
        const whenFinished = slicer.whenFinished.bind(slicer);
        let restoreCount = 0;
        machine.restore = (...args) => (restoreCount++, restore(...args));
        slicer.whenFinished = (wake, count = restoreCount) =>
          whenFinished(() => count === restoreCount && wake());
      }),
    }),
    scenario: "install-during-long-command",
  },
  {
    name: "ttl-cut-short",
    summary: "keys expire after half their TTL",
    origin: "a lease that expires while its holder is working",
    hooks: () => ({
      createStore: rewriteAtomics((atomic) => ({
        ...atomic,
        mutations: atomic.mutations.map((one) => ({ ...one, ttlMs: Math.ceil(one.ttlMs / 2) })),
      })),
    }),
    settings: STORE_CLIENTS,
  },
  {
    name: "renewal-ignored",
    summary: "renewing a lease does not extend it",
    origin: "a keep-alive that is acknowledged but not applied",
    hooks: () => ({
      createStore: storeWith((machine) => {
        const apply = machine.apply.bind(machine);
        machine.apply = (command, context) => {
          const isRenewal = command[0] === 0 && command[1] === STORE_COMMANDS.renewLease.number;
          const { index, digest, timeMs } = context;
          return apply(command, isRenewal ? { index, digest, timeMs, elapsedMs: 0 } : context);
        };
      }),
    }),
    settings: STORE_CLIENTS,
  },
  {
    name: "watch-skips",
    summary: "a watch resumed on another node misses the next change",
    origin: "an off-by-one in the start revision",
    hooks: () => ({
      createStore: rewriteWatches((watch) => ({ ...watch, afterVersion: watch.afterVersion + 1 })),
    }),
    settings: STORE_CLIENTS,
  },
  {
    name: "watch-repeats",
    summary: "a watch resumed on another node repeats the last change",
    origin: "an off-by-one in the start revision",
    hooks: () => ({
      createStore: rewriteWatches((watch) => ({
        ...watch,
        afterVersion: Math.max(1, watch.afterVersion - 1),
      })),
    }),
    settings: STORE_CLIENTS,
  },
];
