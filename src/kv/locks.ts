/**
 * The command that joins a lock's queue. A queue is a range of leased keys in the lock database, and its first
 * unexpired key holds the lock. Contenders leave by revoking their lease, and `EntryStore` then hands the lock over.
 *
 * @module
 */
import { type AcquireLock, LOCK_DATABASE, MUTATION_DEFAULTS } from "../../packraft/mod.ts";
import { encodeTupleKey, type Sliced, tuplePrefixRange } from "../encodings/mod.ts";
import { applyAtomic } from "./atomic.ts";
import { DONE, encodeLockResult } from "./results.ts";
import type { KeyValueState } from "./state.ts";

export function* acquireLock(state: KeyValueState, command: AcquireLock, owner: string): Sliced<Uint8Array> {
  const { database, name, value, lease, wait } = command;
  const prefix = encodeTupleKey([database, name]);
  const queues = state.findEntries(LOCK_DATABASE);
  const isHeld = queues !== undefined && (yield* queues.hasUnexpiredKey(tuplePrefixRange(prefix), state.now));
  if (isHeld && !wait) return encodeLockResult({ outcome: "busy" });

  // As a transaction, the write gets the usual checks of its lease and of the quota.
  const append = { ...MUTATION_DEFAULTS, kind: "setVersionstamped", key: prefix, value, lease } as const;
  const work = applyAtomic(state, { database: LOCK_DATABASE, checks: [], mutations: [append] }, owner);
  const result = work instanceof Uint8Array ? work : yield* work;
  if (result !== DONE) return result;
  return encodeLockResult({ outcome: isHeld ? "queued" : "acquired" });
}
