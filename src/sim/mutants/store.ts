/**
 * Bugs of the key-value store, alike on every node: only a judge that knows what the store should do can notice them.
 *
 * @module
 */
import {
  type Atomic,
  ByteReader,
  ByteWriter,
  type Schema,
  STORE_COMMANDS,
  STORE_QUESTIONS,
  type Watch,
} from "../../../packraft/mod.ts";
import { type KeyValueMachine, Store } from "../../kv/mod.ts";
import type { Mutant } from "../mutant.ts";

const STORE_CLIENTS = { storeClients: 3, thinkMs: 100, safetyMs: 10_000 } as const;

/** A store whose machine was tampered with. */
function storeWith(tamper: (machine: KeyValueMachine) => void): () => Store {
  return () => {
    const store = new Store();
    tamper(store.machine);
    return store;
  };
}

/** Does a different atomic from the one that was asked for. */
function otherAtomics(change: (atomic: Atomic) => Atomic): () => Store {
  const { number, schema } = STORE_COMMANDS.atomic;
  return storeWith((machine) => {
    const apply = machine.apply.bind(machine);
    machine.apply = (command, place) => apply(changed(command, number, schema, change), place);
  });
}

/** Begins a watch at a different place from the one that was asked for. */
function otherWatches(change: (watch: Watch) => Watch): () => Store {
  const { number, schema } = STORE_QUESTIONS.watch;
  return storeWith((machine) => {
    const subscribe = machine.subscribe.bind(machine);
    machine.subscribe = (question, told) => subscribe(changed(question, number, schema, change), told);
  });
}

function changed<T>(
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

export const STORE_MUTANTS: readonly Mutant[] = [
  {
    name: "atomic-without-checks",
    summary: "an atomic is done though a key is no longer as its client saw it",
    origin: "a lost update",
    hooks: () => ({ makeStore: otherAtomics((atomic) => ({ ...atomic, checks: [] })) }),
    settings: STORE_CLIENTS,
  },
  {
    name: "atomic-by-halves",
    summary: "what an atomic did before the mutation that is refused stays done",
    origin: "denokv, and Deno's own database: a set before a sum on what is no number",
    hooks: () => ({
      makeStore: storeWith((machine) => {
        const { number, schema } = STORE_COMMANDS.atomic;
        const apply = machine.apply.bind(machine);
        machine.apply = (command, place) => {
          const result = apply(command, place);
          const isRefused = command[0] === 0 && command[1] === number && result[0] === 2;
          const first = (atomic: Atomic) => ({ ...atomic, mutations: atomic.mutations.slice(0, 1) });
          if (isRefused) apply(changed(command, number, schema, first), place);
          return result;
        };
      }),
    }),
    settings: STORE_CLIENTS,
  },
  {
    name: "ttl-cut-short",
    summary: "pairs go after half of the time that they were given",
    origin: "a lease that ends while its holder works",
    hooks: () => ({
      makeStore: otherAtomics((atomic) => ({
        ...atomic,
        mutations: atomic.mutations.map((one) => ({ ...one, ttlMs: Math.ceil(one.ttlMs / 2) })),
      })),
    }),
    settings: STORE_CLIENTS,
  },
  {
    name: "renewal-forgotten",
    summary: "a lease that was renewed ends as if it had not been",
    origin: "a keep-alive that is answered, and not carried out",
    hooks: () => ({
      makeStore: storeWith((machine) => {
        const apply = machine.apply.bind(machine);
        machine.apply = (command, place) => {
          const isRenewal = command[0] === 0 && command[1] === STORE_COMMANDS.renewLease.number;
          const { index, digest, timeMs } = place;
          return apply(command, isRenewal ? { index, digest, timeMs, elapsedMs: 0 } : place);
        };
      }),
    }),
    settings: STORE_CLIENTS,
  },
  {
    name: "watch-skips",
    summary: "whoever goes on watching at another node misses the next change",
    origin: "a revision counted from the wrong end",
    hooks: () => ({
      makeStore: otherWatches((watch) => ({ ...watch, afterVersion: watch.afterVersion + 1 })),
    }),
    settings: STORE_CLIENTS,
  },
  {
    name: "watch-repeats",
    summary: "whoever goes on watching at another node is told the last change again",
    origin: "a revision counted from the wrong end",
    hooks: () => ({
      makeStore: otherWatches((watch) => ({ ...watch, afterVersion: Math.max(1, watch.afterVersion - 1) })),
    }),
    settings: STORE_CLIENTS,
  },
];
