/**
 * Joining a lock's queue, and fencing a transaction with a lock. A queue is a range of leased keys in the
 * lock database, and its first unexpired key holds the lock. Contenders leave by revoking their lease, and
 * `EntryStore` then hands the lock over.
 *
 * @module
 */
import { type AcquireLock, type Atomic, LOCK_DATABASE, MUTATION_DEFAULTS } from "../../packraft/mod.ts";
import { encodeTupleKey, type Sliced, tuplePrefixRange } from "../encodings/mod.ts";
import type { Principal } from "../state_machine/mod.ts";
import { applyAtomic } from "./atomic.ts";
import { DONE, encodeLockResult, encodeRejection } from "./results.ts";
import type { KeyValueState } from "./state.ts";
import { andThen, type CommandWork } from "./work.ts";

export function* acquireLock(
  state: KeyValueState,
  command: AcquireLock,
  principal: Principal | undefined,
): Sliced<Uint8Array> {
  const { database, name, value, lease, wait } = command;
  const prefix = encodeTupleKey([database, name]);
  const isHeld = (yield* findHolderToken(state, prefix)) !== undefined;
  if (isHeld && !wait) return encodeLockResult({ outcome: "busy" });

  // Join the lock's queue through a transaction, so that the write gets the usual lease and quota checks.
  const append = { ...MUTATION_DEFAULTS, kind: "setVersionstamped", key: prefix, value, lease } as const;
  const work = applyAtomic(state, { database: LOCK_DATABASE, checks: [], mutations: [append] }, principal);
  const result = work instanceof Uint8Array ? work : yield* work;
  if (result !== DONE) return result;
  return encodeLockResult({ outcome: isHeld ? "queued" : "acquired" });
}

/** Applies a transaction, unless it has a fence whose token is not that of the lock's holder. */
export function applyFencedAtomic(
  state: KeyValueState,
  atomic: Atomic,
  principal: Principal | undefined,
): CommandWork {
  const fence = atomic.fences?.[0];
  if (fence === undefined) return applyAtomic(state, atomic, principal);
  return andThen(
    findHolderToken(state, encodeTupleKey([fence.database, fence.name])),
    (token) =>
      token === fence.fencingToken ? applyAtomic(state, atomic, principal) : encodeRejection("lockNotHeld"),
  );
}

/** The fencing token of the holder of the lock whose queue has this prefix; undefined if the lock is free. */
function* findHolderToken(state: KeyValueState, prefix: Uint8Array): Sliced<number | undefined> {
  const queues = state.findEntries(LOCK_DATABASE);
  return queues && (yield* queues.findFirstVersion(tuplePrefixRange(prefix), state.now));
}
