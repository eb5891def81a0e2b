/**
 * A resource that clients can hold, divided among their tokens (docs/internals/design/limits.md).
 *
 * A token may hold `limits.token_percent` of what the others leave. With the default of 75, one greedy token leaves a
 * quarter of the pool, and a second one a sixteenth.
 *
 * @module
 */
import { ANONYMOUS, type Identity } from "../../auth/mod.ts";
import type { PoolReport } from "../../observability/metrics/mod.ts";
import { Semaphore } from "./semaphore.ts";

/** The rest is reserved for admins. */
const NON_ADMIN_FRACTION = 15 / 16;
/** Below 15/16, at which one port has all the connections that it may. */
const WARNING_PERCENT = 90;

export type Holder = Pick<Identity, "name" | "role">;

interface Totals {
  used: number;
  /** Without overdrafts, so that one token's does not reduce what the others get. */
  counted: number;
  /** The shares that may have waiters. */
  readonly waiting: Set<Share>;
}

export class Pool {
  readonly name: string;
  readonly capacity: number;
  readonly tokenPercent: number;
  readonly #totals: Totals = { used: 0, counted: 0, waiting: new Set() };
  /** By name, so that both tokens of a rotation count together. */
  readonly #shares = new Map<string, Share>();
  readonly #adminShares = new Map<string, Share>();

  constructor(name: string, capacity: number, tokenPercent = 100) {
    this.name = name;
    this.capacity = Math.floor(capacity);
    this.tokenPercent = tokenPercent;
  }

  get used(): number {
    return this.#totals.used;
  }

  get report(): PoolReport {
    return { pool: this.name, bytes: this.used, limitBytes: this.capacity };
  }

  /** For the status. It names no token, because every token may read that. */
  get warning(): string | undefined {
    const isNearLimit = [...this.#shares.values(), ...this.#adminShares.values()]
      .some(({ used, limit }) => used > limit * WARNING_PERCENT / 100);
    if (!isNearLimit) return undefined;
    return `clients hold over ${WARNING_PERCENT}% of the ${this.name} that their token or the node allows; ` +
      "if any are rejected, the node's log names the token and the setting to raise";
  }

  /** An admin's share is the whole pool, and so is that of a client that needs no token. */
  share(holder: Holder = ANONYMOUS): Share {
    const shares = holder.role === "admin" ? this.#adminShares : this.#shares;
    let share = shares.get(holder.name);
    if (share === undefined) shares.set(holder.name, share = new Share(this, this.#totals, holder));
    return share;
  }
}

/** One token's view of a pool. `capacity` is the pool's, while `used`, `available` and the queue are its own. */
export class Share extends Semaphore {
  readonly #poolName: string;
  readonly #totals: Totals;
  readonly #holder: Holder;
  readonly #fraction: number;
  readonly #ceiling: number;
  #counted = 0;

  constructor({ name, capacity, tokenPercent }: Pool, totals: Totals, holder: Holder) {
    super(capacity);
    this.#poolName = name;
    this.#totals = totals;
    this.#holder = holder;
    this.#fraction = holder.role === "admin" ? 1 : tokenPercent / 100;
    this.#ceiling = holder.role === "admin" ? capacity : Math.ceil(capacity * NON_ADMIN_FRACTION);
  }

  /** What this token may hold, given what the others hold now. */
  get limit(): number {
    return this.#computeLimit(this.#totals.counted - this.#counted);
  }

  override get available(): number {
    return this.limit - this.used;
  }

  /** Whether what this token holds makes anything wait. */
  get isBlocking(): boolean {
    return this.hasWaiters || (!this.hasCapacity && this.#totals.waiting.size > 0);
  }

  /** Names the token, the limit and the fix. */
  describeLimit(unit = "B", setting = "limits.memory_bytes"): string {
    const who = this.#holder === ANONYMOUS ? "this node" : `token ${this.#holder.name}`;
    const fix = this.#fraction < 1 ? `limits.token_percent or ${setting}` : setting;
    return `${who} has reached its limit of ${this.limit} ${unit} in the pool ${this.#poolName}; ` +
      `use another node, or raise ${fix}`;
  }

  override adjust(delta: number): void {
    const totals = this.#totals;
    const counted = Math.min(this.used + delta, this.#computeLimit(0));
    totals.used += delta;
    totals.counted += counted - this.#counted;
    this.#counted = counted;
    super.adjust(delta);
    if (delta >= 0 || totals.waiting.size === 0) return;
    for (const share of totals.waiting) {
      share.wakeWaiters();
      if (!share.hasWaiters) totals.waiting.delete(share);
    }
  }

  override whenAvailable(wake: () => void, weight?: number, urgent?: boolean): () => void {
    const cancel = super.whenAvailable(wake, weight, urgent);
    if (this.hasWaiters) this.#totals.waiting.add(this);
    return cancel;
  }

  /** A token that holds nothing never waits, so even a request that exceeds its share gets its turn. */
  protected override fits(weight: number): boolean {
    return this.used === 0 || weight <= this.available;
  }

  #computeLimit(heldByOthers: number): number {
    const share = Math.ceil(this.#fraction * (this.capacity - heldByOthers));
    return Math.max(0, Math.min(share, this.#ceiling - heldByOthers));
  }
}

/** For memory that is reclaimed by eviction: the items of the token that holds the most, in their original order. */
export function selectGreediest<Item>(
  items: Iterable<Item>,
  getToken: (item: Item) => unknown,
  weigh: (item: Item) => number = () => 1,
): Item[] {
  return Map.groupBy(items, getToken).values()
    .map((group) => ({ group, weight: group.reduce((sum, item) => sum + weigh(item), 0) }))
    .reduce((a, b) => b.weight > a.weight ? b : a).group;
}
