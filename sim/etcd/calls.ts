/**
 * Random etcd requests, each paired with its evaluation by the model.
 *
 * @module
 */
import type { HistoryEntry } from "../../packraft/mod.ts";
import type { HistoryClient, KeySpan, RangeRequest, WatchRequest } from "../../src/calls/mod.ts";
import { RejectedError } from "../../src/client/mod.ts";
import type { Random } from "../platform/mod.ts";
import type { EtcdService, RequestOp, TxnRequest } from "../../src/service/mod.ts";
import type { HistoryModel } from "./model.ts";

const encoder = new TextEncoder();
/**
 * The keys of the etcd workload, sorted. Some differ only in trailing zero bytes, to test that the store's
 * undo log keeps such keys apart.
 */
export const KEYS = ["a", "a\0", "a\0\0", "a\x01", "b", "c"].map((key) => encoder.encode(key));
const UNBOUNDED = Uint8Array.of(0);
export const ALL_KEYS = { key: UNBOUNDED, rangeEnd: UNBOUNDED };
/**
 * The lease ids of the etcd workload. All clients share them, so that the clients race to grant and revoke
 * the same leases.
 */
const LEASES = [1n, -5n, 2n ** 62n];
const MAX_DEPTH = 2;

export type Etcd = EtcdService<HistoryEntry>;

export interface Call {
  readonly name: keyof Etcd | keyof HistoryClient;
  readonly kind: "write" | "read" | "staleRead";
  /** The call's arguments, for display in traces and reports. */
  readonly request: unknown;
  readonly run: (client: Etcd) => Promise<unknown>;
  readonly evaluate: (model: HistoryModel) => unknown;
}

/**
 * Runs a call on the real service. Resolves to the response or, if the request is rejected, to the reason,
 * which is also what the model returns.
 */
export function runCall(call: Call, client: Etcd): Promise<unknown> {
  return call.run(client).catch((error) =>
    error instanceof RejectedError ? error.reason : Promise.reject(error)
  );
}

export function rangeCall(request: RangeRequest): Call {
  const kind = request.serializable ? "staleRead" : "read";
  return createCall("range", kind, request, (target) => target.range(request));
}

/**
 * Creates a call that uses `invoke` on both the real service and the model. Suits the methods that have the
 * same signature in both.
 */
function createCall(
  name: Call["name"],
  kind: Call["kind"],
  request: unknown,
  invoke: (target: Etcd | HistoryModel) => unknown,
): Call {
  return { name, kind, request, run: async (client) => await invoke(client), evaluate: invoke };
}

export class CallGenerator {
  /**
   * Whether generated transactions may read ranges and ask for previous values. Such reads place ten-second
   * holds on the history, which keep compaction from catching up with readers and watchers, so some runs turn
   * the reads off.
   */
  readsInTransactions = true;
  readonly #random: Random;
  readonly #model: HistoryModel;

  /** @param model used to aim at live leases and at the bounds of the history */
  constructor(random: Random, model: HistoryModel) {
    this.#random = random;
    this.#model = model;
  }

  next(): Call {
    const random = this.#random;
    const roll = random.next();
    if (roll < 0.25) return rangeCall({ ...this.#range(), serializable: random.chance(0.2) });
    if (roll < 0.75) {
      const txn = roll < 0.5 ? this.#txn(KEYS, 0) : { success: [this.#write(KEYS)] };
      return createCall("txn", hasWrites(txn) ? "write" : "read", txn, (target) => target.txn(txn));
    }
    if (roll < 0.91) return this.#leaseCall();
    if (roll < 0.95) {
      const revision = this.#revision();
      return {
        name: "compact",
        kind: "write",
        request: revision,
        run: (client) => client.history.compact(revision),
        evaluate: (model) => model.compact(revision),
      };
    }
    const request = {
      maxAgeMs: random.pick([0, 1_000, 5_000]),
      maxRevisions: random.pick([0, 1, 1, 8]),
      maxQuotaPercent: 0,
    };
    return {
      name: "configure",
      kind: "write",
      request,
      run: (client) => client.history.configure(request),
      evaluate: (model) => void (model.retention = request),
    };
  }

  watch(): WatchRequest {
    return {
      ...this.#span(),
      startRevision: this.#random.pick([0, this.#revision(), this.#revision()]),
      prevKv: this.#random.chance(0.7),
      ...this.#random.pick([{}, {}, {}, { noPut: true }, { noDelete: true }, {}]),
    };
  }

  #leaseCall(): Call {
    const name = this.#random.pick(
      ["grantLease", "grantLease", "keepAlive", "revokeLease", "timeToLive"] as const,
    );
    const id = name === "grantLease" ? this.#random.pick(LEASES) : this.#lease() || 1n;
    const ttlSeconds = 2 + this.#random.below(4);
    switch (name) {
      case "grantLease":
        return createCall(name, "write", { id, ttlSeconds }, (target) => target.grantLease(id, ttlSeconds));
      case "revokeLease":
        return {
          ...createCall(name, "write", id, (target) => target.revokeLease(id)),
          run: (client) => client.revokeLease(id).then(({ revision }) => ({ revision })),
        };
      case "keepAlive":
        return {
          ...createCall(name, "write", id, (target) => target.keepAlive(id)),
          run: (client) =>
            client.keepAlive(id).then((lease) => lease.ttlSeconds === 0 ? "noSuchLease" : lease),
        };
      case "timeToLive":
        return {
          ...createCall(name, "read", id, (target) => target.timeToLive(id, true)),
          run: (client) => client.timeToLive(id, true).then(({ ttlSeconds: _, ...rest }) => rest),
        };
    }
  }

  #txn(keys: readonly Uint8Array[], depth: number): TxnRequest {
    const compare = Array.from({ length: this.#random.below(3) }, () => ({
      ...this.#span(),
      target: this.#random.pick(["writeCount", "createRevision", "modRevision", "value", "lease"] as const),
      operator: this.#random.pick(["equal", "notEqual", "less", "greater"] as const),
      operand: BigInt(this.#random.pick([0, 1, this.#revision()])),
      value: this.#value(),
    }));
    return { compare, success: this.#branch(keys, depth), failure: this.#branch(keys, depth) };
  }

  /**
   * Generates the operations of one branch of a transaction. Divides `keys` among the operations, because
   * etcd rejects a branch that writes a key twice.
   */
  #branch(keys: readonly Uint8Array[], depth: number): RequestOp[] {
    const operations: RequestOp[] = [];
    for (const rest = [...keys]; rest.length > 0 && this.#random.chance(0.8);) {
      const own = rest.splice(0, 1 + this.#random.below(3));
      const roll = this.#random.next();
      if (roll < 0.3 && this.readsInTransactions) operations.push({ range: this.#range() });
      else {
        operations.push(
          roll < 0.5 && depth < MAX_DEPTH ? { txn: this.#txn(own, depth + 1) } : this.#write(own),
        );
      }
    }
    return this.#random.shuffled(operations);
  }

  #write(keys: readonly Uint8Array[]): RequestOp {
    const random = this.#random;
    const common = { key: random.pick(keys), prevKv: this.readsInTransactions && random.chance(0.5) };
    if (random.chance(0.25)) {
      // etcd lets an unbounded delete overlap other writes.
      return {
        deleteRange: { ...common, rangeEnd: random.pick([new Uint8Array(), random.pick(keys), UNBOUNDED]) },
      };
    }
    const value = random.chance(0.05) ? { ignoreValue: true } : { value: this.#value() };
    const lease = random.chance(0.05) ? { ignoreLease: true } : { lease: this.#lease() };
    return { put: { ...common, ...value, ...lease } };
  }

  #range(): RangeRequest {
    return {
      ...this.#span(),
      revision: this.#random.pick([0, this.#revision()]),
      limit: this.#random.pick([0, 0, 1, 2]),
      sortOrder: this.#random.pick(["none", "descend"] as const),
      ...this.#random.pick([
        {},
        {},
        {},
        { keysOnly: true },
        { countOnly: true },
        { minModRevision: this.#revision() },
      ]),
    };
  }

  #span(): KeySpan {
    const key = this.#random.pick(KEYS);
    return this.#random.pick([
      ALL_KEYS,
      { key },
      { key, rangeEnd: UNBOUNDED },
      { key: UNBOUNDED, rangeEnd: key },
    ]);
  }

  /** Returns a random revision, from just below the compacted revision to just above the current one. */
  #revision(): number {
    return Math.max(
      1,
      Math.floor(this.#random.between(this.#model.compactedRevision - 1, this.#model.revision + 2)),
    );
  }

  #lease(): bigint {
    return this.#random.pick(
      this.#random.chance(0.05) ? LEASES : [0n, ...this.#model.leases.map(({ id }) => id)],
    );
  }

  #value(): Uint8Array {
    return encoder.encode(`${this.#random.below(1_000)}`);
  }
}

function hasWrites({ success = [], failure = [] }: TxnRequest): boolean {
  return [...success, ...failure].some(({ range, txn }) => txn ? hasWrites(txn) : range === undefined);
}
