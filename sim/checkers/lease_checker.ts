/**
 * Compares what applications believe about their leases and locks with the committed state.
 *
 * @module
 */
import { formatVersionstamp, LOCK_DATABASE } from "../../packraft/mod.ts";
import type { Lease, Lock } from "../../src/client/mod.ts";
import { decodeLockKey } from "../../src/calls/mod.ts";
import type { ModelChange, StoreModel } from "./store_model.ts";
import { Violation } from "./violation.ts";

type LockClaim = Pick<Lock, "name" | "fencingToken" | "isHeld">;
type Claim = Pick<Lease, "id" | "isAlive"> | LockClaim;

export class LeaseChecker {
  readonly #model: StoreModel;
  /** The leases and locks that clients have obtained, each with the id of its client. */
  readonly #claims = new Map<Claim, number>();
  /** The locks that have fenced a write, by the value that was written, in hex. */
  readonly #fences = new Map<string, LockClaim>();

  constructor(model: StoreModel) {
    this.#model = model;
  }

  /**
   * Registers a lease or lock that a client has obtained. From now until the run ends, including during and
   * after its release, the committed state must back it whenever the client believes that it holds it.
   */
  add(client: number, claim: Claim): void {
    this.#claims.set(claim, client);
    this.check();
  }

  /**
   * Throws if a client believes that it holds a lease or lock that the committed state does not give it.
   * Called after each log entry.
   */
  check(): void {
    for (const [claim, client] of this.#claims) {
      if ("isHeld" in claim) {
        if (claim.isHeld) this.#checkHolder(`client ${client} holds the lock`, claim);
      } else if (claim.isAlive && !this.#model.leases.has(claim.id)) {
        throw new Violation(
          "lease-safety",
          `client ${client} relies on lease ${claim.id}, which no longer exists`,
        );
      }
    }
  }

  /**
   * Returns a value for a write that is fenced by `lock`. `checkWrites` fails if that value reaches the store
   * while the lock is not held, however the write is sent.
   */
  createFencedValue(lock: LockClaim): string {
    const value = `led with ${lock.fencingToken}`;
    this.#fences.set(new TextEncoder().encode(value).toHex(), lock);
    return value;
  }

  /**
   * Throws if a value from `createFencedValue` was written while its lock was not held. Called with the
   * changes of each log entry.
   */
  checkWrites(changes: readonly ModelChange[]): void {
    for (const { value } of changes) {
      const lock = this.#fences.get(value);
      if (lock !== undefined) this.#checkHolder("a leader has written under the lock", lock);
    }
  }

  /** Whether `key` has this value in the default database, and is attached to a lease. */
  isRegistered(key: string, value: string): boolean {
    const encoder = new TextEncoder();
    const entry = this.#model.get("", encoder.encode(key).toHex());
    return entry?.value === encoder.encode(value).toHex() && entry.lease > 0;
  }

  /**
   * Throws unless the lock with this fencing token is first in the model's queue for its name. The queue is
   * ordered by version, so this check implies a single holder and increasing fencing tokens. `event` starts
   * the violation's message.
   */
  #checkHolder(event: string, { name, fencingToken }: LockClaim): void {
    const first = this.#model.entries.find(({ database, key }) =>
      database === LOCK_DATABASE && decodeLockKey(Uint8Array.fromHex(key)).name === name
    );
    const expected = first && formatVersionstamp(first.version);
    if (fencingToken === expected) return;
    throw new Violation(
      "mutual-exclusion",
      `${event} with fencing token ${fencingToken}, but ` +
        (expected === undefined ? "the lock is free" : `it belongs to ${expected}`),
    );
  }
}
