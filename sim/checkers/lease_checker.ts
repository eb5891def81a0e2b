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
  /** With the id of each claim's client. */
  readonly #claims = new Map<Claim, number>();
  /** The locks that have fenced a write, by the value that was written, in hex. */
  readonly #fences = new Map<string, LockClaim>();

  constructor(model: StoreModel) {
    this.#model = model;
  }

  /** Checks a claim now and for the rest of the run, so also during and after its release. */
  add(client: number, claim: Claim): void {
    this.#claims.set(claim, client);
    this.check();
  }

  /** Called after each log entry. */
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

  /** Returns a value that must reach the store only while `lock` is held, however it is sent. */
  createFencedValue(lock: LockClaim): string {
    const value = `led with ${lock.fencingToken}`;
    this.#fences.set(new TextEncoder().encode(value).toHex(), lock);
    return value;
  }

  /** Called with the changes of each log entry. */
  checkWrites(changes: readonly ModelChange[]): void {
    for (const { value } of changes) {
      const lock = this.#fences.get(value);
      if (lock !== undefined) this.#checkHolder("a leader has written under the lock", lock);
    }
  }

  /** Whether a plain key has this value, and is attached to a lease. */
  isRegistered(key: string, value: string): boolean {
    const encoder = new TextEncoder();
    const entry = this.#model.get("", encoder.encode(key).toHex());
    return entry?.value === encoder.encode(value).toHex() && entry.lease > 0;
  }

  /** The queue is ordered by version, so this implies a single holder and increasing fencing tokens. */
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
