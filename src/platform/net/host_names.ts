/**
 * A stale-while-revalidate DNS cache. A lookup can take 300 ms or hang for 10 s, so a node that resolved
 * before every connection could appear dead on a healthy network. The cost is that address changes are
 * noticed slightly late.
 *
 * @module
 */

/** Resolves to all addresses of a name, the preferred one first. Rejects if there are none. */
export type Lookup = (name: string) => Promise<readonly string[]>;

/** Uses the system resolver, including `/etc/hosts`. */
export const systemLookup: Lookup = async (name) => {
  // Imported lazily, since most clusters are configured with IP addresses.
  const { lookup } = await import("node:dns/promises");
  const found = await lookup(name, { all: true, verbatim: true });
  return [...new Set(found.map(({ address }) => address))];
};

export function isIpAddress(host: string): boolean {
  return host.includes(":") || /^[\d.]+$/.test(host);
}

/**
 * The age after which a cached DNS result is refreshed on its next use. That happens even if connecting
 * succeeds, because after pods swap addresses, the wrong node accepts the connection.
 */
const STALE_MS = 1_000;
/**
 * The most host names in the cache. It needs a bound, since other nodes' messages can advertise any host
 * name.
 */
const MAX_NAMES = 32;
/**
 * With this many DNS lookups pending, a name that is not in the cache fails without a lookup. Each lookup
 * occupies a thread and cannot be cancelled, so lookups of bogus names could starve those of members.
 */
const MAX_LOOKUPS = 16;

interface CacheEntry {
  addresses: readonly string[];
  lastLookupMs: number;
  /** The lookup in flight. Rejects if the name does not resolve. */
  lookup: Promise<void> | undefined;
}

export class HostNames {
  readonly #lookup: Lookup;
  readonly #now: () => number;
  readonly #cache = new Map<string, CacheEntry>();
  #lookupCount = 0;

  constructor(lookup: Lookup, now: () => number) {
    this.#lookup = lookup;
    this.#now = now;
  }

  /** Returns the host's addresses in the order to try. Waits for the resolver only if none are cached. */
  async resolve(host: string): Promise<readonly string[]> {
    if (isIpAddress(host)) return [host];
    if (this.#lookupCount >= MAX_LOOKUPS && !this.#cache.has(host)) {
      throw new Error(`cannot resolve ${host}: ${MAX_LOOKUPS} DNS lookups are already pending`);
    }
    const entry = this.#getOrCreateEntry(host);
    const ageMs = this.#now() - entry.lastLookupMs;
    if (entry.lookup === undefined && ageMs > (entry.addresses.length > 0 ? STALE_MS : 0)) {
      this.#refresh(host, entry);
    }
    if (entry.addresses.length === 0) await entry.lookup;
    return entry.addresses;
  }

  /** Moves an unreachable address to the back and refreshes the entry. */
  reportFailure(host: string, address: string): void {
    const entry = this.#cache.get(host);
    if (entry === undefined) return;
    if (entry.addresses[0] === address) entry.addresses = [...entry.addresses.slice(1), address];
    if (entry.lookup === undefined && this.#now() - entry.lastLookupMs > STALE_MS) {
      this.#refresh(host, entry);
    }
  }

  #getOrCreateEntry(host: string): CacheEntry {
    const entry = this.#cache.get(host) ?? { addresses: [], lastLookupMs: -Infinity, lookup: undefined };
    this.#cache.delete(host);
    this.#cache.set(host, entry);
    for (const oldest of this.#cache.keys()) {
      if (this.#cache.size <= MAX_NAMES) break;
      this.#cache.delete(oldest);
    }
    return entry;
  }

  #refresh(host: string, entry: CacheEntry): void {
    entry.lastLookupMs = this.#now();
    this.#lookupCount++;
    entry.lookup = this.#lookup(host).then((addresses) => {
      // The first cached address is the one in use. Keep it first if the host still has it.
      const [first] = entry.addresses;
      const isKept = first !== undefined && addresses.includes(first);
      entry.addresses = isKept ? [first, ...addresses.filter((address) => address !== first)] : addresses;
    }).finally(() => {
      entry.lookup = undefined;
      this.#lookupCount--;
    });
    // Background refreshes are not awaited, so avoid an unhandled rejection.
    entry.lookup.catch(() => {});
  }
}
