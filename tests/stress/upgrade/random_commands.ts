/**
 * Random commands and queries of feature level 1, as bytes that any build can apply.
 *
 * @module
 */
import { ByteWriter, ETCD_DATABASE, type Mutation, nextKey, type Operation } from "../../../packraft/mod.ts";
import type { Random } from "../../../sim/platform/mod.ts";
import { bytes } from "../../support/kv/commands.ts";
import {
  atomic,
  encodeStoreCommand,
  encodeStoreQuery,
  mutation,
  range,
} from "../../support/kv/store_commands.ts";

const DATABASES = ["", "shop", ETCD_DATABASE];
/** The last prefix makes a key's length take two bytes. */
const PREFIXES = ["", "k", "/registry/pods/default/web-", "x".repeat(130)];
const KEYS_PER_PREFIX = 500;
const ALIASES = [1n, 2n, 3n];
const NO_BYTES = new Uint8Array();

export class RandomCommands {
  /** The ids of the leases that have been granted, whether or not they still exist. */
  readonly #leases = [1];

  constructor(readonly random: Random) {}

  /**
   * @param version the version at which the command will be applied
   * @param getRevision returns the current revision of a database
   */
  createCommand(version: number, getRevision: (database: string) => number): Uint8Array {
    const { random } = this;
    const database = random.pick(DATABASES);
    const lease = random.pick(this.#leases.slice(-3));
    const common = [
      () => this.#createPut(),
      () => atomic(this.#repeat(random.pick([1, 3, 60]), () => this.#createMutation(lease)), { database }),
      () => {
        const operations = this.#repeat(random.pick([1, 4]), () => this.#createOperation());
        return encodeStoreCommand("transaction", { database, comparisons: [], operations });
      },
    ];
    const occasional = [
      () => (this.#leases.push(version),
        encodeStoreCommand("grantLease", { ttlMs: random.below(30_000) + 1 })),
      () => encodeStoreCommand(random.pick(["renewLease", "revokeLease"] as const), { lease }),
      () => {
        const action = random.pick(["grant", "grant", "renew", "revoke"] as const);
        const alias = random.pick(ALIASES);
        return encodeStoreCommand("aliasedLease", { database: ETCD_DATABASE, action, alias, ttlMs: 20_000 });
      },
      () => encodeStoreCommand("deleteRange", { database, ...this.#createBounds() }),
      () => encodeStoreCommand("compact", { database, revision: this.#pickRevision(getRevision(database)) }),
      () => {
        const retention = {
          maxAgeMs: random.pick([0, 20_000]),
          maxRevisions: random.pick([0, 30]),
          maxQuotaPercent: random.pick([0, 25]),
        };
        return encodeStoreCommand("setHistory", { database, enabled: random.chance(0.7), retention });
      },
    ];
    if (random.chance(0.002)) return encodeStoreCommand("dropDatabase", { database });
    return random.pick(random.chance(0.85) ? common : occasional)();
  }

  createQuery(getRevision: (database: string) => number): Uint8Array {
    const { random } = this;
    const database = random.pick(DATABASES);
    const revision = this.#pickRevision(getRevision(database));
    const selection = range({
      ...random.chance(0.5) && this.#createBounds(),
      limit: random.pick([0, 0, 5]),
      reverse: random.chance(0.3),
      select: random.pick(["entries", "entries", "keys", "count"] as const),
    });
    const filters = { minModRevision: 0, maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 };
    return random.pick([
      () => encodeStoreQuery("read", { database, ranges: [selection] }),
      () =>
        encodeStoreQuery("readMany", { database, keys: this.#repeat(9, () => this.#pickKey()), ranges: [] }),
      () => encodeStoreQuery("readHistory", { database, ...selection, ...filters, revision, position: 0 }),
      () => encodeStoreQuery("keyHistory", { database, key: this.#pickKey(), upToRevision: 0, limit: 9 }),
      () => encodeStoreQuery("historyStatus", { database }),
    ])();
  }

  /** A watch of a key or a range, which starts a little before `version`. */
  createWatch(version: number): Uint8Array {
    const { random } = this;
    return encodeStoreQuery("watch", {
      database: random.pick(DATABASES),
      keys: [this.#pickKey()],
      ranges: random.chance(0.7) ? [this.#createBounds()] : [],
      afterVersion: Math.max(1, version - random.below(40)),
      minRevision: 0,
      previous: random.chance(0.5),
    });
  }

  #createPut(): Uint8Array {
    const writer = new ByteWriter();
    writer.bytes(this.#pickKey());
    writer.bytes(this.#createValue());
    return writer.finish();
  }

  #createMutation(lease: number): Mutation {
    const { random } = this;
    const key = this.#pickKey();
    if (random.chance(0.2)) return mutation("delete", "", "", { key });
    const expiry = random.chance(0.1) && { ttlMs: 1 + random.below(9_000) } ||
      random.chance(0.01) && { lease };
    return mutation(expiry && random.chance(0.2) ? "touch" : "set", "", this.#createValue(), {
      key,
      ...expiry,
    });
  }

  #createOperation(): Operation {
    const { random } = this;
    const from = this.#pickKey();
    const isPut = random.chance(0.7);
    return {
      kind: isPut ? "put" : random.pick(["delete", "read"] as const),
      parent: 0,
      onSuccess: true,
      from,
      before: isPut ? NO_BYTES : nextKey(from),
      value: isPut ? this.#createValue() : NO_BYTES,
      lease: isPut && random.chance(0.1) ? random.pick(ALIASES) : 0n,
      keepValue: false,
      keepLease: false,
      revision: 0,
    };
  }

  /** A few keys are picked far more often than the others, so that they have long histories. */
  #pickKey(): Uint8Array {
    const { random } = this;
    return bytes(random.pick(PREFIXES) + random.below(random.pick([3, KEYS_PER_PREFIX, KEYS_PER_PREFIX])));
  }

  #createBounds(): { from: Uint8Array; before: Uint8Array } {
    const prefix = this.random.pick(PREFIXES) + this.random.below(20);
    return { from: bytes(prefix), before: bytes(`${prefix}~`) };
  }

  #createValue(): Uint8Array {
    return new Uint8Array(this.random.pick([0, 5, 40, 300])).fill(this.random.below(256));
  }

  #pickRevision(current: number): number {
    return Math.max(1, current + 1 - this.random.below(30));
  }

  #repeat<Item>(count: number, create: () => Item): Item[] {
    return Array.from({ length: count }, create);
  }
}
