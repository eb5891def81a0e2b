/** The `acquireLock` command, and transactions that are fenced by a lock. */
import { assertEquals } from "@std/assert";
import {
  type AcquireLock,
  ATOMIC_RESULT,
  ByteReader,
  type Fence,
  LOCK_DATABASE,
  LOCK_RESULT,
} from "../../packraft/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { bytes } from "../support/kv/commands.ts";
import { atomic, encodeStoreCommand } from "../support/kv/store_commands.ts";

class LockStore {
  readonly machine = new KeyValueMachine();
  elapsedMs = 0;
  #index = 0;

  grant(ttlMs: number, owner = "shop"): number {
    this.#apply(encodeStoreCommand("grantLease", { ttlMs }), owner);
    return this.#index;
  }

  /** Returns the outcome, or the reason for the rejection. */
  acquire(lease: number, fields: Partial<AcquireLock> = {}): string {
    const command = { database: "", name: bytes("a"), value: bytes(""), lease, wait: true, ...fields };
    const reader = new ByteReader(this.#apply(encodeStoreCommand("acquireLock", command), "shop"));
    const { status, rejection } = ATOMIC_RESULT.read(reader);
    return status === "done" ? LOCK_RESULT.read(reader).outcome : rejection;
  }

  /** Joins a queue with a new lease, and returns the fencing token. */
  join(ttlMs: number): number {
    this.acquire(this.grant(ttlMs));
    return this.#index;
  }

  /** Sends a transaction whose check fails, so "checkFailed" means that its fence has passed. */
  fence(fencingToken: number, lock: Partial<Fence> = {}): string {
    const fences = [{ database: "", name: bytes("a"), fencingToken, ...lock }];
    const command = atomic([], { fences, checks: [{ key: bytes("absent"), version: 1 }] });
    const { status, rejection } = ATOMIC_RESULT.read(new ByteReader(this.#apply(command, "shop")));
    return status === "rejected" ? rejection : status;
  }

  #apply(command: Uint8Array, name: string): Uint8Array {
    const entry = { index: ++this.#index, digest: 1, timeMs: 0, elapsedMs: this.elapsedMs };
    return this.machine.apply(command, { ...entry, principal: { name, isAdmin: false } });
  }
}

Deno.test("only the first contender of each name and database acquires a lock", () => {
  const store = new LockStore();
  const lease = store.grant(1_000);
  const others = [{}, {}, { wait: false }, { name: bytes("a\0") }, { name: bytes("ab") }, { database: "db" }];
  assertEquals(
    others.map((fields) => store.acquire(lease, fields)),
    ["acquired", "queued", "busy", "acquired", "acquired", "acquired"],
  );
  assertEquals(store.machine.leaseCounts, { leases: 1, locks: 4, lockWaiters: 1 });
});

Deno.test("expired contenders do not hold a lock, even before they are removed", () => {
  const store = new LockStore();
  const lasting = store.grant(60_000);
  for (let n = 0; n < 1_000; n++) store.acquire(store.grant(1_000));
  store.elapsedMs = 1_000;
  assertEquals([store.acquire(lasting), store.acquire(lasting)], ["acquired", "queued"]);
});

Deno.test("a contender needs a live lease of its own, and a database that is not internal", () => {
  const store = new LockStore();
  const outcomes = [
    store.acquire(0),
    store.acquire(999),
    store.acquire(store.grant(1_000, "guest")),
    store.acquire(store.grant(1_000), { database: LOCK_DATABASE }),
  ];
  assertEquals(outcomes, ["invalidCommand", "noSuchLease", "notLeaseOwner", "invalidCommand"]);
  assertEquals(store.machine.leaseCounts.locks, 0);
});

Deno.test("only the first unexpired contender passes a fence, which comes before the checks", () => {
  const store = new LockStore();
  assertEquals(store.fence(0), "lockNotHeld");
  // More than the store removes at a time.
  const expiring = Array.from({ length: 1_000 }, () => store.join(1_000));
  const tokens = [expiring[0]!, expiring.at(-1)!, store.join(2_000), store.join(2_000)];
  const findPassing = (lock?: Partial<Fence>) =>
    tokens.filter((token) => store.fence(token, lock) === "checkFailed");
  assertEquals(findPassing(), [tokens[0]]);
  assertEquals([findPassing({ name: bytes("b") }), findPassing({ database: "db" })], [[], []]);
  store.elapsedMs = 1_000;
  assertEquals(findPassing(), [tokens[2]]);
  store.elapsedMs = 2_000;
  assertEquals(findPassing(), []);
});
